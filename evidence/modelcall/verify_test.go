package modelcall

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// bookText charges 3 USD per million input tokens, or 6 for long prompts, and 15 for output.
const bookText = `{"id": "models", "currency": "USD", "effective": "2026-01-01T00:00:00Z", "charges": [
	{"id": "in", "meter": "llm_tokens_input", "tiers": [{"price": "0.000003"}]},
	{"id": "long", "meter": "llm_tokens_input", "where": {"prompt_above": ["200000"]}, "tiers": [{"price": "0.000006"}]},
	{"id": "out", "meter": "llm_tokens_output", "tiers": [{"price": "0.000015"}]}]}`

var (
	testBook = must(price.ParseBook([]byte(bookText)))
	testSalt = [SaltSize]byte{7}
)

func digestOf(body string) nhi.Digest { return sha256.Sum256(append(testSalt[:], body...)) }

// world is a log in which two gateways are registered, as leaves 0 and 1.
type world struct {
	*verifytest.Ledger
	tenant         *verifytest.Tenant
	trust          *verify.Trust
	gateway, other *verifytest.Agent
	human, agent   nhi.ID
	link           []byte
}

func newWorld() *world {
	l := must(verifytest.New("calls", 1))
	w := &world{Ledger: l, tenant: l.AddTenant(), gateway: must(l.NewAgent()), other: must(l.NewAgent()), human: l.NewID(), agent: l.NewID()}
	w.trust = must(verify.ParseTrust(l.Trust()))
	w.link = canon.MustMarshal(map[int]any{2: l.ID[:], 3: w.tenant.ID[:], 5: w.human[:], 7: w.agent[:], 10: 0})
	for _, g := range []*verifytest.Agent{w.gateway, w.other} {
		body := canon.MustMarshal(map[int]any{1: g.ID[:], 2: uint8(registry.Service), 3: 1, 4: g.Key.Public().Bytes()})
		w.append(g, must(l.Event(w.tenant, g, registry.KindRegister, body)), nil, nil)
	}
	return w
}

func (w *world) append(signer *verifytest.Agent, payload []byte, q []verify.Quantity, edit func(*verify.Leaf)) uint64 {
	if err := w.Append(w.tenant, signer, must(nhi.SignEvent(signer.Key, payload)), q, edit); err != nil {
		panic(err)
	}
	return uint64(len(w.tenant.Leaves) - 1)
}

func (w *world) forToken(signer *verifytest.Agent, name string, body []byte, q []verify.Quantity, edit func(*verify.Leaf)) uint64 {
	e := must(nhi.DecodeEvent(must(w.Event(w.tenant, signer, name, body))))
	e.Agent, e.Link, e.Gateway = w.agent, registry.LinkIDOf(w.link), &nhi.Gateway{Token: nhi.Digest{1}, Intent: nhi.Digest{2}}
	return w.append(signer, must(e.Encode()), q, func(l *verify.Leaf) {
		if l.Assurance, l.Token = verify.AssuranceGateway, e.Gateway.Token; edit != nil {
			edit(l)
		}
	})
}

func (w *world) prove(index uint64) []byte {
	if err := w.Seal(); err != nil {
		panic(err)
	}
	p := must(w.EventProof(w.tenant, int(index)))
	p.Links = [][]byte{w.link}
	if must(verify.DecodeLeaf(p.Leaf)).Kind == kind.CallResolved {
		p.Payload, p.Evidence, p.Key = nil, nil, nil
		return must(p.Encode())
	}
	reg := must(w.EventProof(w.tenant, slices.IndexFunc(w.tenant.Leaves, func(e *verifytest.Entry) bool { return e.Key.ID() == p.Evidence.KeyID })))
	p.Register = &verify.Registration{Payload: reg.Payload, Leaf: reg.Leaf, Path: reg.Path}
	return must(p.Encode())
}

// call describes what a gateway or an administrator wrote to the log.
type call struct {
	reserve                 kind.CallReserveBody
	settle                  kind.CallSettleBody
	hold                    *kind.CallSettleBody // reported before settle
	open, resolved, byOther bool
	reserveLeaf, settleLeaf func(*verify.Leaf)
}

