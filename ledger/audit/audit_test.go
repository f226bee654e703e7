package audit

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// noting takes any event down.
type noting struct{}

func (noting) Name() string           { return "noting" }
func (noting) Tables() []ledger.Table { return nil }
func (noting) Decide(ledger.View, *ledger.Event, ledger.Stamp) ledger.Decision {
	return ledger.Decision{Quantities: []verify.Quantity{{Meter: "tokens", N: 1}}}
}
func (noting) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

// world is a ledger whose auditor disputes as a leader would propose it.
type world struct {
	*ledgertest.Fixture
	*Auditor
	human *ledgertest.Identity
	node  *nhi.PrivateKey
	path  string
	deaf  bool // the leader does not hear
}

func newWorld(t *testing.T) *world {
	t.Helper()
	kinds := []ledger.Kind{{Name: "usage", Class: ledger.Ask, Handler: noting{}}}
	w := &world{Fixture: ledgertest.NewWith(t, ledgertest.Options{Kinds: kinds, Level: Level}), path: filepath.Join(t.TempDir(), "audit")}
	w.human = w.Register("human", registry.Human)
	w.node = ledgertest.NewIdentity(t, "node", registry.Node).Key
	w.open()
	return w
}

func (w *world) open() {
	w.T.Helper()
	var err error
	w.Auditor, err = New(Config{
		Log: w.Log, Node: ledgertest.ID("node"), Key: w.node, Path: w.path, Paused: func() bool { return false },
		Published: func() uint64 {
			s := w.Read()
			defer s.Close()
			return s.Epoch()
		},
		Dispute: func(_ context.Context, tenant nhi.ID, index uint64) error {
			if w.deaf {
				return errors.New("nobody answers")
			}
			r := w.Apply(&ledger.Command{Type: ledger.CommandDispute, Tenant: tenant, Index: index}).(ledger.DisputeResult)
			if !r.Void {
				return r.Refused
			}
			return nil
		},
		Now: time.Now, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		w.T.Fatal(err)
	}
}

// step audits all there is.
func (w *world) step() Status {
	w.T.Helper()
	for more := true; more; {
		var err error
		if more, err = w.Step(w.T.Context()); err != nil {
			w.T.Fatal(err)
		}
	}
	return w.Status()
}

// forge breaks the signature of an envelope.
func (w *world) forge(envelope []byte) []byte {
	w.T.Helper()
	e, err := nhi.DecodeEnvelope(envelope)
	if err != nil {
		w.T.Fatal(err)
	}
	e.Signature = bytes.Clone(e.Signature)
	e.Signature[100] ^= 1
	b, err := e.Encode()
	if err != nil {
		w.T.Fatal(err)
	}
	return b
}

func (w *world) usage() ledgertest.Signed { return w.Event(w.human, "usage", []byte{0xa0}) }

func (w *world) batch(n int) []ledgertest.Signed {
	out := make([]ledgertest.Signed, n)
	for i := range out {
		out[i] = w.usage()
	}
	return out
}

// verdict verifies the statement under a trust file that knows the node.
func (w *world) verdict() error {
	w.T.Helper()
	trust := &verify.Trust{LedgerID: w.LedgerID, Receipts: []verify.TrustReceiptKey{{Node: ledgertest.ID("node"), Key: w.node.Public().ID()}}}
	_, err := verify.VerifyAny(bytes.NewReader(w.Statement()), trust, verify.Options{})
	return err
}

// TestAudit shows that the audit covers every sealed leaf once, goes on where it was after a restart, and that its statement holds
// for somebody who has the trust file.
func TestAudit(t *testing.T) {
	w := newWorld(t)
	w.Accepted(w.SubmitBatch(w.batch(200)...)...)
	w.Accepted(w.Submit(w.usage())...)
	w.Seal()
	first := w.step()
	// The authority, the human and 201 events of the tenant, and what the system log has of the admin.
	if first.From != 1 || first.To != 1 || first.Leaves < 203 || first.Bad+first.Void != 0 {
		t.Errorf("after the first epoch: got %+v, want 203 leaves or more of epoch 1", first)
	}
	if err := w.verdict(); err != nil {
		t.Errorf("statement: %v", err)
	}
	w.open()
	if got := w.Status(); got != first {
		t.Errorf("after a restart: got %+v, want %+v", got, first)
	}
	w.Accepted(w.Submit(w.usage())...)
	if got := w.step(); got != first {
		t.Errorf("before the next seal: got %+v, want %+v", got, first)
	}
	if err := w.verdict(); err != nil {
		t.Errorf("statement after a restart, before the next seal: %v", err)
	}
	w.Seal()
	if got := w.step(); got.To != 2 || got.Leaves != first.Leaves+1 {
		t.Errorf("after the second epoch: got %+v, want one leaf more", got)
	}
	// A node that was killed before its state was written applies the log anew, from the genesis on.
	w.Log = ledgertest.NewWith(t, ledgertest.Options{Empty: true}).Log
	w.open()
	if got := w.step(); got.To != 2 {
		t.Errorf("while the log is applied anew: got %+v, want what was audited", got)
	}
}

// TestBadSignatureIsDisputed shows that a leaf whose signature does not hold, as only a leader that lies lets it in, is found by a
// follower's audit, voided in the log, and counted; that the audit goes on meanwhile, names what is not void yet, and asks again.
func TestBadSignatureIsDisputed(t *testing.T) {
	w := newWorld(t)
	w.deaf = true
	w.Accepted(w.Submit(w.usage())...)
	bad := w.Accepted(w.SubmitSigned(w.Tenant, 1, w.forge(w.Sign(w.usage())))...)
	batch := w.SubmitSigned(w.Tenant, 3, w.forge(w.SignBatch(w.batch(3)...)))
	w.Seal()
	if got := w.step(); got.Bad != 4 || got.Void != 0 || got.To != 1 {
		t.Errorf("without a leader that hears: got %+v, want 4 bad leaves", got)
	}
	var f *verify.Failure
	if err := w.verdict(); !errors.As(err, &f) || f.ExitCode != verify.ExitSignature {
		t.Errorf("statement: got %v, want exit code %d", err, verify.ExitSignature)
	}
	w.open()
	w.deaf = false
	w.Seal()
	if got := w.step(); got.Bad != 0 || got.Void != 4 {
		t.Errorf("with a leader that hears: got %+v, want 4 void leaves", got)
	}
	if err := w.verdict(); err != nil {
		t.Errorf("statement: %v", err)
	}
	snap := w.Read()
	defer snap.Close()
	for _, r := range append(batch, bad) {
		if _, ok, err := snap.Voided(w.Slot, r.Index); err != nil || !ok {
			t.Errorf("leaf %d: got %v, %v, want it void", r.Index, ok, err)
		}
	}
}

// TestManyBadSignatures shows that a leader which lets in any number of bad signatures stops the audit of nobody.
func TestManyBadSignatures(t *testing.T) {
	w := newWorld(t)
	w.deaf = true
	w.SubmitSigned(w.Tenant, 400, w.forge(w.SignBatch(w.batch(400)...)))
	w.Seal()
	if got := w.step(); got.To != 0 {
		t.Errorf("without a leader that hears: got %+v, want that it waits", got)
	}
	w.deaf = false
	if got := w.step(); got.Void != 400 || got.Bad != 0 || got.To != 1 {
		t.Errorf("with a leader that hears: got %+v, want 400 void leaves", got)
	}
}

// TestLevel shows that nothing is audited before leaves can be disputed.
func TestLevel(t *testing.T) {
	w := &world{Fixture: ledgertest.New(t), path: filepath.Join(t.TempDir(), "audit")}
	w.node = ledgertest.NewIdentity(t, "node", registry.Node).Key
	w.open()
	w.Seal()
	if got := w.step(); got != (Status{}) || w.Statement() != nil {
		t.Errorf("got %+v, want nothing", got)
	}
}

// TestRun shows that it runs by itself and ends with its context, and that a node which leads leaves it to others.
func TestRun(t *testing.T) {
	w := newWorld(t)
	w.Accepted(w.Submit(w.usage())...)
	w.Seal()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		var leads atomic.Bool
		leads.Store(true)
		w.cfg.Paused = leads.Load
		go func() { done <- w.Run(ctx) }()
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := w.Status(); got != (Status{}) {
			t.Errorf("while it leads: got %+v, want nothing", got)
		}
		leads.Store(false)
		time.Sleep(2 * DefaultInterval)
		synctest.Wait()
		if got := w.Status(); got.To != 1 {
			t.Errorf("got %+v, want epoch 1", got)
		}
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("run: got %v, want context canceled", err)
		}
	})
}

// TestUnpaced shows that an unpaced audit never rests, and reports its progress in short steps.
func TestUnpaced(t *testing.T) {
	w := newWorld(t)
	w.cfg.Unpaced = true
	for range maxUnpaced + 1 {
		w.Accepted(w.Submit(w.usage())...)
		w.Seal()
	}
	if more, err := w.Step(t.Context()); err != nil || !more || w.Status().To != maxUnpaced {
		t.Errorf("first step: got epoch %d, more %t, %v, want epoch %d and more", w.Status().To, more, err, maxUnpaced)
	}
	w.pace.cpu = stint
	if rest, err := w.timed(func() error { return nil }); rest != 0 || err != nil {
		t.Errorf("after a stint: got a rest of %v, %v, want none", rest, err)
	}
}
