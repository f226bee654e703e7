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

	"github.com/creto-systems/creto/internal/pricebook"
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
	v := &verifier{trust: t, options: o, bodies: bodies, report: &verify.Report{
		Kind: Kind, AsOf: "unknown", Steps: []verify.Step{}, Statement: []string{}, NotProved: []string{}, Keys: []verify.KeyUse{},
	}}
	failure := v.readFile(r)
	for _, step := range []func() *verify.Failure{v.checkReservation, v.checkBook, v.checkSettlement, v.checkCost, v.checkBodies} {
		if failure == nil {
			failure = step()
		}
	}
	if failure != nil {
		v.report.Steps = append(v.report.Steps, verify.Step{Name: failure.Step, Detail: failure.Detail})
		v.report.Failure = failure
		return v.report, nil, failure
	}
	s := v.summarize()
	v.conclude(s)
	return v.report, s, nil
}

// verifier holds what the steps have established so far.
type verifier struct {
	trust   *verify.Trust
	options verify.Options
	bodies  Bodies
	report  *verify.Report

	file      *Evidence
	reserve   *provenLeaf
	reserved  *kind.CallReserveBody
	book      *price.Book
	end       *provenLeaf // nil for an open call
	usage     *kind.CallSettleBody
	wholeHold bool
}

// provenLeaf is a verified event proof.
type provenLeaf struct {
	*verify.Leaf
	proof   *verify.EventProof
	report  *verify.Report
	gateway string // the identity that signed it for the agent, if the proof shows one
}

var hints = map[verify.FailureClass]string{
	verify.ClassDamaged:   "download it again with `creto inference proof`",
	verify.ClassMalformed: "pass a complete file from `creto inference proof`; a newer format needs a newer verifier",
	verify.ClassTampering: "keep the file, download the evidence again, and tell the operator if that fails too",
	verify.ClassMismatch:  "pass the exact bytes of the HTTP bodies and the Creto-Salt header of this call",
}

func fail(step string, class verify.FailureClass, format string, args ...any) *verify.Failure {
	err := fmt.Errorf(format, args...)
	return &verify.Failure{Step: step, Class: class, ExitCode: verify.ExitMalformed, Detail: err.Error(), Advice: hints[class], Err: err}
}

func (v *verifier) pass(step, format string, args ...any) {
	v.report.Steps = append(v.report.Steps, verify.Step{Name: step, OK: true, Detail: fmt.Sprintf(format, args...)})
}

func (v *verifier) skip(step, detail string) {
	v.report.Steps = append(v.report.Steps, verify.Step{Name: step, OK: true, Skipped: true, Detail: detail})
}

func (v *verifier) readFile(r io.Reader) *verify.Failure {
	raw, err := io.ReadAll(io.LimitReader(r, maxFile+1))
	if err == nil {
		v.file, err = Decode(raw)
	}
	switch {
	case errors.Is(err, errChecksum):
		return fail(verify.StepFile, verify.ClassDamaged, "%w", err)
	case err != nil:
		return fail(verify.StepFile, verify.ClassMalformed, "%w", err)
	}
	v.pass(verify.StepFile, "the evidence of a model call, %d bytes; the checksum matches", len(raw))
	return nil
}

// prove verifies an event proof. If it fails, the failure keeps its class and exit code.
func (v *verifier) prove(step string, file []byte, o verify.Options) (*provenLeaf, *verify.Failure) {
	report, err := verify.VerifyEventProof(file, v.trust, o)
	if err != nil {
		f := *report.Failure
		f.Step, f.Detail = step, f.Step+": "+f.Detail
		return nil, &f
	}
	p := &provenLeaf{report: report}
	if p.proof, err = verify.DecodeEventProof(file); err == nil {
		p.Leaf, err = verify.DecodeLeaf(p.proof.Leaf)
	}
	if err != nil {
		return nil, fail(step, verify.ClassMalformed, "%w", err)
	}
	if !p.Outcome.Code.Accepted() {
		return nil, fail(step, verify.ClassTampering, "leaf %d was refused (%s)", p.Index, p.Outcome.Code)
	}
	for _, k := range report.Keys {
		if k.Role == verify.RoleGateway {
			p.gateway = k.Name
		}
		if !slices.ContainsFunc(v.report.Keys, func(have verify.KeyUse) bool { return have.ID == k.ID }) {
			v.report.Keys = append(v.report.Keys, k)
		}
	}
	v.report.AsOf, v.report.Epoch, v.report.Test = report.AsOf, report.Epoch, v.report.Test || report.Test
	return p, nil
}

