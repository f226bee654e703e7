package server

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// stateMachine hands what consensus has ordered to the ledger.
type stateMachine struct {
	log       *ledger.Log
	outbox    *outbox.Outbox
	views     *views
	sealed    atomic.Pointer[publish.Sealed] // newest seal that this process has applied or found
	certified func(*ledger.CertifyResult)    // told of every round about the time
	awaited   awaitedIndex

	mu      sync.Mutex
	applied chan struct{} // closed after the next seal, once sealed is stored; nil while nobody waits
}

// Applied returns a channel that is closed once sealed shows the next seal.
func (m *stateMachine) Applied() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.applied == nil {
		m.applied = make(chan struct{})
	}
	return m.applied
}

// Durable and KeepConfigurations are what consensus wants before it drops any of its log.
func (m *stateMachine) Durable() (uint64, error) { return m.log.Durable() }

// KeepConfigurations keeps the memberships inside the state.
func (m *stateMachine) KeepConfigurations(encoded []byte) error {
	return m.log.KeepConfigurations(encoded)
}

func (m *stateMachine) AppliedIndex() uint64 { return m.log.AppliedIndex() }

func (m *stateMachine) Apply(entries []consensus.Entry) ([]any, error) {
	in := make([]ledger.Entry, len(entries))
	for i, e := range entries {
		in[i] = ledger.Entry(e)
	}
	results, err := m.log.Apply(in)
	m.awaited.observe(entries, results)
	m.views.applied()
	m.outbox.Applied()
	for _, r := range results {
		switch r := r.(type) {
		case ledger.SealResult:
			if r.Sealed {
				m.setSealed(&publish.Sealed{Epoch: r.Epoch, Size: r.Size, Root: r.Root})
			}
		case ledger.CertifyResult:
			m.certified(&r)
		}
	}
	return results, err
}

func (m *stateMachine) setSealed(s *publish.Sealed) {
	m.sealed.Store(s)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.applied != nil {
		close(m.applied)
		m.applied = nil
	}
}

// proposer lets the edge propose.
type proposer struct{ node *consensus.Node }

func (p proposer) Leading() bool { return p.node.Leading() }

func (p proposer) Propose(data []byte) func(context.Context) (any, error) {
	return awaitProposal(p.node.ProposeLarge(data)) // the edge makes large commands only from level.ToolControl
}

// awaitProposal returns a function that waits for f and translates its error for the edge.
func awaitProposal(f *consensus.Future) func(context.Context) (any, error) {
	return func(ctx context.Context) (any, error) {
		r, _, err := f.Wait(ctx)
		if errors.Is(err, consensus.ErrPushback) {
			err = fmt.Errorf("%w: %w", edge.ErrPushback, err)
		}
		return r, err
	}
}

// edgeState is what the edge reads of the ledger.
type edgeState struct {
	log   *ledger.Log
	views *views
}

func (s edgeState) View(tenant nhi.ID) (ledger.View, func(), error) {
	v, err := s.views.open(tenant)
	switch {
	case errors.Is(err, ledger.ErrNotFound):
		return nil, nil, edge.ErrUnknownTenant
	case errors.Is(err, ledger.ErrNoLedger):
		return nil, nil, edge.Unavailable("the ledger has no genesis yet", err)
	case err != nil:
		return nil, nil, err
	}
	return v.View, func() { s.views.put(v) }, nil
}

func (s edgeState) Kind(name string) (ledger.Kind, bool) { return s.log.Kind(name) }

func (s edgeState) PublicKey(v ledger.View, key nhi.KeyID) (pk *nhi.PublicKey, err error) {
	err = ledger.Guard(func() error {
		pk, err = s.log.PublicKey(v, key)
		return err
	})
	return pk, err
}

func (s edgeState) Authorize(v ledger.View, ev *nhi.Event, key nhi.KeyID, at int64) (a ledger.Authority, err error) {
	err = ledger.Guard(func() error {
		a, err = s.log.Authorize(v, ev, key, at)
		return err
	})
	return a, err
}

// publishLedger is what the publisher reads of the ledger.
type publishLedger struct {
	log     *ledger.Log
	machine *stateMachine
	cluster string
	nodes   sync.Map // voterKeys → publish.Node, because parsing an ML-DSA key is slow
	// The publisher asks about ten times for each seal.
	voters atomic.Pointer[votersAt]
}

// votersAt has the voters as of an applied index.
type votersAt struct {
	index uint64
	nodes []publish.Node
}

type voterKeys struct {
	id     nhi.ID
	ed, pq string
}

func (p *publishLedger) Sealed() publish.Sealed {
	if s := p.machine.sealed.Load(); s != nil {
		return *s
	}
	return publish.Sealed{}
}

// restore finds the newest seal in a store that has been opened.
func (p *publishLedger) restore() error {
	snap, err := p.log.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil
	}
	if err != nil {
		return err
	}
	defer snap.Close()
	epoch := snap.Epoch()
	if epoch == 0 {
		return nil
	}
	root, err := snap.RootAt(ledger.SpineSlot, epoch)
	if err != nil {
		return err
	}
	p.machine.sealed.CompareAndSwap(nil, &publish.Sealed{Epoch: epoch, Size: epoch, Root: root})
	return nil
}

func (p *publishLedger) SpineRoot(size uint64) (nhi.Digest, error) {
	snap, err := p.log.Read()
	if err != nil {
		return nhi.Digest{}, err
	}
	defer snap.Close()
	return snap.RootAt(ledger.SpineSlot, size)
}

func (p *publishLedger) News() bool {
	snap, err := p.log.Read()
	if err != nil {
		return false
	}
	defer snap.Close()
	news, err := snap.News()
	return err == nil && news
}

func (p *publishLedger) Applied() <-chan struct{} { return p.machine.Applied() }

func (p *publishLedger) Voters() ([]publish.Node, error) {
	index := p.log.AppliedIndex() // read first, so that the voters are never older than it says
	if last := p.voters.Load(); last != nil && last.index == index {
		return last.nodes, nil
	}
	ms, err := members(p.log)
	if err != nil {
		return nil, err
	}
	var out []publish.Node
	for _, m := range ms {
		if m.State != ledger.MemberVoter || m.Role != registry.RoleVoter {
			continue
		}
		keys := voterKeys{m.ID, string(m.Ed), string(m.PQ)}
		n, ok := p.nodes.Load(keys)
		if !ok {
			if n, err = publish.NewNode(p.cluster, m.ID, m.Ed, m.PQ); err != nil {
				return nil, err
			}
			p.nodes.Store(keys, n)
		}
		out = append(out, n.(publish.Node))
	}
	p.voters.Store(&votersAt{index, out})
	return out, nil
}

// members returns the nodes that the ledger knows, none before genesis.
func members(log *ledger.Log) ([]ledger.Member, error) {
	snap, err := log.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	return snap.Members()
}

// sealer lets the publisher propose seals.
type sealer struct{ server *Server }

func (s sealer) Leading() bool { return s.server.raft.Leading() }

func (s sealer) ProposeSeal(ctx context.Context, epoch uint64) error {
	_, err := s.server.propose(ctx, &ledger.Command{Type: ledger.CommandSeal, Time: s.server.now(), Epoch: epoch})
	return err
}

// propose commits one command and returns what applying it gave.
func (s *Server) propose(ctx context.Context, c *ledger.Command) (any, error) {
	data, err := c.Encode()
	if err != nil {
		return nil, err
	}
	s.awaitCertificate(ctx)
	s.time.Flush()
	r, _, err := s.raft.Propose(ctx, data)
	return r, err
}
