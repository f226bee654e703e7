package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/transfer"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/test/lane"
)

// ended waits until a node has stopped by itself.
func (c *cluster) ended(i int) error {
	c.t.Helper()
	n := c.running()[i]
	eventually(c.t, "the node to stop", func() bool {
		select {
		case <-n.done:
			return true
		default:
			return false
		}
	})
	return n.err
}

// flipLog inverts one bit of a payload in the Raft log of a stopped node.
func flipLog(t *testing.T, dir string, payload []byte) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, consensus.LogDir, "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		if at := bytes.Index(b, payload); at >= 0 {
			b[at] ^= 4
			if err := os.WriteFile(f, b, 0o600); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatal("the payload is in no file of the log")
}

// otherHead is a ledger with one head, for a publisher that signs it.
type otherHead struct{ head publish.Sealed }

func (o otherHead) Sealed() publish.Sealed                  { return o.head }
func (o otherHead) SpineRoot(uint64) (nhi.Digest, error)    { return o.head.Root, nil }
func (otherHead) News() bool                                { return false }
func (otherHead) Applied() <-chan struct{}                  { return nil }
func (otherHead) Voters() ([]publish.Node, error)           { return nil, nil }
func (otherHead) Leading() bool                             { return false }
func (otherHead) ProposeSeal(context.Context, uint64) error { return errEnded }

