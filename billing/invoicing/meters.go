package invoicing

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// fetchMeters asks the catalogue what the meters of a book meant in a log's period. Without a cluster, the known definitions are all there is.
func (s *Service) fetchMeters(ctx context.Context, log Log, book *price.Book, known []aggregate.Meter) (list []aggregate.Meter, err error) {
	if s.offline() {
		s.warn(Notice, "no cluster connection: meters without a known definition are priced as sums")
		return known, nil
	}
	h := log.Header()
	err = s.call(ctx, func(ctx context.Context, cl Client) error {
		list = nil
		for names := range slices.Chunk(invoice.Meters(book), catalog.MaxNames) {
			r, err := cretov1.NewCatalogServiceClient(cl).ListDefinitions(ctx, &cretov1.ListDefinitionsRequest{Tenant: h.Tenant[:], Names: names, FromTimeNs: h.From, ToTimeNs: h.To})
			if err != nil {
				return err
			}
			list = append(list, mapSlice(r.GetDefinitions(), catalog.DefinitionFrom)...)
		}
		return nil
	})
	return list, err
}

// checkMeters holds the definitions that an invoice states against the catalogue's, if there is a cluster to ask.
func (s *Service) checkMeters(ctx context.Context, log Log, book *price.Book, inv *invoice.Invoice) (checked bool, err error) {
	if s.offline() {
		return false, nil
	}
	list, err := s.fetchMeters(ctx, log, book, nil)
	if err != nil {
		s.warn(Notice, "meter definitions not compared with the cluster's catalog: %w", explainHidden(err))
		return false, nil
	}
	if d := invoice.Diff(&invoice.Invoice{Meters: inv.Meters}, &invoice.Invoice{Meters: list}); d != "" {
		return false, newError(MeterMismatch, "the invoice's meter definitions differ from the catalog: %s", d)
	}
	return true, nil
}