func (v *verifier) checkReservation() *verify.Failure {
	o := v.options
	if v.file.Settlement != nil {
		o.MaxAge = 0 // the age of the file is that of its last proof
	}
	p, failure := v.prove(StepReservation, v.file.Reservation, o)
	switch {
	case failure != nil:
		return failure
	case p.Kind != kind.CallReserve:
		return fail(StepReservation, verify.ClassTampering, "leaf %d has kind %s, not %s", p.Index, p.Kind, kind.CallReserve)
	case p.gateway == "" || p.proof.Payload == nil || !p.Link.IsZero() && p.report.Subject.Chain == nil:
		return fail(StepReservation, verify.ClassTampering, "the proof of leaf %d lacks its event, gateway key or delegation chain", p.Index)
	}
	var err error
	if v.reserved, err = decodeReservation(p.proof.Payload); err != nil {
		return fail(StepReservation, verify.ClassMalformed, "%w", err)
	}
	v.reserve, v.report.Subject = p, p.report.Subject
	v.pass(StepReservation, "leaf %d: the gateway's signature, the delegation chain, inclusion and the checkpoint are valid", p.Index)
	return nil
}

func (v *verifier) checkBook() *verify.Failure {
	var err error
	switch v.book, err = pricebook.UnpackBook(v.file.Book); {
	case err != nil:
		return fail(StepBook, verify.ClassMalformed, "the price book is damaged: %w", err)
	case v.book.Hash() != v.reserved.Book:
		return fail(StepBook, verify.ClassTampering, "the price book has SHA-256 %x, but the reservation names %x", v.book.Hash(), v.reserved.Book)
	case v.book.Currency != v.reserved.Currency:
		return fail(StepBook, verify.ClassTampering, "the price book is in %s, but the reservation is in %s", v.book.Currency, v.reserved.Currency)
	}
	v.pass(StepBook, "price book %q has the hash that the reservation names", v.book.ID)
	return nil
}

func (v *verifier) checkSettlement() *verify.Failure {
	bad := func(format string, args ...any) *verify.Failure {
		return fail(StepSettlement, verify.ClassTampering, format, args...)
	}
	if v.file.Settlement == nil {
		if v.file.Resolution != nil {
			return bad("the file has a resolution without its proof")
		}
		v.skip(StepSettlement, "the file has no settlement")
		return nil
	}
	o, r := v.options, v.reserve
	o.Expect = verify.Expect{Tenant: &r.proof.Tenant}
	p, failure := v.prove(StepSettlement, v.file.Settlement, o)
	if failure != nil {
		return failure
	}
	payload := p.proof.Payload
	switch p.Kind {
	case kind.CallSettle:
		if payload == nil || v.file.Resolution != nil || p.gateway != r.gateway || p.Token != r.Token {
			return bad("the proof does not show that the reservation's gateway signed leaf %d for the same token", p.Index)
		}
	case kind.CallResolved:
		if payload = v.file.Resolution; nhi.PayloadDigest(payload) != p.Payload {
			return bad("the resolution does not match the digest in leaf %d", p.Index)
		}
	default:
		return bad("leaf %d has kind %s, which does not end a call", p.Index, p.Kind)
	}
	usage, err := kind.ReadCallUsage(p.Leaf, payload)
	switch {
	case err != nil:
		return fail(StepSettlement, verify.ClassMalformed, "%w", err)
	case usage.Call != r.Index:
		return bad("leaf %d ends call %d, not call %d", p.Index, usage.Call, r.Index)
	case p.Index < r.Index || p.Agent != r.Agent || p.Link != r.Link || p.Account != r.Account:
		return bad("leaf %d precedes the reservation or has another agent, delegation or account", p.Index)
	case !slices.Equal(p.Quantities, kind.CallQuantities(usage.Quantities, v.reserved.Currency, usage.Cost)):
		return bad("the quantities of leaf %d differ from those in its event", p.Index)
	}
	v.end, v.usage = p, usage
	v.pass(StepSettlement, "leaf %d (%s, %s) is in the log and belongs to this call", p.Index, p.Kind, p.Outcome.Code)
	return nil
}

