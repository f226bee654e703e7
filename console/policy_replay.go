package console

import (
	"context"
	"time"

	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/replay"
)

// Bounds of the replay in the review of a policy change.
const (
	replayPeriod  = 7 * 24 * time.Hour
	replayTimeout = 10 * time.Second
	replaySample  = 4000 // events; in a large company, nearly every call needs a lookup of its agent
)

// draftReplay says what a draft would have changed.
type draftReplay struct {
	Report *replay.Report // nil if the replay failed
}

// replayDraft returns nil for a viewer who cannot read arguments. It has no error, because a failed
// replay must not prevent a publication.
func (c *Console) replayDraft(r *request, draft *kind.PublishBody) *draftReplay {
	if !r.Can(roles.EventAddenda) {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), replayTimeout)
	defer cancel()
	report, err := replay.FromCluster(ctx, c.policyCluster(r), replay.Options{Draft: draft, From: r.Now - int64(replayPeriod), Sample: replaySample})
	// An RPC can report the deadline just before ctx does.
	if deadline, _ := ctx.Deadline(); err != nil && !time.Now().Before(deadline) && report != nil && report.Total > 0 {
		report.Stopped = true
	} else if err != nil {
		c.cfg.Logger.Warn("policy replay failed", "error", err)
		report = nil
	}
	return &draftReplay{report}
}
