package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/transfer"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// Names in a node's directory that belong to the transfer of state.
const (
	transferDir    = "transfer"       // state that this node takes over
	pinsDir        = "pins"           // copies of this node's state that others take over
	unprovenFile   = "local/unproven" // this node has taken over state that no head of the quorum has confirmed yet: whose
	sourceFile     = "from"           // in transferDir: whose state is being taken
	transferPoll   = time.Second      // how often a node looks whether it is too far behind
	settleTime     = 15 * time.Second // after state was taken over
	chunkTimeout   = 30 * time.Second // for one chunk, the giver's rate included
	sourcePatience = 30 * time.Second // a node that has given part of its state and does not answer is waited for
	raiseWait      = 5 * time.Second  // a giver waits for entries that the taker has and it has not applied
	progressTime   = 10 * time.Second // how often the log says how far a transfer is
	roomPercent    = 110              // of the state's size that the disk must have
	maxRaise       = 4096             // entries that a leader adds so that its state reaches as far as the taker's log
)

// ErrRestart is returned by Run when the node must load state received from a peer, or its rotated
// key. Restart does that.
var ErrRestart = errors.New("node is restarting to load received state or a rotated key")

// requestRestart makes Run return ErrRestart.
func (s *Server) requestRestart() {
	select {
	case s.restart <- struct{}{}:
	default:
	}
}

// Restart closes a server whose Run has returned ErrRestart and opens it again, on the addresses that it had.
func (s *Server) Restart() (*Server, error) {
	if err := s.Close(); err != nil {
		return nil, err
	}
	cfg, opt := s.cfg, s.opt
	opt.Listeners, opt.drains = Listeners{}, s.drains
	cfg.Listen.Peer, cfg.Listen.GRPC, cfg.Listen.Read, cfg.Listen.Metrics = s.addresses.Peer, s.addresses.GRPC, s.addresses.Read, s.addresses.Metrics
	cfg.Listen.API = s.addresses.API
	return New(cfg, opt)
}

// takeOver puts received state in the place of this node's, before anything is opened.
func (s *Server) takeOver() error {
	taken, err := transfer.Switch(transfer.SwitchConfig{
		DataDir: s.cfg.DataDir, Dir: s.cfg.Path(transferDir), Logger: s.log, Stage: s.opt.transferStage,
		LogEnd: func() (uint64, error) { return consensus.LogEnd(s.cfg.DataDir) },
		PrepareLog: func(dir string, info ledger.CheckpointInfo) error {
			return consensus.PrepareLog(s.cfg.DataDir, dir, position(info.Index, info.Term, info.Configurations))
		},
		Taken: func(m *transfer.Manifest) error {
			giver, err := os.ReadFile(filepath.Join(s.cfg.Path(transferDir), sourceFile))
			if err != nil && !errors.Is(err, os.ErrNotExist) { // not there: the node has ended before it kept the name
				return err
			}
			return datadir.ReplaceFile(s.cfg.Path(unprovenFile), giver, 0o600)
		},
	})
	if taken {
		s.tookOver = time.Now()
	}
	return err
}

func position(index, term uint64, configurations []byte) consensus.Position {
	return consensus.Position{Index: index, Term: term, Configurations: configurations}
}

// openTransfer prepares both sides: copies that are held for others, and what this node may have to take.
func (s *Server) openTransfer() (err error) {
	s.pins, err = transfer.OpenPins(transfer.PinsConfig{
		Dir: s.cfg.Path(pinsDir), Checkpoint: s.ledger.Checkpoint, Begins: func() uint64 { return s.raft.State().FirstIndex }, Logger: s.log,
		Max: s.cfg.Transfer.Copies, Lifetime: s.cfg.Transfer.KeepFor, Rate: s.cfg.Transfer.RateBytes,
	})
	if err != nil {
		return err
	}
	s.fetcher = transfer.NewFetcher(transfer.FetcherConfig{
		Dir: s.cfg.Path(transferDir), LedgerID: s.identity.LedgerID, LogEnd: func() uint64 { return s.raft.State().LastIndex }, Logger: s.log,
		Check: func(m *transfer.Manifest) error {
			_, err := position(m.Index, m.Term, m.Configurations).Members()
			return err
		},
		Room: s.room, Stage: s.opt.transferStage,
	})
	return nil
}

// room refuses state that would not fit on the disk beside this node's own.
func (s *Server) room(bytes uint64) error {
	if free := s.raft.State().DiskFree; free != 0 && free/roomPercent*100 < bytes {
		return fmt.Errorf("state of %d MiB does not fit on the disk, which has %d MiB free", bytes>>20, free>>20)
	}
	return nil
}