func (w *world) evidence(edit func(*call)) *Evidence {
	c := call{
		reserve: kind.CallReserveBody{
			Deployment: "main", Provider: "acme", Model: "large", DataClass: kind.DataRestricted, Book: testBook.Hash(), Currency: "USD",
			MaxCost: 50_000_000, Bounds: map[string]uint64{kind.TokensInput: 2000, kind.TokensOutput: 1000}, Timeout: 1e9,
		},
		settle: kind.CallSettleBody{
			Call: uint64(len(w.tenant.Leaves)), Quantities: map[string]uint64{kind.TokensInput: 1000, kind.TokensOutput: 200}, Cost: 6_000_000,
			Dims: map[string]string{kind.DimModel: "large", kind.DimProvider: "acme"}, Prompt: digestOf("question"), Response: digestOf("answer"),
		},
	}
	if edit != nil {
		edit(&c)
	}
	e := &Evidence{Book: pricebook.PackBook(testBook), Names: []Name{{w.human, "ada\nstatus forged"}}}
	e.Reservation = w.prove(w.forToken(w.gateway, kind.CallReserve, must(c.reserve.Encode()), nil, c.reserveLeaf))
	if c.open {
		return e
	}
	body, signer := must(c.settle.Encode()), w.gateway
	if c.byOther {
		signer = w.other
	}
	if c.hold != nil {
		e.Holds = [][]byte{w.prove(w.forToken(signer, kind.CallSettle, must(c.hold.Encode()), nil, nil))}
	}
	if c.resolved {
		e.Resolution = body
		c.settleLeaf = func(l *verify.Leaf) {
			l.Kind, l.Payload, l.Signature, l.Assurance, l.Token = kind.CallResolved, nhi.PayloadDigest(body), nhi.Digest{}, 0, nhi.Digest{}
		}
	}
	e.Settlement = w.prove(w.forToken(signer, kind.CallSettle, body, kind.CallQuantities(c.settle.Quantities, "USD", c.settle.Cost), c.settleLeaf))
	return e
}

func (w *world) verify(e *Evidence, b Bodies) (*verify.Report, *Summary, error) {
	return Verify(bytes.NewReader(must(e.Encode())), w.trust, verify.Options{}, b)
}

func servedBySmall(c *call) {
	c.settle.Dims[kind.DimModel], c.settle.Dims[kind.DimRequestedModel] = "small", "large"
}

func chargeSmallerHold(c *call) {
	c.hold = &kind.CallSettleBody{Call: c.settle.Call, Unresolved: true, HoldCost: 20_000_000, HoldBounds: map[string]uint64{kind.TokensInput: 70}}
	c.resolved, c.settle.Quantities, c.settle.Cost = true, map[string]uint64{kind.TokensInput: 70, kind.TokensOutput: 1000}, 20_000_000
}

