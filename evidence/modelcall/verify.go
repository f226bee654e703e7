package modelcall

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Kind is the kind of file in the report of Verify.
const Kind verify.FileKind = "call"

// The steps of Verify that follow verify.StepFile.
const (
	StepReservation = "reservation"
	StepBook        = "book"
	StepSettlement  = "settlement"
	StepCost        = "cost"
	StepRequest     = "request"
	StepResponse    = "response"
)

// SaltSize is the length of the salt in a Creto-Salt header. A salt of any other length could
// absorb the start of a body.
const SaltSize = 16

// Bodies holds the digests of a request and a response to check. A zero digest is not checked.
type Bodies struct{ Request, Response nhi.Digest }

// Digest returns SHA-256(salt ‖ body).
func Digest(salt [SaltSize]byte, body io.Reader) (nhi.Digest, error) {
	h := sha256.New()
	h.Write(salt[:])
	_, err := io.Copy(h, body)
	return nhi.Digest(h.Sum(nil)), err
}

// Verify verifies an evidence file offline and recomputes the call's cost. The report is never
// nil. The error is a *verify.Failure, and the summary is then nil.
func Verify(r io.Reader, t *verify.Trust, o verify.Options, bodies Bodies) (*verify.Report, *Summary, error) {
	return Books{}.Verify(r, t, o, bodies)
}

// Books caches verified price books by their hash, because parsing one takes longer than the rest of
// a verification.
type Books map[nhi.Digest]*price.Book

// Verify is like the function Verify. It ignores the file's price book if the cache has that book.
func (b Books) Verify(r io.Reader, t *verify.Trust, o verify.Options, bodies Bodies) (*verify.Report, *Summary, error) {
	v := &verifier{books: b, input: r, trust: t, options: o, bodies: bodies, report: container.NewReport(Kind)}
	steps := []container.Step{
		{Name: verify.StepFile, Check: v.readFile},
		{Name: StepReservation, Check: v.checkReservation},
		{Name: StepBook, Check: v.checkBook},
		{Name: StepSettlement, Check: v.checkSettlement},
		{Name: StepCost, Check: func() (string, error) {
			detail, err := v.checkCost() // reads only what the earlier steps have proved
			return detail, container.BrokenRule(err)
		}},
	}
	if bodies.Request != (nhi.Digest{}) {
		steps = append(steps, container.Step{Name: StepRequest, Check: v.checkRequest})
	}
	if bodies.Response != (nhi.Digest{}) {
		steps = append(steps, container.Step{Name: StepResponse, Check: v.checkResponse})
	}
	if err := container.Run(v.report, steps); err != nil {
		return v.report, nil, err
	}
	s := v.summarize()
	v.conclude(s)
	return v.report, s, nil
}

// verifier holds what the steps have established so far.
type verifier struct {
	input   io.Reader
	trust   *verify.Trust
	options verify.Options
	bodies  Bodies
	books   Books
	report  *verify.Report

	file          *Evidence
	reserve       *provenLeaf
	reserved      *kind.CallReserveBody
	held          kind.CallReserveBody // reserved, as the settlements in the file shrank it
	book          *price.Book
	end           *provenLeaf // nil for an open call
	usage         *kind.CallSettleBody
	sent          int64 // of a spare, if a settlement in the file has it
	wholeHold     bool
	fallbackPrice bool // see Summary
}

// provenLeaf is a verified event proof.
type provenLeaf struct {
	*verify.Leaf
	proof   *verify.EventProof
	report  *verify.Report
	gateway string // the identity that signed it for the agent, if the proof shows one
}

func (v *verifier) readFile() (detail string, err error) {
	v.file, detail, err = format.Read(v.input)
	return detail, err
}

