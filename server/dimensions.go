package server

import (
	"context"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// declarations reads which dimensions of usage a tenant has declared.
type declarations struct{ s *Server }

// usageConfig returns what a tenant has declared about the usage under a link, and whether the
// link's guards add to that. It reads behind a barrier, so a meter, price or policy applies at every
// node once it was acknowledged.
func (d declarations) usageConfig(ctx context.Context, tenant nhi.ID, link nhi.LinkID) (cfg ingest.Config, guarded bool, err error) {
	s := d.s
	if err = s.barrier(ctx); err == nil {
		cfg.Sources, err = s.views.meterSources(tenant, s.domains.Sources.Sources)
	}
	if err == nil {
		err = s.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_STALE, func(v ledger.View, _ *cretov1.ReadInfo) (err error) {
			cfg.Priced = s.domains.Dimensions.Priced(v)
			cfg.Policy, guarded, err = s.domains.Dimensions.ReadByPolicy(v, link)
			return err
		})
	}
	return cfg, guarded, toStatus(ctx, s.log, "declared dimensions", err)
}

// eventConfig implements rest.Catalogue.Config.
func (d declarations) eventConfig(ctx context.Context, tenant nhi.ID, link nhi.LinkID) (ingest.Config, error) {
	cfg, _, err := d.usageConfig(ctx, tenant, link)
	return cfg, err
}

// splitter implements usageapi.Service.Splitter.
func (d declarations) splitter(ctx context.Context, tenant nhi.ID, link nhi.LinkID) *dimension.Splitter {
	cache := d.s.domains.Dimensions.Cache(tenant)
	return &dimension.Splitter{Cache: cache, Read: func() (dimension.Declared, error) {
		cfg, guarded, err := d.usageConfig(ctx, tenant, link)
		if err != nil {
			return nil, err
		}
		declared := ingest.NewMapper(cfg).Declared()
		if !guarded { // the cache serves all links
			cache.Store(declared)
		}
		return declared, nil
	}}
}