func TestVerifyRefusesUnprovedChanges(t *testing.T) {
	w := newWorld()
	for _, c := range []struct {
		base, edit func(*call)
		want       string
	}{
		{servedBySmall, func(c *call) { c.settle.Dims[kind.DimRequestedModel] = "medium" }, "but priced as"},
		{servedBySmall, func(c *call) { c.settle.Dims[kind.DimProvider] = "other" }, "but priced as"},
		{servedBySmall, func(c *call) { delete(c.settle.Dims, kind.DimModel) }, "but priced as"},
		{chargeSmallerHold, func(c *call) { c.hold = nil }, "but the price book gives"},
		{chargeSmallerHold, func(c *call) { c.hold.HoldCost++ }, "but the price book gives"},
		{chargeSmallerHold, func(c *call) { c.hold.Call++ }, "not call"},
		{chargeSmallerHold, func(c *call) { c.hold.HoldCost, c.hold.HoldBounds = 60_000_000, nil }, "does not shrink"},
		{chargeSmallerHold, func(c *call) { c.byOther = true }, "the reservation's gateway"},
		{chargeSmallerHold, func(c *call) { c.resolved = false }, "without a resolution"},
	} {
		_, _, err := w.verify(w.evidence(func(x *call) { c.base(x); c.edit(x) }), Bodies{})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestResolutionStatesNoVerdict(t *testing.T) {
	w := newWorld()
	r, s, err := w.verify(w.evidence(func(c *call) { c.resolved, c.settle.Dims["guardrail"] = true, "dlp:passed" }), Bodies{})
	if err != nil {
		t.Fatal(err)
	}
	if text := strings.Join(append(s.Lines(), r.Statement...), "\n"); s.Guardrails != nil || strings.Contains(text, "dlp") {
		t.Errorf("got the verdicts %v and %q, want none from an administrator", s.Guardrails, text)
	}
}

func TestVerify(t *testing.T) {
	w := newWorld()
	noUsage := func(c *call) { c.settle.Quantities, c.settle.Dims, c.settle.Cost = nil, nil, 0 }
	for _, c := range []struct {
		name      string
		edit      func(*call)
		status    Status
		cost      string
		line      string
		notProved string
	}{
		{"settled", nil, Settled, "0.006", "0.006 USD (recomputed)", "the gateway's statement"},
		{"after revocation", func(c *call) {
			c.settleLeaf = func(l *verify.Leaf) { l.Outcome.Code = verify.OutcomeAcceptedFlagged }
		}, Settled, "0.006", "llm_tokens_input=1000 llm_tokens_output=200", "the gateway's statement"},
		{"overrun", func(c *call) { c.reserve.MaxCost = 1 }, Settled, "0.006", "above the maximum", "the gateway's statement"},
		{"estimated", func(c *call) { c.reserve.Estimated = true }, Settled, "0.006", "0.05 USD (an estimate)", "outside the budget guarantee"},
		{"unbilled", noUsage, Unbilled, "0.00", "unbilled", "that the provider charged nothing"},
		{"unresolved", func(c *call) { noUsage(c); c.settle.Unresolved = true }, Unresolved, "", "cost        unknown", "what the call used or cost"},
		{"open", func(c *call) { c.open = true }, Open, "", "no settlement", "what the call used or cost"},
		{"resolved", func(c *call) { c.resolved = true }, Resolved, "0.006", "resolved by hand", "an admin or billing clerk stated it"},
		{"estimate reason", func(c *call) {
			c.reserve.Estimated, c.reserve.EstimateReason = true, "unknown field mood"
		}, Settled, "0.006", "estimate    unknown field mood", "outside the budget guarantee"},
		{"session", func(c *call) {
			c.reserve.Session, c.reserve.Subagent = "s1", "tester"
		}, Settled, "0.006", "session     s1\nsub-agent   tester", "the caller chose these IDs"},
		{"blocked", func(c *call) {
			noUsage(c)
			c.settle.Dims = map[string]string{"guardrail": "dlp:blocked"}
		}, Unbilled, "0.00", `guardrail   "dlp": "blocked"`, "its verdict is the gateway's statement"},
		{"Bedrock guardrail", func(c *call) {
			c.settle.Dims["bedrock_guardrail"] = "abc:2:passed"
		}, Settled, "0.006", `guardrail   "abc:2": "passed"`, "its verdict is the gateway's statement"},
		{"output limit", func(c *call) { c.settle.OutputLimit = 200 }, Settled, "0.006", "output limit of 200 tokens", "the gateway's statement"},
		{"served by another model", servedBySmall, Settled, "0.006", `served by   "small"`, "the gateway's statement"},
		{"smaller hold", func(c *call) {
			noUsage(c)
			c.settle.Unresolved, c.settle.HoldCost = true, 20_000_000
		}, Unresolved, "", "held        0.02 USD", "what the call used or cost"},
		{"whole smaller hold", chargeSmallerHold, Resolved, "0.02", "the whole hold", "an admin or billing clerk stated it"},
		{"whole hold", func(c *call) {
			c.resolved, c.settle.Quantities, c.settle.Cost = true, c.reserve.Bounds, c.reserve.MaxCost
		}, Resolved, "0.05", "the whole hold", "an admin or billing clerk stated it"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, s, err := w.verify(w.evidence(c.edit), Bodies{})
			if err != nil || !r.OK {
				t.Fatal(err)
			}
			if s.Status != c.status || s.Cost != c.cost || s.Model != "large" || s.Gateway != w.gateway.ID.String() ||
				!slices.Equal(s.Chain, []string{w.human.String(), w.agent.String()}) {
				t.Errorf("got %+v", s)
			}
			text := strings.Join(s.Lines(), "\n")
			if !strings.Contains(text, c.line) || !strings.Contains(text, `("ada\nstatus forged", name unverified)`) {
				t.Errorf("got\n%s\nwant %q and a quoted name", text, c.line)
			}
			if !strings.Contains(strings.Join(r.NotProved, "\n"), c.notProved) {
				t.Errorf("not proved: %q, want %q", r.NotProved, c.notProved)
			}
		})
	}
}

func wantFailure(t *testing.T, r *verify.Report, s *Summary, err error, step string, code int) {
	t.Helper()
	f, ok := errors.AsType[*verify.Failure](err)
	if !ok || f.Step != step || f.ExitCode != code || f.Advice == "" {
		t.Fatalf("got %#v, want step %s and exit code %d", err, step, code)
	}
	if r.OK || s != nil || len(r.Statement) > 0 {
		t.Errorf("a failure has report %+v and summary %+v", r, s)
	}
}

// The log is genuine in these cases, but what it holds does not add up.
func TestVerifyRejectsWrongRecords(t *testing.T) {
	w := newWorld()
	refused := func(l *verify.Leaf) { l.Outcome.Code = verify.OutcomeQuotaExhausted }
	for _, c := range []struct {
		name, step string
		edit       func(*call)
	}{
		{"overcharged", StepCost, func(c *call) { c.settle.Cost++ }},
		{"undercharged", StepCost, func(c *call) { c.settle.Cost-- }},
		{"wrong resolution", StepCost, func(c *call) { c.resolved, c.settle.Cost = true, c.reserve.MaxCost }},
		{"gateway charges the hold", StepCost, func(c *call) { c.settle.Quantities, c.settle.Cost = c.reserve.Bounds, c.reserve.MaxCost }},
		{"priced as another model", StepCost, func(c *call) { c.settle.Dims[kind.DimModel] = "huge" }},
		{"unpriced meter", StepCost, func(c *call) { c.settle.Quantities[kind.WebSearches] = 1 }},
		{"another currency", StepBook, func(c *call) { c.reserve.Currency = "EUR" }},
		{"refused reservation", StepReservation, func(c *call) { c.reserveLeaf = refused }},
		{"refused settlement", StepSettlement, func(c *call) { c.settleLeaf = refused }},
		{"another gateway", StepSettlement, func(c *call) { c.byOther = true }},
		{"leaf charges more", StepSettlement, func(c *call) { c.settleLeaf = func(l *verify.Leaf) { l.Quantities[0].N++ } }},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, s, err := w.verify(w.evidence(c.edit), Bodies{})
			wantFailure(t, r, s, err, c.step, verify.ExitMalformed)
		})
	}
}