// prove verifies an event proof. If it fails, the failure keeps its class and exit code.
func (v *verifier) prove(file []byte, o verify.Options) (*provenLeaf, error) {
	report, err := verify.VerifyEventProof(file, v.trust, o)
	if err != nil {
		report.Failure.Detail = report.Failure.Step + ": " + report.Failure.Detail
		return nil, report.Failure
	}
	p := &provenLeaf{report: report}
	if p.proof, err = verify.DecodeEventProof(file); err == nil {
		p.Leaf, err = verify.DecodeLeaf(p.proof.Leaf)
	}
	if err != nil {
		return nil, format.Malformed(err)
	}
	if !p.Outcome.Code.Accepted() {
		return nil, fmt.Errorf("leaf %d was refused (%s)", p.Index, p.Outcome.Code)
	}
	for _, k := range report.Keys {
		if k.Role == verify.RoleGateway {
			p.gateway = k.Name
		}
		container.AddKey(v.report, k)
	}
	v.report.FeatureLevel = max(v.report.FeatureLevel, report.FeatureLevel)
	v.report.AsOf, v.report.Epoch, v.report.Test = report.AsOf, report.Epoch, v.report.Test || report.Test
	return p, nil
}

func (v *verifier) checkReservation() (string, error) {
	o := v.options
	if v.file.Settlement != nil {
		o.MaxAge = 0 // the age of the file is that of its last proof
	}
	p, err := v.prove(v.file.Reservation, o)
	switch {
	case err != nil:
		return "", err
	case p.Kind != kind.CallReserve:
		return "", fmt.Errorf("leaf %d has kind %s, not %s", p.Index, p.Kind, kind.CallReserve)
	case p.gateway == "" || p.proof.Payload == nil || !p.Link.IsZero() && p.report.Subject.Chain == nil:
		return "", fmt.Errorf("the proof of leaf %d lacks its event, gateway key or delegation chain", p.Index)
	}
	if v.reserved, err = decodeReservation(p.proof.Payload); err != nil {
		return "", format.Malformed(container.Uninterpreted(err))
	}
	v.reserve, v.report.Subject = p, p.report.Subject
	return fmt.Sprintf("leaf %d: the gateway's signature, the delegation chain, inclusion and the checkpoint are valid", p.Index), nil
}

func (v *verifier) checkBook() (string, error) {
	if v.books[v.reserved.Book] == nil {
		book, err := pricebook.UnpackBook(v.file.Book)
		if err != nil && pricebook.HasHash(v.file.Book, v.reserved.Book) {
			return "", container.Uninterpreted(fmt.Errorf("the price book cannot be read: %w", err))
		} else if err != nil {
			return "", format.Malformed(fmt.Errorf("the price book is damaged: %w", err))
		}
		if book.Hash() != v.reserved.Book {
			return "", fmt.Errorf("the price book has SHA-256 %x, but the reservation names %x", book.Hash(), v.reserved.Book)
		}
		v.books[v.reserved.Book] = book
	}
	v.book = v.books[v.reserved.Book]
	if v.book.Currency != v.reserved.Currency {
		return "", fmt.Errorf("the price book is in %s, but the reservation is in %s", v.book.Currency, v.reserved.Currency)
	}
	return fmt.Sprintf("price book %q has the hash that the reservation names", v.book.ID), nil
}

func (v *verifier) checkSettlement() (detail string, err error) {
	if len(v.file.Holds) > 0 && v.file.Resolution == nil {
		return "", errors.New("the file has proofs of smaller holds without a resolution")
	}
	if v.file.Settlement == nil {
		if v.file.Resolution != nil {
			return "", errors.New("the file has a resolution without its proof")
		}
		return "", container.Skip("the file has no settlement")
	}
	v.held = *v.reserved
	v.held.Bounds = maps.Clone(v.held.Bounds)
	for _, file := range v.file.Holds {
		o := v.options
		o.MaxAge = 0
		p, report, err := v.proveEnding(file, nil, o)
		if err != nil {
			return "", err
		}
		if !v.held.Shrink(report) {
			return "", fmt.Errorf("leaf %d does not shrink the call's hold", p.Index)
		}
	}
	if v.end, v.usage, err = v.proveEnding(v.file.Settlement, v.file.Resolution, v.options); err != nil {
		return "", err
	}
	v.held.Shrink(v.usage)
	return fmt.Sprintf("leaf %d (%s, %s) is in the log and belongs to this call", v.end.Index, v.end.Kind, v.end.Outcome.Code), nil
}

