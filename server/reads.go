package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/recall"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// callTimeout bounds a call between nodes whose caller has set no shorter one.
const callTimeout = 10 * time.Second

// leader returns the id of the leader this node knows.
func (s *Server) leader() (nhi.ID, error) {
	l := s.raft.State().Leader
	if l.ID == "" {
		return nhi.ID{}, edge.Unavailable("no leader is available", nil)
	}
	return nhi.ParseID(l.ID)
}

// leaderClient returns a client of another node that leads.
func (s *Server) leaderClient() (cretov1.NodeServiceClient, error) {
	id, err := s.leader()
	if err != nil {
		return nil, err
	}
	if id == s.identity.ID {
		// It has not applied an entry of its own term yet.
		return nil, edge.Unavailable("the new leader is not ready", nil)
	}
	cc, err := s.conns.to(id)
	if err != nil {
		return nil, edge.Unavailable("this node cannot reach the leader", err)
	}
	return cretov1.NewNodeServiceClient(cc), nil
}

// Forward passes envelopes to the leader, one hop: it implements edge.Forwarder.
func (s *Server) Forward(ctx context.Context, tenant nhi.ID, subs []edge.Submission) ([]edge.Result, error) {
	c, err := s.leaderClient()
	if err != nil {
		return nil, fmt.Errorf("forward: %w", err)
	}
	if !slices.ContainsFunc(subs, func(sub edge.Submission) bool { return !sub.NoReceipt }) {
		ctx = metadata.AppendToOutgoingContext(ctx, noReceiptHeader, "1")
	}
	resp, err := c.Forward(ctx, &cretov1.SubmitRequest{Tenant: tenant[:], Envelopes: envelopes(subs)})
	if err != nil {
		if busy := busyLeader(err); busy != nil {
			return nil, busy
		}
		return nil, fromLeader(err)
	}
	results := fromAnswer(resp)
	restoreKinds(results, subs)
	return results, nil
}

// restoreKinds sets the kind of each forwarded result that has a detail. The leader's response
// omits it, and the detail cannot be read without it.
func restoreKinds(results []edge.Result, subs []edge.Submission) {
	i := 0
	for _, sub := range subs {
		for _, payload := range sub.Envelope.Payloads {
			if i < len(results) && len(results[i].Detail) > 0 {
				if ev, err := nhi.DecodeEvent(payload); err == nil {
					results[i].Kind = ev.Kind
				}
			}
			i++
		}
	}
}

// busyLeader is the leader's refusal of a call because it has as much under way as it can commit in time; nil if err is another one.
func busyLeader(err error) error {
	st := status.Convert(err)
	if st.Code() != codes.ResourceExhausted {
		return nil
	}
	busy, ours := &edge.BusyError{}, false
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *errdetails.ErrorInfo:
			ours = d.GetDomain() == errorDomain && d.GetMetadata()["bound"] == boundPace
		case *errdetails.RetryInfo:
			busy.After = d.GetRetryDelay().AsDuration()
		}
	}
	if !ours {
		return nil
	}
	return fmt.Errorf("forward: %w", busy)
}

// leaderIndex asks the leader for a read index.
func (s *Server) leaderIndex(ctx context.Context, leader nhi.ID) (uint64, error) {
	cc, err := s.conns.to(leader)
	if err != nil {
		return 0, edge.Unavailable("this node cannot reach the leader", err)
	}
	resp, err := cretov1.NewNodeServiceClient(cc).ReadIndex(ctx, &cretov1.ReadIndexRequest{})
	if err != nil {
		return 0, fromLeader(err)
	}
	return resp.GetRaftIndex(), nil
}

// termHeader carries a follower's Raft term in a ReadIndex call; see [consensus.Node.ReadIndexFor].
// Older leaders ignore it.
const termHeader = "creto-node-term"

func withTerm(ctx context.Context, term uint64) context.Context {
	return metadata.AppendToOutgoingContext(ctx, termHeader, strconv.FormatUint(term, 10))
}

// indexForPeer answers a ReadIndex call. A caller that sends no term also learns that this node has
// applied the index, which a leadership transfer relies on.
func (s *Server) indexForPeer(ctx context.Context) (uint64, error) {
	if v := metadata.ValueFromIncomingContext(ctx, termHeader); len(v) == 1 {
		if term, err := strconv.ParseUint(v[0], 10, 64); err == nil {
			return s.raft.ReadIndexFor(ctx, callerOf(ctx).principal.ID.String(), term)
		}
	}
	return s.raft.ReadIndex(ctx)
}

// errLagging ends a barrier that timed out, so that callers retry.
var errLagging = edge.Unavailable("this node did not catch up with the leader in time", nil)

// barrier returns when this node's state reflects every write acknowledged, by any node, before the call.
func (s *Server) barrier(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, errLagging)
	defer cancel()
	s.syncTime(ctx)
	_, err := s.raft.ReadIndex(ctx)
	if err == nil {
		return nil
	}
	if !errors.Is(err, consensus.ErrNotLeader) {
		return err
	}
	leader, lerr := s.leader()
	if lerr != nil {
		return lerr
	}
	if leader == s.identity.ID {
		return edge.Unavailable("the new leader is not ready", err)
	}
	index, ok := s.raft.AskLeader(ctx)
	if !ok { // gRPC also reaches an older leader, and says why there is no index
		if index, err = s.leaderIndex(withTerm(ctx, s.raft.Term()), leader); err != nil {
			return err
		}
	}
	return s.raft.WaitApplied(ctx, index)
}

// fresh returns when this node's state is as new as a read asks for.
func (s *Server) fresh(ctx context.Context, c cretov1.Consistency) error {
	if c == cretov1.Consistency_CONSISTENCY_STALE {
		return nil
	}
	return s.barrier(ctx)
}