// Each case changes one part of the file and gives it a correct checksum.
func TestVerifyRejectsTampering(t *testing.T) {
	w := newWorld()
	settled, second := w.evidence(nil), w.evidence(nil)
	resolved := w.evidence(func(c *call) { c.resolved = true })
	edited := func(file []byte, edit func(*verify.EventProof)) []byte {
		p := must(verify.DecodeEventProof(bytes.Clone(file)))
		edit(p)
		return must(p.Encode())
	}
	reservation := func(edit func(*verify.EventProof)) func(*Evidence) {
		return func(e *Evidence) { e.Reservation = edited(e.Reservation, edit) }
	}
	settlement := func(edit func(*verify.EventProof)) func(*Evidence) {
		return func(e *Evidence) { e.Settlement = edited(e.Settlement, edit) }
	}
	rename := func(p *verify.EventProof) { p.Payload = bytes.Replace(p.Payload, []byte("large"), []byte("small"), 1) }
	cheaper := must(price.ParseBook([]byte(strings.Replace(bookText, "0.000006", "0.000001", 1))))
	for _, c := range []struct {
		name string
		of   *Evidence
		edit func(*Evidence)
		step string
		code int
	}{
		{"model", settled, reservation(rename), StepReservation, verify.ExitSignature},
		{"signature", settled, reservation(func(p *verify.EventProof) { p.Evidence.Signature[0] ^= 1 }), StepReservation, verify.ExitSignature},
		{"delegator", settled, reservation(func(p *verify.EventProof) { p.Links[0] = bytes.Replace(p.Links[0], w.human[:], w.agent[:], 1) }), StepReservation, verify.ExitSignature},
		{"path", settled, reservation(func(p *verify.EventProof) { p.Path[0][0] ^= 1 }), StepReservation, verify.ExitInclusion},
		{"ledger", settled, reservation(func(p *verify.EventProof) { p.LedgerID[0] ^= 1 }), StepReservation, verify.ExitUntrusted},
		{"no chain", settled, reservation(func(p *verify.EventProof) { p.Links = nil }), StepReservation, verify.ExitMalformed},
		{"no gateway", settled, reservation(func(p *verify.EventProof) { p.Register = nil }), StepReservation, verify.ExitMalformed},
		{"no event", settled, reservation(func(p *verify.EventProof) { p.Payload = nil }), StepReservation, verify.ExitMalformed},
		{"swapped proofs", settled, func(e *Evidence) { e.Reservation, e.Settlement = e.Settlement, e.Reservation }, StepReservation, verify.ExitMalformed},
		{"unused price", settled, func(e *Evidence) { e.Book = pricebook.PackBook(cheaper) }, StepBook, verify.ExitMalformed},
		{"cut book", settled, func(e *Evidence) { e.Book = e.Book[:20] }, StepBook, verify.ExitMalformed},
		{"settled usage", settled, settlement(rename), StepSettlement, verify.ExitSignature},
		{"unsigned settlement", settled, settlement(func(p *verify.EventProof) { p.Evidence, p.Key, p.Register = nil, nil, nil }), StepSettlement, verify.ExitMalformed},
		{"another call's settlement", settled, func(e *Evidence) { e.Settlement = second.Settlement }, StepSettlement, verify.ExitMalformed},
		{"reservation as settlement", settled, func(e *Evidence) { e.Settlement = e.Reservation }, StepSettlement, verify.ExitMalformed},
		{"added resolution", settled, func(e *Evidence) { e.Resolution = resolved.Resolution }, StepSettlement, verify.ExitMalformed},
		{"resolved usage", resolved, func(e *Evidence) { e.Resolution = bytes.Replace(e.Resolution, []byte("large"), []byte("small"), 1) }, StepSettlement, verify.ExitMalformed},
		{"unproved resolution", resolved, func(e *Evidence) { e.Settlement = nil }, StepSettlement, verify.ExitMalformed},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := *c.of
			c.edit(&e)
			r, s, err := w.verify(&e, Bodies{})
			wantFailure(t, r, s, err, c.step, c.code)
		})
	}
	file := must(settled.Encode())
	for i := len(file) - 1; i >= 0; i -= 97 {
		flipped := bytes.Clone(file)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, file[:i]} {
			r, s, err := Verify(bytes.NewReader(damaged), w.trust, verify.Options{}, Bodies{})
			wantFailure(t, r, s, err, verify.StepFile, verify.ExitMalformed)
		}
	}
}

