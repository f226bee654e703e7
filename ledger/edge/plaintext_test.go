package edge_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const kindCall = "message.call"

// calls answers with the verdict's findings. The findings "stale" make it ask for another verdict.
type calls struct{ notes }

func (calls) Name() string { return "call" }

func (calls) Decide(_ ledger.View, ev *ledger.Event, _ ledger.Stamp) ledger.Decision {
	return ledger.Decision{Detail: []byte(ev.Verdict.Findings), Stale: ev.Verdict.Findings == "stale"}
}

// callWorld has a kind whose first addendum can be large, and a policy that returns findings.
type callWorld struct {
	*world
	agent    *ledgertest.Identity
	link     *ledgertest.Link
	findings func(ledger.Plaintext) (string, error)
}

func (c *callWorld) Authorize(ledger.View, *nhi.Event, ledger.Authority) (ledger.Verdict, error) {
	return ledger.Verdict{}, errors.New("the edge must call AuthorizeWith")
}

func (c *callWorld) AuthorizeWith(_ ledger.View, _ *nhi.Event, _ ledger.Authority, p ledger.Plaintext) (v ledger.Verdict, err error) {
	if v.Outcome = ledger.VerdictAllow; c.findings != nil {
		v.Findings, err = c.findings(p)
	}
	return v, err
}

func newCallWorld(t *testing.T, active uint32) *callWorld {
	call := ledger.Kind{Name: kindCall, Handler: calls{}, Cedar: true, LargeAddendum: func(ev *nhi.Event) (first nhi.Digest) {
		if len(ev.Addenda) > 0 {
			first = ev.Addenda[0]
		}
		return first
	}}
	f := ledgertest.NewWith(t, ledgertest.Options{Kinds: []ledger.Kind{noteKind(), call}, Level: active})
	c := &callWorld{world: &world{Fixture: f, commands: make(chan command, 16)}, agent: f.Register("agent", registry.Agent)}
	c.link = f.Delegate(nil, f.Register("human", registry.Human), c.agent, nil)
	c.leading.Store(true)
	c.now.Store(f.Now)
	c.restart(testKEK(t, 1))
	return c
}