// transfers takes over the state of another node when this one is too far behind to get it from the log. It keeps its vote
// meanwhile: its log says truly what it has.
func (s *Server) transfers(ctx context.Context) error {
	tick := time.NewTicker(transferPoll)
	defer tick.Stop()
	var last uint64
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		now := s.raft.State().LastIndex
		moved := now != last
		// The leader needs up to ten seconds to find out where a node stands that has just taken over state.
		if last = now; moved || time.Since(s.tookOver) < settleTime || !s.needsState(ctx) {
			continue
		}
		if err := s.fetch(ctx); err != nil {
			if ctx.Err() == nil {
				s.log.WarnContext(ctx, "state is not here yet", "err", err)
			}
			continue
		}
		s.requestRestart()
		return nil
	}
}

// needsState asks the leader whether this node needs entries that the leader's log has no more.
func (s *Server) needsState(ctx context.Context) bool {
	leader, err := s.leader()
	if err != nil || leader == s.identity.ID {
		return false
	}
	cc, err := s.conns.to(leader)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	st, err := cretov1.NewClusterServiceClient(cc).Status(ctx, &cretov1.StatusRequest{})
	if err != nil {
		return false
	}
	for _, m := range st.GetMembers() {
		if m.GetNodeId() == s.identity.ID.String() {
			return m.GetNeedsState()
		}
	}
	return false
}

// fetch asks one node after another: the one whose files are here in part, then followers, the leader last, which has most to do.
func (s *Server) fetch(ctx context.Context) error {
	stop := s.reportTransfer(ctx)
	defer stop()
	errs := []error{errors.New("no other node is known")}
	for _, from := range s.sources() {
		if err := s.rememberSource(from.id); err != nil {
			return err
		}
		err := s.fetchFrom(ctx, from)
		if err == nil {
			return nil
		}
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(errs[min(1, len(errs)-1):]...)
}

// fetchFrom takes the state of one node. One that has given some of it and does not answer any more may be back soon, and what it has given is
// of use only with the rest of its files, so it is waited for.
func (s *Server) fetchFrom(ctx context.Context, from *peerSource) error {
	var done uint64
	for since := time.Now(); ; {
		_, err := s.fetcher.Run(ctx, from)
		if err == nil || errors.Is(err, transfer.ErrRefused) || ctx.Err() != nil {
			return err
		}
		p := s.fetcher.Progress()
		if p == nil || p.From != from.Name() {
			return err
		}
		if p.Done != done {
			done, since = p.Done, time.Now()
		}
		if time.Since(since) > sourcePatience {
			return err
		}
		s.log.InfoContext(ctx, "waiting for the rest of the state", "from", from.Name(), "err", err)
		timer := time.NewTimer(transferPoll)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return err
		}
	}
}

func (s *Server) sources() []*peerSource {
	st := s.raft.State()
	prior, _ := os.ReadFile(filepath.Join(s.cfg.Path(transferDir), sourceFile)) // nothing there: no preference
	rank := func(id string) int {
		switch id {
		case string(prior):
			return 0
		case st.Leader.ID:
			return 2
		}
		return 1
	}
	var out []*peerSource
	for _, m := range st.Servers {
		id, err := nhi.ParseID(m.ID)
		if err == nil && m.Voter && id != s.identity.ID {
			out = append(out, &peerSource{s, id})
		}
	}
	if leader, err := nhi.ParseID(st.Leader.ID); err == nil && leader != s.identity.ID && !slices.ContainsFunc(out, func(p *peerSource) bool { return p.id == leader }) {
		out = append(out, &peerSource{s, leader}) // a node that joins knows no configuration yet
	}
	slices.SortStableFunc(out, func(a, b *peerSource) int { return rank(a.id.String()) - rank(b.id.String()) })
	return out
}

func (s *Server) rememberSource(id nhi.ID) error {
	dir := s.cfg.Path(transferDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("take over state: %w", err)
	}
	return datadir.ReplaceFile(filepath.Join(dir, sourceFile), []byte(id.String()), 0o600)
}

// reportTransfer says in the log how far a transfer is, until stop.
func (s *Server) reportTransfer(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(progressTime)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			if p := s.fetcher.Progress(); p != nil {
				s.log.InfoContext(ctx, "taking over state", "from", p.From, "index", p.Index, "done", p.Done, "total", p.Total, "received", p.Sent)
			}
		}
	}()
	return func() { cancel(); <-done }
}

