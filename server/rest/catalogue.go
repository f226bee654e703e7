package rest

import (
	"context"

	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Catalogue resolves payers as Plain does, and maps events with the tenant's meter definitions.
type Catalogue struct {
	Plain
	// Sources returns the meters by the types of events that feed them, as the catalogue is now.
	Sources func(ctx context.Context, tenant nhi.ID) (map[string][]catalog.Definition, error)
	// Dimensions, if set, is called after Sources. It returns the dimensions that the tenant's prices
	// need, by meter, and whether the tenant records only declared dimensions.
	Dimensions func(ctx context.Context, tenant nhi.ID) (priced map[string][]string, strict bool, err error)
}

var _ Resolver = Catalogue{}

// Codes implements Resolver.
func (c Catalogue) Codes(ctx context.Context, tenant nhi.ID) (Codes, error) {
	var cfg ingest.Config
	var err error
	if cfg.Sources, err = c.Sources(ctx, tenant); err == nil && c.Dimensions != nil {
		cfg.Priced, cfg.Strict, err = c.Dimensions(ctx, tenant)
	}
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
