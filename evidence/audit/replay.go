package audit

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/replay"
)

// ReplayCounts is the builder's statement about a replay of the period's decisions under the policy
// of their day. A verifier cannot repeat it, because a pack has no arguments.
type ReplayCounts struct {
	Total       uint64 `json:"total"`
	Changed     uint64 `json:"changed"`
	Undecidable uint64 `json:"undecidable"`
}

func (c *ReplayCounts) String() string {
	return fmt.Sprintf("decisions: %d; different from the policy of their day: %d; undecidable: %d", c.Total, c.Changed, c.Undecidable)
}

// addReplay fills m.Replay if it is set. Offline, it replays the export at path without arguments.
func (b *Builder) addReplay(ctx context.Context, m *Manifest, path string) (err error) {
	if m.Replay == nil {
		return nil
	}
	var r *replay.Report
	o := replay.Options{From: m.From.UnixNano(), To: m.To.UnixNano()}
	if b.Client != nil {
		r, err = replay.FromCluster(ctx, policy.Cluster{Conn: b.Client, Tenant: b.Tenant}, o)
	} else {
		r, err = replay.FromExport(ctx, path, b.Trust, nil, o)
	}
	if err != nil {
		return fmt.Errorf("replay the decisions: %w", err)
	}
	*m.Replay = ReplayCounts{uint64(r.Total), uint64(r.Changed), uint64(r.Undecidable)}
	return nil
}

// Replay returns the counts for the index page, or nil.
func (p *pack) Replay() *ReplayCounts { return p.manifest.Replay }
