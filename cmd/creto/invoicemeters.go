package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// metersOf asks the catalogue what the meters of a book meant in a log's period. Without a cluster, the known definitions are all there is.
func (a *app) metersOf(ctx context.Context, log string, book *price.Book, known []aggregate.Meter) (list []aggregate.Meter, err error) {
	if len(a.settings.addrs) == 0 {
		a.say("caution: without a cluster to ask, meters whose definitions are not at hand are priced as sums")
		return known, nil
	}
	h, err := readLogHeader(log)
	if err != nil {
		return nil, err
	}
	err = a.call(ctx, func(ctx context.Context, cl *creto.Client) error {
		list = nil
		for names := range slices.Chunk(invoice.Meters(book), catalog.MaxNames) {
			r, err := cretov1.NewCatalogServiceClient(cl).ListDefinitions(ctx, &cretov1.ListDefinitionsRequest{Tenant: h.Tenant[:], Names: names, FromTimeNs: h.From, ToTimeNs: h.To})
			if err != nil {
				return err
			}
			list = append(list, mapped(r.GetDefinitions(), catalog.DefinitionFrom)...)
		}
		return nil
	})
	return list, err
}

// checkMeters holds the definitions that an invoice states against the catalogue's, if there is a cluster to ask.
func (a *app) checkMeters(ctx context.Context, log string, book *price.Book, inv *invoice.Invoice) (checked bool, err error) {
	if len(a.settings.addrs) == 0 {
		return false, nil
	}
	list, err := a.metersOf(ctx, log, book, nil)
	if err != nil {
		a.say("how its meters were defined is not checked: %s", explain(err).text())
		return false, nil
	}
	if d := invoice.Diff(&invoice.Invoice{Meters: inv.Meters}, &invoice.Invoice{Meters: list}); d != "" {
		return false, &failure{code: exitMalformed, err: fmt.Errorf("the catalogue defines the invoice's meters otherwise: %s", d),
			hints: []string{"make it again with a connection to the cluster: creto invoice make"}}
	}
	return true, nil
}
