package notify

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// reportInterval bounds how often a link's changes add events to a tenant's log.
const reportInterval = 500 * time.Millisecond

// reportLinks records each change of a link's problem, so that ListChannels shows it on every node.
func (s *Service) reportLinks(ctx context.Context) {
	for sleepUnless(ctx, reportInterval, nil) {
		s.sockets.mu.Lock()
		channels := slices.Concat(slices.Collect(maps.Values(s.sockets.channels))...)
		s.sockets.mu.Unlock()
		for _, c := range channels {
			if err := s.reportLink(ctx, c); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot record the state of a Slack connection", "tenant", c.tenant, "channel", c.name, "err", err)
			}
		}
	}
}

func (s *Service) reportLink(ctx context.Context, c socketChannel) error {
	checked, _, problem := c.link.status()
	if !checked || problem == c.row.ConnectionError || !s.cfg.Leading() {
		return nil
	}
	var changed bool // c.row is as old as the last scan
	err := s.cfg.Approvals.Read(ctx, c.tenant, cretov1.Consistency_CONSISTENCY_STALE, func(state *approvalapi.State) error {
		row, _ := outbox.GetChannel(state.View, c.name)
		changed = row.Index == c.row.Index && row.ConnectionError != problem
		return nil
	})
	if err == nil && changed {
		_, err = s.cfg.Commit(ctx, c.tenant, &outbox.SentBody{Channel: c.name, Connection: outbox.Connection{Index: c.row.Index, Error: problem}})
	}
	return err
}
