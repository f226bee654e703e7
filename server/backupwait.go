package server

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/backups"
	"github.com/creto-systems/creto/ops/backupwait"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// awaitBackupHeader makes a ReadIndex call also wait for the leader's upload. The response has the
	// same header if the upload is complete.
	awaitBackupHeader = "creto-node-await-backup"
	// backupWaitLimit includes an election, and is less than the time limit of an SDK's attempt.
	backupWaitLimit = backups.MaxWait + 2*time.Second
)

// awaitedIndex tracks the last Raft entry with a change that must not wait for the next log object.
// Each such entry starts an upload on the leader, whether or not a request waits for it.
type awaitedIndex struct {
	writer     atomic.Pointer[backups.Remote] // nil without the backups setting
	untracked  uint64                         // the applied index when writer was set
	last, seen atomic.Uint64
}

// observe is called after entries were applied.
func (a *awaitedIndex) observe(entries []consensus.Entry, results []any) {
	writer := a.writer.Load()
	if writer == nil {
		return
	}
	for i, result := range results {
		if awaitsBackup(result) {
			a.last.Store(entries[i].Index)
			writer.StartUpload(entries[i].Index)
		}
		a.seen.Store(entries[i].Index)
	}
}

// upTo returns an index that includes all such changes in a state. A reader can see a state before
// observe does.
func (a *awaitedIndex) upTo(applied uint64) uint64 {
	if a.seen.Load() < applied {
		return applied
	}
	return max(a.untracked, a.last.Load())
}

func awaitsBackup(result any) bool {
	switch r := result.(type) {
	case []ledger.EventResult:
		return slices.ContainsFunc(r, func(e ledger.EventResult) bool { return isAccepted(&e) && kinds.AwaitsBackup(e.Kind) })
	case ledger.EraseResult:
		return r.Held == nil && r.Done
	}
	return false
}

func isAccepted(r *ledger.EventResult) bool {
	return (r.State == ledger.Sequenced || r.State == ledger.Duplicate) && r.Outcome.Accepted()
}

// noting returns a commitFunc that tells the request and the leader which events need a backup.
func (s backupSource) noting(commit commitFunc) commitFunc {
	if s.cfg.Backups == "" {
		return commit
	}
	return func(ctx context.Context, tenant nhi.ID, subs []edge.Submission) ([]edge.Result, error) {
		results, err := commit(ctx, tenant, subs)
		rest := results
		for _, sub := range subs {
			for _, payload := range sub.Envelope.Payloads[:min(len(rest), len(sub.Envelope.Payloads))] {
				s.note(ctx, &rest[0].EventResult, payload)
				rest = rest[1:]
			}
		}
		return results, err
	}
}

func (s backupSource) note(ctx context.Context, r *ledger.EventResult, payload []byte) {
	if !isAccepted(r) {
		return
	}
	kind := r.Kind
	if kind == "" && backupwait.CanWait(ctx) { // the leader's response omits it
		if ev, err := nhi.DecodeEvent(payload); err == nil {
			kind = ev.Kind
		}
	}
	switch {
	case kinds.AwaitsBackup(kind):
		backupwait.Require(ctx)
	case kind == oversightkind.Claim && s.Leading() && !isPromptedClaim(payload):
		s.remoteBackups.writer.StartUpload(s.ledger.AppliedIndex())
	}
}

// isPromptedClaim reports whether a claim is for a tool call that only the agent's owner confirms.
// Those are too frequent for an upload each.
func isPromptedClaim(payload []byte) bool {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return false
	}
	claim, err := oversightkind.DecodeClaimBody(ev.Body)
	return err == nil && claim.Prompted
}

// waiter returns nil without the backups setting.
func (s backupSource) waiter() backupwait.Waiter {
	if s.cfg.Backups == "" {
		return nil
	}
	return s.await
}

// awaitBeforeResponse is for HTTP handlers that commit events without a gRPC call.
func (s backupSource) awaitBeforeResponse(h http.Handler) http.Handler {
	if s.cfg.Backups == "" {
		return h
	}
	return backupwait.Handler(h, s.await)
}

// await implements [backupwait.Waiter] on any node. It follows a change of the leader.
func (s backupSource) await(ctx context.Context) (backedUp bool) {
	limit := backupWaitLimit
	if deadline, ok := ctx.Deadline(); ok { // a timeout would hide that the change is in force
		limit = min(limit, time.Until(deadline)*3/4)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		ask := s.askLeader
		if s.Leading() {
			ask = s.awaitAsLeader
		}
		if backedUp, err := ask(ctx); err == nil || ctxtime.Sleep(ctx, edge.RetryAfter) != nil {
			return backedUp
		}
	}
}

// awaitAsLeader returns an error if another attempt may reach the leader.
func (s backupSource) awaitAsLeader(ctx context.Context) (backedUp bool, _ error) {
	if s.remoteBackups.writer == nil {
		return false, nil
	}
	if _, err := s.raft.ReadIndex(ctx); err != nil {
		return false, err
	}
	err := s.remoteBackups.writer.Await(ctx, s.machine.awaited.upTo(s.ledger.AppliedIndex()))
	if err == nil || errors.Is(err, backups.ErrPending) {
		return err == nil, nil
	}
	return false, err
}

func (s backupSource) askLeader(ctx context.Context) (backedUp bool, _ error) {
	leader, err := s.leaderClient()
	if err != nil {
		return false, err
	}
	var header metadata.MD
	ctx = metadata.NewOutgoingContext(ctx, metadata.Pairs(awaitBackupHeader, "1"))
	_, err = leader.ReadIndex(ctx, &cretov1.ReadIndexRequest{}, grpc.Header(&header))
	return err == nil && len(header.Get(awaitBackupHeader)) > 0, err
}

// awaitForPeer serves askLeader. It does nothing for other calls.
func (s backupSource) awaitForPeer(ctx context.Context) error {
	if len(metadata.ValueFromIncomingContext(ctx, awaitBackupHeader)) == 0 {
		return nil
	}
	if backedUp, err := s.awaitAsLeader(ctx); !backedUp {
		return err
	}
	return grpc.SetHeader(ctx, metadata.Pairs(awaitBackupHeader, "1"))
}
