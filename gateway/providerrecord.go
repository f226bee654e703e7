package gateway

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/gateway/accounting"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// recordInterval is how often a gateway checks whether its cluster has reached level.Upstreams.
const recordInterval = 30 * time.Second

// providerRecord is what a separate gateway has told the ledger about its deployments. It is nil in
// any other gateway.
type providerRecord struct {
	client     Conn
	accounting *accounting.Client
	tenant     nhi.ID
	log        *slog.Logger

	mu       sync.Mutex // held during a record, so that the ledger gets the newest list last
	entries  []upstream.Entry
	recorded bool // false while the cluster is below level.Upstreams
}

// record must succeed before a separate gateway serves a configuration, so that no prompt
// goes to an address that the control record lacks.
func (p *providerRecord) record(ctx context.Context, c *Config) error {
	if p == nil {
		return nil
	}
	var entries []upstream.Entry
	for i := range c.Deployments {
		entries = append(entries, c.Deployments[i].Describe())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.entries != nil && slices.Equal(entries, p.entries) {
		return nil
	}
	recorded, err := p.submit(ctx, entries)
	if err != nil {
		p.recorded = false // the ledger may have the new list
		return fmt.Errorf("record the deployments in the ledger: %w", err)
	}
	p.entries, p.recorded = entries, recorded
	return nil
}

// recordAtStart waits for the cluster until ctx ends.
func (p *providerRecord) recordAtStart(ctx context.Context, c *Config) error {
	for {
		err := retry(ctx, func() error { return p.record(ctx, c) })
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
}

// recordAfterUpgrade records the deployments that are being served, unless the ledger has them.
func (p *providerRecord) recordAfterUpgrade(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.recorded {
		return
	}
	var err error
	if p.recorded, err = p.submit(ctx, p.entries); err != nil && !creto.Unavailable(err) && ctx.Err() == nil {
		p.log.Warn("cannot record the deployments in the ledger; retrying", "err", err)
	}
}

// submit returns false if the cluster is below level.Upstreams.
func (p *providerRecord) submit(ctx context.Context, entries []upstream.Entry) (recorded bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	t, err := cretov1.NewIdentityServiceClient(p.client).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: p.tenant[:]})
	if err != nil || t.GetActiveLevel() < level.Upstreams {
		return false, err
	}
	body, err := (&upstream.RecordBody{Type: upstream.Provider, Entries: entries, Separate: true}).Encode()
	if err != nil {
		return false, err
	}
	err = p.accounting.Record(ctx, upstream.KindRecord, body)
	if outcome, _ := creto.Outcome(err); err != nil && outcome != verify.OutcomeConflict { // the ledger has the same list
		return false, err
	}
	return true, nil
}
