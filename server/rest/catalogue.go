package rest

import (
	"context"

	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Catalogue resolves payers as Plain does, and maps events with the tenant's meter definitions.
type Catalogue struct {
	Plain
	// Config returns what the tenant has declared, as it is now, about the usage under a link.
	Config func(ctx context.Context, tenant nhi.ID, link nhi.LinkID) (ingest.Config, error)
}

var _ Resolver = Catalogue{}

// Codes implements Resolver.
func (c Catalogue) Codes(ctx context.Context, tenant nhi.ID, by *registry.Token) (Codes, error) {
	cfg, err := c.Config(ctx, tenant, by.Link)
	return mapperCodes{ingest.NewMapper(cfg)}, err
}

// mapperCodes adapts a Mapper to Codes.
type mapperCodes struct{ mapper *ingest.Mapper }

// Usage implements Codes.
func (c mapperCodes) Usage(code string, properties map[string]any) (Used, error) {
	mapped, err := c.mapper.Map(&ingest.Event{Type: code, Properties: properties})
	if err != nil {
		return Used{}, err
	}
	u := Used{Dims: mapped.Dims, Warnings: mapped.Warnings}
	for _, q := range mapped.Quantities {
		u.Quantities = append(u.Quantities, &cretov1.Quantity{Meter: q.Meter, N: q.N})
	}
	return u, nil
}
