package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/audit"
	"github.com/creto-systems/creto/ledger/edge"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// auditLimit enforces limits.audit_lag.
type auditLimit struct{ *Server }

// watch keeps s.auditBehind current. Every node measures the lag itself, so a follower
// does not depend on the leader to enforce limits.audit_lag.
func (s auditLimit) watch(ctx context.Context) error {
	limit := s.cfg.Limits.AuditLag
	if limit == 0 {
		return nil
	}
	var audited uint64 // an audit still counts after its node has stopped
	for tick := time.Tick(audit.DefaultInterval); ; {
		lag, err := s.lag(audited)
		if lag > limit/2 {
			audited = max(audited, s.auditedByFollowers(ctx))
			lag, err = s.lag(audited)
		}
		switch behind := err != nil || lag > limit; {
		case s.auditBehind.Swap(behind) == behind:
		case behind:
			s.log.Warn("signature audit is behind limits.audit_lag; refusing new writes", "lag", lag, "err", err)
		default:
			s.log.Info("signature audit is within limits.audit_lag again")
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick:
		}
	}
}

// lag returns the age of the first sealed epoch after audited, or 0 if there is none.
func (s auditLimit) lag(audited uint64) (time.Duration, error) {
	snap, err := s.ledger.Read()
	if errors.Is(err, ledger.ErrNoLedger) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer snap.Close()
	if snap.Active() < audit.Level || audited >= snap.Epoch() {
		return 0, nil
	}
	_, oldest, err := snap.SpineLeaf(audited + 1)
	if err != nil {
		return 0, err
	}
	return time.Duration(s.now() - oldest.Time), nil
}

// auditedByFollowers returns the last epoch that the most advanced voter has audited. The leader
// counts only if it is the only voter.
func (s auditLimit) auditedByFollowers(ctx context.Context) uint64 {
	st := s.raft.State()
	voters := slices.DeleteFunc(slices.Clone(st.Servers), func(m consensus.Server) bool { return !m.Voter })
	epochs := make([]uint64, len(voters)+1) // never empty
	var wg sync.WaitGroup
	for i, m := range voters {
		switch {
		case m.ID == st.Leader.ID && len(voters) > 1:
		case m.ID == st.ID:
			epochs[i] = s.audit.Status().To
		default:
			wg.Go(func() {
				r, _ := s.statusOf(ctx, m.ID) // a voter that does not answer adds nothing
				epochs[i] = r.GetAudit().GetToEpoch()
			})
		}
	}
	wg.Wait()
	return slices.Max(epochs)
}

// admit refuses a submission that starts new work while the audit is behind. The system
// log is exempt, because operators need it to repair the cluster.
func (s auditLimit) admit(tenant nhi.ID, subs []edge.Submission) error {
	if !s.auditBehind.Load() || tenant.IsZero() {
		return nil
	}
	for _, sub := range subs {
		for _, payload := range sub.Envelope.Payloads {
			// The edge reports a malformed event.
			if e, err := nhi.DecodeEvent(payload); err != nil || s.endsWork(e.Kind) {
				continue
			}
			return &Error{
				Kind: KindExhausted, Cause: edge.ErrPushback, After: audit.DefaultInterval,
				Message: fmt.Sprintf("the signature audit is more than %v behind (limits.audit_lag): new writes are paused", s.cfg.Limits.AuditLag),
				Hint:    "retry after the delay with the same event IDs",
			}
		}
	}
	return nil
}

// endingKinds end or report on earlier work, but are neither facts nor in ledger.Withdraws.
var endingKinds = []string{
	"access.disconnect", "access.end_login", "access.rotate_tokens", "access.scim_user", "access.sign_out",
	"approval.cancel", "approval.standing.revoke", "approval.void", "approval.withdraw",
	"message.ack", "message.close", "outbox.sent", "sandbox.kill", "sandbox.node", "sandbox.sample", "sandbox.stop", "workload.unbind",
}

// endsWork reports whether events of a kind remove access, or end or report on admitted work. Plain
// usage does not count: it needs no earlier event, so nothing else would limit its volume.
func (s auditLimit) endsWork(kind string) bool {
	k, _ := s.ledger.Kind(kind)
	return k.Class == ledger.Fact && kind != meterkind.Usage || ledger.Withdraws(kind) || slices.Contains(endingKinds, kind)
}