// signsHead lets a stopped node sign this head, as if it had never signed another.
func (c *cluster) signsHead(dir string, head publish.Sealed) {
	c.t.Helper()
	cfg, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
	if err != nil {
		c.t.Fatal(err)
	}
	id, err := cfg.LoadIdentity()
	if err != nil {
		c.t.Fatal(err)
	}
	store := filepath.Join(dir, datadir.LocalDir, "publish")
	if err := os.RemoveAll(store); err != nil {
		c.t.Fatal(err)
	}
	p, err := publish.New(publish.Config{
		Cluster: id.Genesis.Cluster, Node: id.ID, Keys: id.Keys, Dir: store, Ledger: otherHead{head}, Sealer: otherHead{},
		Peers: func() []publish.Peer { return nil }, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 300*time.Millisecond)
	defer cancel()
	_ = p.Run(ctx) // it signs before it waits for anything
	if err := p.Close(); err != nil {
		c.t.Fatal(err)
	}
	if m, err := publish.OfflineMark(store); err != nil || m != publish.Height(head) {
		c.t.Fatalf("mark: got %+v, %v, want %+v", m, err, head)
	}
}

// A node whose Raft log was found damaged, or whose state was, gets both anew from another one, in place: same id, same keys, same mark; it takes
// part again. It is refused to a node against which there is no evidence, to one that runs, and to one whose mark says more than the
// state that it would get, or something else.
func TestRetakeInPlace(t *testing.T) {
	lane.Volume(t)
	c := startDev(t, DevConfig{})
	sick := (c.Leader() + 1) % 3
	dir, id := c.dirs[sick], c.Servers()[sick].ID()
	cc := c.dial(c.Leader(), c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	e := c.usage(service, 42)
	payload, err := e.Encode()
	if err != nil {
		t.Fatal(err)
	}
	c.submit(cc, key, e)
	for range 40 {
		c.submit(cc, key, c.usage(service, 1))
	}
	retake := func() (*Retaken, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		return Retake(ctx, RetakeConfig{Dir: dir})
	}
	if _, err := retake(); err == nil {
		t.Error("a node that runs: got no error")
	}
	eventually(t, "a head that it has signed", func() bool {
		st := c.status(sick)
		return st.GetPublishedEpoch() > 0 && st.GetAppliedIndex() == c.status(c.Leader()).GetAppliedIndex()
	})
	if err := c.StopNode(sick); err != nil {
		t.Fatal(err)
	}
	if _, err := retake(); !errors.Is(err, ErrSound) {
		t.Errorf("a sound node: got %v, want ErrSound", err)
	}

	flipLog(t, dir, payload)
	start := func() error { return c.startNode(context.WithoutCancel(t.Context()), sick, nil) }
	if err := start(); err == nil {
		err = c.ended(sick)
		if x, ok := errors.AsType[*ExitError](err); !ok || x.Code != consensus.ExitStorage || !errors.Is(err, consensus.ErrCorrupt) {
			t.Fatalf("the damaged log: got %v, want exit %d", err, consensus.ExitStorage)
		}
	} else if !errors.Is(err, consensus.ErrCorrupt) {
		t.Fatal(err)
	}
	if err := start(); !errors.Is(err, consensus.ErrQuarantined) {
		t.Fatalf("start again: got %v, want ErrQuarantined", err)
	}

	// Its mark decides, and what it has stays where it is when that is refused.
	store := filepath.Join(dir, datadir.LocalDir, "publish")
	mark, err := publish.OfflineMark(store)
	if err != nil || mark.Size == 0 {
		t.Fatalf("mark: got %+v, %v, want a head that it has signed", mark, err)
	}
	kept := filepath.Join(t.TempDir(), "publish")
	if err := os.CopyFS(kept, os.DirFS(store)); err != nil {
		t.Fatal(err)
	}
	other := publish.Sealed(mark)
	other.Epoch, other.Size = other.Epoch+1000, other.Size+1000
	c.signsHead(dir, other)
	if _, err := retake(); !errors.Is(err, ErrMarkAhead) {
		t.Errorf("a mark ahead of the state: got %v, want ErrMarkAhead", err)
	}
	other = publish.Sealed(mark)
	other.Root[0] ^= 1
	c.signsHead(dir, other)
	if _, err := retake(); !errors.Is(err, ErrMarkBeside) {
		t.Errorf("a mark beside the state: got %v, want ErrMarkBeside", err)
	}
	if err := start(); !errors.Is(err, consensus.ErrQuarantined) {
		t.Fatalf("start after a refusal: got %v, want ErrQuarantined", err)
	}
	if err := errors.Join(os.RemoveAll(store), os.CopyFS(store, os.DirFS(kept))); err != nil {
		t.Fatal(err)
	}

	got, err := retake()
	if err != nil {
		t.Fatal(err)
	}
	if got.Mark != mark || got.Epoch < mark.Epoch {
		t.Errorf("got mark %+v and state of epoch %d, want mark %+v kept", got.Mark, got.Epoch, mark)
	}
	if _, err := os.Stat(filepath.Join(got.Evidence, "QUARANTINE.json")); err != nil {
		t.Errorf("evidence: %v", err)
	}
	if after, err := publish.OfflineMark(store); err != nil || after != mark {
		t.Errorf("mark on disk: got %+v, %v, want %+v", after, err, mark)
	}
	if err := start(); err != nil {
		t.Fatal(err)
	}
	same := func() {
		t.Helper()
		eventually(t, "the node to have everything", func() bool {
			a, b := c.status(sick), c.status(c.Leader())
			return bytes.Equal(a.GetStateHash(), b.GetStateHash()) && a.GetAppliedIndex() == b.GetAppliedIndex() && !a.GetUnproven()
		})
	}
	eventually(t, "a leader", func() bool { return c.Leader() >= 0 })
	same()
	if c.Servers()[sick].ID() != id {
		t.Error("it is another node")
	}

	// Its state is found damaged, this time.
	if err := c.StopNode(sick); err != nil {
		t.Fatal(err)
	}
	cfg, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
	if err != nil {
		t.Fatal(err)
	}
	l, err := ledger.Open(offline.StateConfig(cfg))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.Quarantine(errors.New("a scrub found something")), l.Close()); err != nil {
		t.Fatal(err)
	}
	if err := start(); !errors.Is(err, ledger.ErrQuarantined) {
		t.Fatalf("start with damaged state: got %v, want ErrQuarantined", err)
	}
	if _, err := retake(); err != nil {
		t.Fatal(err)
	}
	if err := start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a leader", func() bool { return c.Leader() >= 0 })
	same()

	// With it and without another there is a quorum, for commits and for heads.
	third := -1
	for i := range 3 {
		if i != sick && i != c.Leader() {
			third = i
		}
	}
	if err := c.StopNode(third); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a leader", func() bool { return c.Leader() >= 0 })
	lead := c.Leader()
	resp, err := cretov1.NewEventServiceClient(c.dial(lead, c.ReadToken, false)).Submit(t.Context(), &cretov1.SubmitRequest{
		Tenant: c.Tenant[:], Envelopes: []*cretov1.Envelope{c.sign(key, c.usage(service, 1))}})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Servers()[lead].waitPublished(t.Context(), c.Tenant, resp.GetResults()[0].GetIndex()); err != nil {
		t.Errorf("publish with the node that took state again: %v", err)
	}
}

// A node that lags behind this one's mark does not end it: the next is asked. All of them do, and one that contradicts.
func TestRetakeAsksTheNext(t *testing.T) {
	lane.Volume(t)
	down := errors.New("it does not answer")
	given := &transfer.Manifest{Index: 7}
	for _, test := range []struct {
		name    string
		answers []error // nil: it gives its state
		from    byte
		final   bool
	}{
		{"the first lags", []error{ErrMarkAhead, nil}, 2, false},
		{"one lags, one is down", []error{ErrMarkAhead, down}, 0, false},
		{"all lag", []error{ErrMarkAhead, ErrMarkAhead}, 0, true},
		{"one contradicts", []error{ErrMarkAhead, ErrMarkBeside, nil}, 0, true},
		{"all are down", []error{down, down}, 0, false},
	} {
		var ids []nhi.ID
		for i := range test.answers {
			ids = append(ids, nhi.ID{byte(i + 1)})
		}
		m, from, errs, final := askEach(ids, func(id nhi.ID) (*transfer.Manifest, error) {
			if err := test.answers[id[0]-1]; err != nil {
				return nil, fmt.Errorf("take state: %w", err)
			}
			return given, nil
		})
		if (m != nil) != (test.from != 0) || from[0] != test.from || final != test.final || (m == nil) != (len(errs) > 0) {
			t.Errorf("%s: got %v of node %d, %v, final %t; want node %d, final %t", test.name, m, from[0], errs, final, test.from, test.final)
		}
	}
}