func testKEK(t *testing.T, n byte) keyring.KEK {
	kek, err := keyring.NewFileKEK(bytes.Repeat([]byte{n}, 32), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return kek
}

// restart replaces the edge with one that has no cached secret.
func (c *callWorld) restart(kek keyring.KEK) {
	c.edge = edge.New(edge.Config{
		State: c.world, Proposer: c.world, Authorizer: c, KEK: kek, Random: rand.Reader, Workers: nhi.NewVerifyPool(2), Now: c.now.Load,
		Node: c.Node.ID, NodeKey: c.Node.Key, LedgerID: func() nhi.Digest { return c.LedgerID }, Logger: slog.New(slog.DiscardHandler),
		Screen: func(_ context.Context, _ *nhi.Event, addenda []nhi.Addendum) error {
			if string(addenda[0].Data) == "wrong" {
				return errors.New("the addendum is wrong")
			}
			return nil
		},
	})
	c.commands = make(chan command, 16)
}

// submit runs the edge for one event. Between calls, the test can apply commands itself.
func (c *callWorld) submit(t *testing.T, kind string, addenda ...nhi.Addendum) (result edge.Result, err error) {
	s := c.Under(c.link, c.agent, kind, nhi.ID{}, map[uint64]uint64{1: 1})
	for _, a := range addenda {
		s.Event.Addenda = append(s.Event.Addenda, nhi.AddendumDigest(a))
	}
	sub := submission(t, c.Sign(s))
	sub.Addenda = [][]nhi.Addendum{addenda}
	t.Run("submit", func(t *testing.T) {
		parent := c.T
		c.T = t
		defer func() { c.T = parent }()
		c.start()
		var results []edge.Result
		if results, err = c.edge.Submit(t.Context(), c.Tenant, []edge.Submission{sub}); err == nil {
			result = results[0]
		}
	})
	if held, _ := c.edge.Load(); held != 0 {
		t.Errorf("got %d bytes held after the call, want 0", held)
	}
	return result, err
}

func TestScreenSeesOnlyAuthorizedEvents(t *testing.T) {
	c, wrong := newCallWorld(t, level.Supported), nhi.Addendum{Data: []byte("wrong")}
	if r, err := c.submit(t, kindCall, wrong); err != nil || r.State != ledger.Invalid || !strings.Contains(r.Reason, "the addendum is wrong") {
		t.Errorf("got %+v, %v, want the screen's refusal", r, err)
	}
	c.restart(testKEK(t, 1))
	c.link.ID = nhi.LinkID{1}
	if r, err := c.submit(t, kindCall, wrong); err != nil || r.Outcome.Accepted() || strings.Contains(r.Reason, "wrong") {
		t.Errorf("under an unknown delegation: got %+v, %v, want the ledger's refusal", r, err)
	}
}

func sized(n int) nhi.Addendum { return nhi.Addendum{Data: bytes.Repeat([]byte{byte(n)}, n)} }

func TestLargeAddendumLimits(t *testing.T) {
	const large, small = nhi.MaxLargeAddendumBytes, nhi.MaxAddendumBytes
	for name, tt := range map[string]struct {
		level uint32
		kind  string
		sizes []int
		want  ledger.EventState
	}{
		"largest":          {level.ToolControl, kindCall, []int{large, small}, ledger.Sequenced},
		"large one beyond": {level.ToolControl, kindCall, []int{large + 1}, ledger.Invalid},
		"others beyond":    {level.ToolControl, kindCall, []int{1, small + 1}, ledger.Invalid},
		"large one twice":  {level.ToolControl, kindCall, []int{large, large}, ledger.Invalid},
		"another kind":     {level.ToolControl, kindNote, []int{small + 1}, ledger.Invalid},
		"level 3":          {level.V3, kindCall, []int{small + 1}, ledger.Invalid},
		"level 3 together": {level.V3, kindCall, []int{small, 1}, ledger.Invalid},
	} {
		var addenda []nhi.Addendum
		for _, n := range tt.sizes {
			addenda = append(addenda, sized(n))
		}
		got, err := newCallWorld(t, tt.level).submit(t, tt.kind, addenda...)
		if err != nil || got.State != tt.want || tt.want == ledger.Invalid && !strings.Contains(got.Reason, nhi.ErrTooLarge.Error()) {
			t.Errorf("%s: got %v, %q, %v, want %v", name, got.State, got.Reason, err, tt.want)
		}
	}
}

func TestPolicyReadsAddenda(t *testing.T) {
	c := newCallWorld(t, level.ToolControl)
	kek, a := testKEK(t, 1), nhi.Addendum{Data: []byte("arguments")}
	digest := nhi.AddendumDigest(a)
	c.findings = func(p ledger.Plaintext) (string, error) {
		data, err := p.Addendum(digest)
		return string(data), err
	}
	first, err := c.submit(t, kindCall, a)
	if err != nil || string(first.Detail) != "arguments" {
		t.Fatalf("own addendum: got %q, %v", first.Detail, err)
	}
	c.findings = func(p ledger.Plaintext) (string, error) {
		data, err := p.StoredAddendum(first.Index, digest)
		if errors.Is(err, ledger.ErrErased) {
			return "erased", nil
		}
		return string(data), err
	}
	c.restart(kek)
	if got, err := c.submit(t, kindCall); err != nil || string(got.Detail) != "arguments" {
		t.Errorf("stored addendum: got %q, %v", got.Detail, err)
	}
	c.restart(testKEK(t, 2))
	if got, err := c.submit(t, kindCall); err == nil {
		t.Errorf("with the wrong KEK: got %+v, want an error", got)
	}
	c.Accepted(c.Submit(c.Event(c.Authority, registry.KindErase, &registry.EraseBody{Index: first.Index}))...)
	c.restart(kek)
	if got, err := c.submit(t, kindCall); err != nil || string(got.Detail) != "erased" {
		t.Errorf("erased addendum: got %q, %v", got.Detail, err)
	}
}

func TestHandlerAsksForAnotherVerdict(t *testing.T) {
	c := newCallWorld(t, level.ToolControl)
	answers := []string{"stale", "stale", "fresh"}
	c.findings = func(ledger.Plaintext) (next string, _ error) {
		next, answers = answers[0], answers[1:]
		return next, nil
	}
	var next uint64
	c.WithView(c.Tenant, func(v ledger.View) { next = v.NextIndex() })
	if got, err := c.submit(t, kindCall); err != nil || string(got.Detail) != "fresh" || got.Index != next {
		t.Errorf("got %q at leaf %d, %v, want the third verdict at leaf %d", got.Detail, got.Index, err, next)
	}
}

func TestKeyedDigestSurvivesRotation(t *testing.T) {
	c := newCallWorld(t, level.ToolControl)
	c.findings = func(p ledger.Plaintext) (string, error) {
		digest, err := p.KeyedDigest([]byte("payee"))
		return fmt.Sprintf("%x", digest[:]), err
	}
	var seen []string
	digest := func(kek keyring.KEK) {
		t.Helper()
		c.restart(kek)
		got, err := c.submit(t, kindCall)
		if err != nil || got.State != ledger.Sequenced {
			t.Fatalf("got %+v, %v", got, err)
		}
		seen = append(seen, string(got.Detail))
	}
	old, next := testKEK(t, 1), testKEK(t, 2)
	digest(old)
	c.Apply(&ledger.Command{Type: ledger.CommandSecret, Tenant: c.Tenant, Secret: keyring.SealedAddendum{WrappedKey: []byte("a later proposal")}})
	digest(old)

	c.Accepted(c.Submit(c.SystemEvent(c.Admin, ledger.KindKEKRotate, &ledger.KEKBody{KEK: next.ID()}))...)
	ring, err := keyring.New(c.Log.CurrentKEK, old, next)
	if err != nil {
		t.Fatal(err)
	}
	snap := c.Read()
	step, err := snap.RewrapStep(ring)
	if err := errors.Join(err, snap.Close()); err != nil {
		t.Fatal(err)
	}
	c.Apply(step)
	digest(next)
	if len(slices.Compact(slices.Clone(seen))) != 1 {
		t.Errorf("got the digests %q, want one", seen)
	}

	c.Restore(c.Backup()) // without the keyring
	c.now.Store(c.Now)
	digest(next)
	if seen[3] == seen[0] {
		t.Error("got the same digest after a restore without the keyring, want a new secret")
	}
}