func (v *verifier) checkCost() *verify.Failure {
	u, r := v.usage, v.reserved
	if u == nil || u.Unresolved {
		v.skip(StepCost, "the usage is unknown")
		return nil
	}
	if len(u.Quantities) > 0 && (u.Dims[kind.DimModel] != r.Model || u.Dims[kind.DimProvider] != r.Provider) {
		return fail(StepCost, verify.ClassTampering, "the call was reserved for model %q of provider %q, but priced as %q of %q",
			r.Model, r.Provider, u.Dims[kind.DimModel], u.Dims[kind.DimProvider])
	}
	// The bounds have the highest rates that the request could reach, so the book need not give
	// the same amount for them.
	v.wholeHold = v.end.Kind == kind.CallResolved && u.Cost == r.MaxCost && maps.Equal(u.Quantities, heldTokens(r.Bounds))
	if v.wholeHold {
		v.pass(StepCost, "%s is the reserved maximum", money.Format(u.Cost, r.Currency))
		return nil
	}
	cost, err := money.Cost(v.book, u.Quantities, u.Dims)
	if err != nil {
		return fail(StepCost, verify.ClassTampering, "the price book cannot price the call: %w", err)
	}
	if cost != u.Cost {
		return fail(StepCost, verify.ClassTampering, "the call was charged %s, but the price book gives %s", money.Format(u.Cost, r.Currency), money.Format(cost, r.Currency))
	}
	v.pass(StepCost, "the price book gives %s, the amount charged", money.Format(cost, r.Currency))
	return nil
}

func (v *verifier) checkBodies() *verify.Failure {
	var recorded Bodies
	if v.usage != nil && v.end.Kind == kind.CallSettle {
		recorded = Bodies{v.usage.Prompt, v.usage.Response}
	}
	for _, b := range []struct {
		step            string
		given, recorded nhi.Digest
	}{{StepRequest, v.bodies.Request, recorded.Request}, {StepResponse, v.bodies.Response, recorded.Response}} {
		switch {
		case b.given == nhi.Digest{}:
		case b.recorded == nhi.Digest{}:
			f := fail(b.step, verify.ClassMismatch, "the evidence has no digest of the %s", b.step)
			f.Advice = "verify the file without the " + b.step
			return f
		case b.given != b.recorded:
			return fail(b.step, verify.ClassMismatch, "the %s and salt do not match the digest that the gateway signed", b.step)
		default:
			v.pass(b.step, "the %s matches the salted digest that the gateway signed", b.step)
		}
	}
	return nil
}

func (v *verifier) summarize() *Summary {
	r, subject := v.reserved, v.report.Subject
	amount := func(units uint64) string { return strings.TrimSuffix(money.Format(units, r.Currency), " "+r.Currency) }
	s := &Summary{
		ID: subject.Index, Status: Open, Reserved: subject.Time, Agent: subject.Agent, Chain: subject.Chain, Account: subject.Account,
		Gateway: v.reserve.gateway, Deployment: r.Deployment, Provider: r.Provider, Model: r.Model, Region: r.Region,
		DataClass: r.DataClass.String(), Currency: r.Currency, MaxCost: amount(r.MaxCost), Estimated: r.Estimated,
		Book: v.book.ID, BookSHA256: fmt.Sprintf("%x", r.Book), Tokens: map[string]string{}, Names: map[string]string{},
	}
	for _, n := range v.file.Names {
		s.Names[n.ID.String()] = n.Name
	}
	if u := v.usage; u != nil {
		s.Status, s.Dims, s.RequestID, s.Reason = statusOf(v.end.Leaf, u), maps.Clone(u.Dims), u.RequestID, u.Reason
		for meter, n := range u.Quantities {
			s.Tokens[meter] = strconv.FormatUint(n, 10)
		}
		if !u.Unresolved {
			s.Cost, s.WholeHold, s.Overrun = amount(u.Cost), v.wholeHold, u.Cost > r.MaxCost
		}
	}
	return s
}

// conclude states what the evidence does and does not prove.
func (v *verifier) conclude(s *Summary) {
	r := v.report
	r.OK = true
	proves := func(format string, args ...any) { r.Statement = append(r.Statement, fmt.Sprintf(format, args...)) }
	doesNotProve := func(text string) { r.NotProved = append(r.NotProved, text) }
	proves("the gateway reserved %s %s for the agent's token, in leaf %d of tenant %s", s.MaxCost, s.Currency, s.ID, r.Subject.Tenant)
	proves("the signers of the checkpoint vouch that the gateway's role, the token and the delegation chain were valid, and that the price book was in force")
	switch s.Status {
	case Settled:
		proves("the gateway signed these token counts, and the ledger charged their price in the book: %s %s", s.Cost, s.Currency)
		doesNotProve("that the provider used this model and counted these tokens: both are the gateway's statement")
	case Unbilled:
		proves("the gateway settled the call without usage, and the ledger charged nothing")
		doesNotProve("that the provider charged nothing: this is the gateway's statement")
	case Resolved:
		proves("the call was resolved by hand in leaf %d, and the ledger charged %s %s", v.end.Index, s.Cost, s.Currency)
		doesNotProve("what the call used: an administrator stated it, not the gateway or the provider")
	default:
		doesNotProve("what the call used or cost: download the evidence again after it is settled or resolved")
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