// snapshot opens the state that a read is answered from. The caller closes it.
func (s *Server) snapshot(ctx context.Context, c cretov1.Consistency) (*ledger.Snapshot, error) {
	if err := s.fresh(ctx, c); err != nil {
		return nil, err
	}
	return s.ledger.Read()
}

// readInfo says what a read of a tenant was answered from.
func (s *Server) readInfo(snap *ledger.Snapshot, t ledger.Tenant, c cretov1.Consistency) (*cretov1.ReadInfo, error) {
	head, err := snap.Head(t.Slot)
	if err != nil {
		return nil, err
	}
	q, err := snap.Quality()
	if err != nil {
		return nil, err
	}
	return s.info(c, head.Size, snap.Time(), q), nil
}

func (s *Server) info(c cretov1.Consistency, treeSize uint64, timeNs int64, q verify.Quality) *cretov1.ReadInfo {
	return &cretov1.ReadInfo{
		Linearizable: c != cretov1.Consistency_CONSISTENCY_STALE, TreeSize: treeSize, TimeNs: timeNs, TimeQuality: qualityText(q),
		NodeId: s.identity.ID.String(),
	}
}

// systemInfo says how far this node's own state is: of the system log, stale.
func (s *Server) systemInfo() (*cretov1.ReadInfo, error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	return s.readInfo(snap, ledger.Tenant{Slot: ledger.SystemSlot}, cretov1.Consistency_CONSISTENCY_STALE)
}

// tenantRead calls fn with the state of a tenant and what the read is answered from.
func (s *Server) tenantRead(ctx context.Context, tenant []byte, c cretov1.Consistency, fn func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error) error {
	snap, err := s.snapshot(ctx, c)
	if err != nil {
		return err
	}
	defer snap.Close()
	t, err := snap.Tenant(nhi.ID(tenant))
	if err != nil {
		return err
	}
	info, err := s.readInfo(snap, t, c)
	if err != nil {
		return err
	}
	return ledger.Guard(func() error { return fn(snap, t, info) })
}

// View opens the state of a tenant for the rooms' queries: it implements their Reads.
func (s *Server) View(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(v ledger.View, info *cretov1.ReadInfo) error) error {
	if err := s.fresh(ctx, c); err != nil {
		return err
	}
	v, err := s.views.open(tenant)
	if err != nil {
		return err
	}
	defer s.views.put(v)
	q, err := v.of.quality()
	if err != nil {
		return err
	}
	return ledger.Guard(func() error {
		view := v.View
		if call, ok := ctx.Value(callKey{}).(*call); ok {
			view = call.newCustomer.Preview(view)
		}
		return fn(view, s.info(c, v.NextIndex(), v.of.snap.Time(), q))
	})
}

// Changed returns a channel that is closed when something has been applied after the call.
func (s *Server) Changed(context.Context, nhi.ID) <-chan struct{} { return s.ledger.Applied() }

// waitPublished returns when a leaf is under a published checkpoint that this node knows.
func (s *Server) waitPublished(ctx context.Context, tenant nhi.ID, index uint64) error {
	for {
		applied := s.ledger.Applied()
		epoch, err := s.sealedEpoch(tenant, index)
		if err == nil {
			return s.publisher.WaitPublished(ctx, epoch)
		}
		if !errors.Is(err, ledger.ErrNotFound) && !errors.Is(err, ledger.ErrNoLedger) {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.stopping:
			return errStopping
		case <-applied:
		}
	}
}

// sealedEpoch returns the epoch that covers a leaf; the error matches ledger.ErrNotFound while none does.
func (s *Server) sealedEpoch(tenant nhi.ID, index uint64) (uint64, error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return 0, err
	}
	defer snap.Close()
	t, err := snap.Tenant(tenant)
	if err != nil {
		return 0, err
	}
	epoch, _, err := snap.SealedSize(t.Slot, index+1)
	return epoch, err
}

// anchor returns the newest published checkpoint, which proofs end in.
func (s *Server) anchor() (ledger.Anchor, error) {
	h, note := s.checkpoint()
	if note == nil {
		return ledger.Anchor{}, errNotPublished
	}
	return ledger.Anchor{Size: h.Size, Note: note}, nil
}

// readAnchored returns a checkpoint and a snapshot that covers it. The checkpoint is read first,
// because one that is published after the snapshot lies beyond it.
func readAnchored(log *ledger.Log, newest func() (ledger.Anchor, error)) (*ledger.Snapshot, ledger.Anchor, error) {
	at, err := newest()
	if err != nil {
		return nil, at, err
	}
	snap, err := log.Read()
	if err != nil {
		return nil, at, err
	}
	if at.Size > snap.Epoch() { // the node is still catching up
		return nil, at, errors.Join(errNotPublished, snap.Close())
	}
	return snap, at, nil
}

// errNotPublished: what is asked for is sequenced and not yet under a checkpoint.
var errNotPublished = &Error{Kind: KindUnavailable, Message: "not published yet", Hint: "a checkpoint is published within a second while a quorum is up; retry, or set wait in the request"}

// snapshots gives queries of whole logs what they read.
type snapshots struct{ s *Server }

func (r snapshots) Snapshot(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	return r.s.tenantRead(ctx, tenant[:], c, fn)
}

func (r snapshots) Changed(ctx context.Context, tenant nhi.ID) <-chan struct{} {
	return r.s.Changed(ctx, tenant)
}

// KillSwitch makes WatchService recall the leases of stopped enforcers.
func (snapshots) KillSwitch() *recall.KillSwitch {
	return &recall.KillSwitch{Kind: oversightkind.Stop, Stops: oversight.HolderStopped}
}