// proveEnding verifies the proof of a settlement, or of a resolution with its payload.
func (v *verifier) proveEnding(file, resolution []byte, o verify.Options) (*provenLeaf, *kind.CallSettleBody, error) {
	r := v.reserve
	o.Expect = verify.Expect{Tenant: &r.proof.Tenant}
	p, err := v.prove(file, o)
	if err != nil {
		return nil, nil, err
	}
	payload := p.proof.Payload
	switch p.Kind {
	case kind.CallSettle:
		if payload == nil || resolution != nil || p.gateway != r.gateway || p.Token != r.Token {
			return nil, nil, fmt.Errorf("the proof does not show that the reservation's gateway signed leaf %d for the same token", p.Index)
		}
	case kind.CallResolved:
		if payload = resolution; nhi.PayloadDigest(payload) != p.Payload {
			return nil, nil, fmt.Errorf("the resolution does not match the digest in leaf %d", p.Index)
		}
	default:
		err := fmt.Errorf("leaf %d has kind %s, which does not end a call", p.Index, p.Kind)
		if strings.Contains(p.Kind, "inference.") && p.Kind != kind.CallReserve && p.Kind != kind.CallResolve {
			err = container.Uninterpreted(err)
		}
		return nil, nil, err
	}
	usage, err := kind.ReadCallUsage(p.Leaf, payload)
	switch {
	case err != nil:
		return nil, nil, format.Malformed(container.Uninterpreted(err))
	case usage.Call != r.Index:
		return nil, nil, fmt.Errorf("leaf %d ends call %d, not call %d", p.Index, usage.Call, r.Index)
	case p.Index < r.Index || p.Agent != r.Agent || p.Link != r.Link || p.Account != r.Account:
		return nil, nil, fmt.Errorf("leaf %d precedes the reservation or has another agent, delegation or account", p.Index)
	case !slices.Equal(p.Quantities, kind.CallQuantities(usage.Quantities, v.reserved.Currency, usage.Cost)):
		return nil, nil, fmt.Errorf("the quantities of leaf %d differ from those in its event", p.Index)
	}
	v.sent = max(v.sent, usage.Sent)
	return p, usage, nil
}

func (v *verifier) checkCost() (string, error) {
	u, r := v.usage, v.reserved
	if u == nil || u.Unresolved {
		return "", container.Skip("the usage is unknown")
	}
	if len(u.Quantities) > 0 && (u.Dims[kind.DimModel] != r.Model && v.servedModel() == "" || u.Dims[kind.DimProvider] != r.Provider) {
		return "", fmt.Errorf("the call was reserved for model %q of provider %q, but priced as %q of %q",
			r.Model, r.Provider, u.Dims[kind.DimModel], u.Dims[kind.DimProvider])
	}
	// The bounds have the highest rates that the request could reach, so the book need not give
	// the same amount for them.
	v.wholeHold = v.end.Kind == kind.CallResolved && chargesHold(u, &v.held)
	if v.wholeHold && len(v.file.Holds) > 0 {
		return fmt.Sprintf("%s is the hold that the gateway left", money.Format(u.Cost, r.Currency)), nil
	}
	if v.wholeHold {
		return fmt.Sprintf("%s is the reserved maximum", money.Format(u.Cost, r.Currency)), nil
	}
	items := u.Items // decoding has checked that they add up
	if len(items) == 0 {
		items = []kind.CallItem{{Quantities: u.Quantities, Dims: u.Dims, Cost: u.Cost}}
	}
	for _, item := range items {
		what := "the call"
		if len(items) > 1 {
			what = fmt.Sprintf("the call's use of model %q", item.Dims[kind.DimModel])
		}
		if provider := item.Dims[kind.DimProvider]; len(items) > 1 && provider != r.Provider {
			return "", fmt.Errorf("%s was priced for provider %q, not %q", what, provider, r.Provider)
		}
		cost, err := money.Cost(v.book, item.Quantities, item.Dims)
		if err != nil {
			return "", fmt.Errorf("the price book cannot price %s: %w", what, err)
		}
		if cost != item.Cost {
			return "", fmt.Errorf("%s was charged %s, but the price book gives %s", what, money.Format(item.Cost, r.Currency), money.Format(cost, r.Currency))
		}
		for meter := range item.Quantities {
			if c, err := v.book.Find(meter, item.Dims); err == nil && price.IsEstimate(c.ID) {
				v.fallbackPrice = true
			}
		}
	}
	return fmt.Sprintf("the price book gives %s, the amount charged", money.Format(u.Cost, r.Currency)), nil
}