func TestVerifyBodies(t *testing.T) {
	w := newWorld()
	e := w.evidence(nil)
	question, answer := must(Digest(testSalt, strings.NewReader("question"))), must(Digest(testSalt, strings.NewReader("answer")))
	if r, _, err := w.verify(e, Bodies{question, answer}); err != nil || strings.Contains(strings.Join(r.NotProved, "\n"), "the content of") {
		t.Errorf("got %v and not proved %q", err, r.NotProved)
	}
	r, s, err := w.verify(e, Bodies{Request: answer})
	wantFailure(t, r, s, err, StepRequest, verify.ExitMalformed)
	r, s, err = w.verify(e, Bodies{Response: must(Digest([SaltSize]byte{8}, strings.NewReader("answer")))})
	wantFailure(t, r, s, err, StepResponse, verify.ExitMalformed)
	// Digests in a resolution are not the gateway's.
	r, s, err = w.verify(w.evidence(func(c *call) { c.resolved = true }), Bodies{Request: question})
	wantFailure(t, r, s, err, StepRequest, verify.ExitMalformed)
}

// FuzzEvidence mutates the CBOR and recomputes the checksum, so that inputs reach the parser.
func FuzzEvidence(f *testing.F) {
	w := newWorld()
	f.Add(canon.MustMarshal(w.evidence(nil)))
	f.Add(canon.MustMarshal(w.evidence(func(c *call) { c.resolved = true })))
	f.Add(canon.MustMarshal(&Evidence{Reservation: []byte{1}, Book: []byte{2}, Names: []Name{{Name: "a"}}}))
	f.Fuzz(func(t *testing.T, body []byte) {
		file := append([]byte(Magic), body...)
		sum := sha256.Sum256(file)
		file = append(file, sum[:]...)
		if e, err := Decode(file); err == nil && !bytes.Equal(must(e.Encode()), file) {
			t.Fatal("the file has a second encoding")
		}
		_, s, err := Verify(bytes.NewReader(file), w.trust, verify.Options{}, Bodies{})
		if err == nil && (s.Agent != w.agent.String() || s.Model != "large" || s.Status != Open && s.Cost != "0.006") {
			t.Fatalf("forged evidence passed: %+v", s)
		}
	})
}