// peerSource is another node's state.
type peerSource struct {
	s  *Server
	id nhi.ID
}

func (p *peerSource) Name() string { return p.id.String() }

func (p *peerSource) client() (cretov1.NodeServiceClient, error) {
	cc, err := p.s.conns.to(p.id)
	if err != nil {
		return nil, err
	}
	return cretov1.NewNodeServiceClient(cc), nil
}

// Pin has no short deadline: the giver reads all of its state once to describe it.
func (p *peerSource) Pin(ctx context.Context, min uint64) ([]byte, error) {
	c, err := p.client()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.PinState(ctx, &cretov1.PinStateRequest{MinIndex: min})
	if err != nil {
		return nil, err
	}
	var out []byte
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return nil, err
		}
		if len(out)+len(m.GetManifest()) > transfer.MaxManifestV2 {
			return nil, fmt.Errorf("manifest is larger than %d bytes", transfer.MaxManifestV2)
		}
		out = append(out, m.GetManifest()...)
	}
}

func (p *peerSource) Chunk(ctx context.Context, pin transfer.PinID, file nhi.Digest, chunk int) ([]byte, error) {
	c, err := p.client()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, chunkTimeout)
	defer cancel()
	r, err := c.StateChunk(ctx, &cretov1.StateChunkRequest{Pin: pin[:], File: file[:], Chunk: uint32(chunk)})
	return r.GetData(), err
}

func (p *peerSource) Release(ctx context.Context, pin transfer.PinID) error {
	c, err := p.client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err = c.ReleaseState(ctx, &cretov1.ReleaseStateRequest{Pin: pin[:]})
	return err
}

// PinState holds a copy of this node's state for another node.
func (n *nodeService) PinState(req *cretov1.PinStateRequest, stream cretov1.NodeService_PinStateServer) error {
	s, ctx := n.s, stream.Context()
	if s.unproven.Load() {
		return errUnproven
	}
	if err := s.reach(ctx, req.GetMinIndex()); err != nil {
		return err
	}
	b, err := s.pins.Pin(ctx, req.GetMinIndex())
	if err != nil {
		return pinError(err)
	}
	for len(b) > 0 {
		piece := b[:min(len(b), transfer.ChunkSize)]
		if err := stream.Send(&cretov1.PinStateResponse{Manifest: piece}); err != nil {
			return err
		}
		b = b[len(piece):]
	}
	return nil
}

// StateChunk returns a piece of a copy.
func (n *nodeService) StateChunk(ctx context.Context, req *cretov1.StateChunkRequest) (*cretov1.StateChunkResponse, error) {
	b, err := n.s.pins.Chunk(ctx, transfer.PinID(req.GetPin()), nhi.Digest(req.GetFile()), int(req.GetChunk()))
	if err != nil {
		return nil, pinError(err)
	}
	return &cretov1.StateChunkResponse{Data: b}, nil
}

// ReleaseState gives a copy up.
func (n *nodeService) ReleaseState(_ context.Context, req *cretov1.ReleaseStateRequest) (*cretov1.ReleaseStateResponse, error) {
	if err := n.s.pins.Release(transfer.PinID(req.GetPin())); err != nil {
		return nil, err
	}
	return &cretov1.ReleaseStateResponse{}, nil
}

func pinError(err error) error {
	switch {
	case errors.Is(err, transfer.ErrManyPins):
		return &Error{Kind: KindExhausted, Message: transfer.ErrManyPins.Error(), Cause: err}
	case errors.Is(err, transfer.ErrNoPin):
		return &Error{Kind: KindUnavailable, Message: transfer.ErrNoPin.Error(), Hint: "ask for a new copy", Cause: err}
	}
	return err
}

// reach returns when this node's state includes a log entry that another node has. What that node has and nobody committed, the
// leader goes past by commands without effect: the state then ends where that node's log ended, or later.
func (s *Server) reach(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, raiseWait)
	defer cancel()
	for range maxRaise {
		if s.ledger.AppliedIndex() >= index {
			return nil
		}
		if !s.raft.Leading() {
			break
		}
		if _, err := s.propose(ctx, &ledger.Command{Type: ledger.CommandTick, Time: s.now()}); err != nil {
			return err
		}
	}
	if poll(ctx, func() bool { return s.ledger.AppliedIndex() >= index }) != nil {
		return edge.Unavailable(fmt.Sprintf("this node has applied entry %d, but not yet entry %d", s.ledger.AppliedIndex(), index), nil)
	}
	return nil
}