// servedModel returns the model that priced the call, if the settlement declares that it replaced
// the reserved model.
func (v *verifier) servedModel() string {
	if dims := v.usage.Dims; dims[kind.DimRequestedModel] == v.reserved.Model && dims[kind.DimModel] != v.reserved.Model {
		return dims[kind.DimModel]
	}
	return ""
}

// signedBodies returns the digests that the gateway signed. Those in a resolution are not the gateway's.
func (v *verifier) signedBodies() Bodies {
	if v.usage == nil || v.end.Kind != kind.CallSettle {
		return Bodies{}
	}
	return Bodies{v.usage.Prompt, v.usage.Response}
}

func (v *verifier) checkRequest() (string, error) {
	return checkBody("request", v.bodies.Request, v.signedBodies().Request)
}

func (v *verifier) checkResponse() (string, error) {
	return checkBody("response", v.bodies.Response, v.signedBodies().Response)
}

func checkBody(name string, given, signed nhi.Digest) (string, error) {
	switch {
	case signed == nhi.Digest{}:
		return "", container.Fail(verify.ClassMismatch, fmt.Errorf("the evidence has no digest of the %s", name), "verify the file without the "+name)
	case given != signed:
		return "", container.Fail(verify.ClassMismatch, fmt.Errorf("the %s and salt do not match the digest that the gateway signed", name),
			"pass the exact bytes of the HTTP bodies and the Creto-Salt header of this call")
	}
	return fmt.Sprintf("the %s matches the salted digest that the gateway signed", name), nil
}

func (v *verifier) summarize() *Summary {
	r, subject := v.reserved, v.report.Subject
	amount := func(units uint64) string { return strings.TrimSuffix(money.Format(units, r.Currency), " "+r.Currency) }
	s := &Summary{
		ID: subject.Index, Status: Open, Reserved: subject.Time, Agent: subject.Agent, Chain: subject.Chain, Root: subject.Root, Account: subject.Account,
		Gateway: v.reserve.gateway, Deployment: r.Deployment, Provider: r.Provider, Model: r.Model, Region: r.Region,
		DataClass: r.DataClass.String(), Currency: r.Currency, MaxCost: amount(r.MaxCost), Estimated: r.Estimated,
		EstimateReason: r.EstimateReason, Session: r.Session, Subagent: r.Subagent, Spare: r.Spare > 0,
		Book: v.book.ID, BookSHA256: fmt.Sprintf("%x", r.Book), Tokens: map[string]string{}, Names: map[string]string{},
	}
	for _, n := range v.file.Names {
		s.Names[n.ID.String()] = n.Name
	}
	if u := v.usage; u != nil {
		s.Status, s.Dims, s.RequestID, s.Reason = statusOf(v.end.Leaf, u), maps.Clone(u.Dims), u.RequestID, u.Reason
		s.ServedModel, s.OutputLimit = v.servedModel(), u.OutputLimit
		s.Guardrails = guardrails(s.Status, u)
		if v.sent != 0 {
			s.Sent = time.Unix(0, v.sent).UTC().Format(time.RFC3339Nano)
		}
		if v.held.MaxCost < r.MaxCost {
			s.Held = amount(v.held.MaxCost)
		}
		for meter, n := range u.Quantities {
			s.Tokens[meter] = strconv.FormatUint(n, 10)
		}
		if !u.Unresolved {
			s.Cost, s.WholeHold, s.Overrun = amount(u.Cost), v.wholeHold, u.Cost > r.MaxCost
			s.FallbackPrice = v.fallbackPrice
		}
	}
	return s
}

// conclude states what the evidence does and does not prove.
func (v *verifier) conclude(s *Summary) {
	r := v.report
	proves := func(format string, args ...any) { r.Statement = append(r.Statement, fmt.Sprintf(format, args...)) }
	doesNotProve := func(text string) { r.NotProved = append(r.NotProved, text) }
	proves("the gateway reserved %s %s for the agent's token, in leaf %d of tenant %s", s.MaxCost, s.Currency, s.ID, r.Subject.Tenant)
	proves("the signers of the checkpoint vouch that the gateway's role, the token and the delegation chain were valid, and that the price book was in force")
	if s.Spare {
		proves("the reservation is a spare: it was made before a call arrived, so policy saw the spare's amount and time, not the call's")
	}
	if s.Sent != "" {
		doesNotProve("when the call was sent: the time is the gateway's statement")
	}
	switch s.Status {
	case Unused:
		proves("the gateway returned the spare as unused, and the ledger charged nothing")
		doesNotProve("that no call used the spare: this is the gateway's statement")
	case Settled:
		proves("the gateway signed these token counts, and the ledger charged their price in the book: %s %s", s.Cost, s.Currency)
		doesNotProve("that the provider used this model and counted these tokens: both are the gateway's statement")
	case Unbilled:
		proves("the gateway settled the call without usage, and the ledger charged nothing")
		doesNotProve("that the provider charged nothing: this is the gateway's statement")
	case Resolved:
		proves("the call was resolved by hand in leaf %d, and the ledger charged %s %s", v.end.Index, s.Cost, s.Currency)
		doesNotProve("what the call used: an admin or billing clerk stated it, not the gateway or the provider")
	default:
		doesNotProve("what the call used or cost: download the evidence again after it is settled or resolved")
	}
	for _, g := range s.Guardrails {
		proves("the gateway signed the verdict %q of guardrail %q", g.Verdict, g.Name)
	}
	if len(s.Guardrails) > 0 {
		doesNotProve("what a guardrail looks for, or that it ran: its verdict is the gateway's statement")
	}
	if open := s.Root.NotProved(); open != "" {
		doesNotProve(open)
	}
	if s.ServedModel != "" {
		proves("the call was reserved for model %q and priced as %q, which the gateway says served it", s.Model, s.ServedModel)
	}
	if v.usage != nil {
		for _, item := range v.usage.Items {
			proves("%s of that amount is the price of model %q", money.Format(item.Cost, s.Currency), item.Dims[kind.DimModel])
		}
	}
	if v.book.Approval == price.OnePerson {
		doesNotProve("that a second person approved the prices: the book has one-person pricing")
	}
	if s.Session != "" || s.Subagent != "" {
		doesNotProve("the session or sub-agent: the caller chose these IDs")
	}
	if s.Estimated {
		doesNotProve("that the call could cost at most its maximum: the maximum was an estimate, outside the budget guarantee")
	}
	if v.bodies.Request == (nhi.Digest{}) {
		doesNotProve("the content of the request")
	}
	if v.bodies.Response == (nhi.Digest{}) {
		doesNotProve("the content of the response")
	}
	doesNotProve("names, or who is behind an ID: the operator's identity records show that")
	doesNotProve("anything after " + r.AsOf + ": a later leaf may settle, reverse or void")
	if r.Test {
		doesNotProve("real time: this is a test ledger whose clock can be moved")
	}
}

func decodeReservation(payload []byte) (*kind.CallReserveBody, error) {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return nil, err
	}
	return kind.DecodeCallReserveBody(ev.Body)
}

// chargesHold reports whether a resolution charges exactly a hold.
func chargesHold(b *kind.CallSettleBody, held *kind.CallReserveBody) bool {
	return b.Cost == held.MaxCost && maps.Equal(b.Quantities, heldTokens(held.Bounds))
}

// heldTokens returns the quantities for charging a whole hold. The other bounds, such as cached or
// reasoning tokens, are alternatives to these two, so invoices would count them twice.
func heldTokens(bounds map[string]uint64) map[string]uint64 {
	return map[string]uint64{kind.TokensInput: bounds[kind.TokensInput], kind.TokensOutput: bounds[kind.TokensOutput]}
}
