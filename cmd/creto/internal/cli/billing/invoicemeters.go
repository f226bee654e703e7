package billing

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// metersOf asks the catalogue what the meters of a book meant in a log's period. Without a cluster, the known definitions are all there is.
func metersOf(ctx context.Context, env *cmdenv.Env, log string, book *price.Book, known []aggregate.Meter) (list []aggregate.Meter, err error) {
	if len(env.Settings.Addrs) == 0 {
		env.Infof("caution: without a cluster to ask, meters whose definitions are not at hand are priced as sums")
		return known, nil
	}
	h, err := cmdenv.ReadLogHeader(log)
	if err != nil {
		return nil, err
	}
	err = env.Call(ctx, func(ctx context.Context, cl *creto.Client) error {
		list = nil
		for names := range slices.Chunk(invoice.Meters(book), catalog.MaxNames) {
			r, err := cretov1.NewCatalogServiceClient(cl).ListDefinitions(ctx, &cretov1.ListDefinitionsRequest{Tenant: h.Tenant[:], Names: names, FromTimeNs: h.From, ToTimeNs: h.To})
			if err != nil {
				return err
			}
			list = append(list, cmdenv.Map(r.GetDefinitions(), catalog.DefinitionFrom)...)
		}
		return nil
	})
	return list, err
}

// checkMeters holds the definitions that an invoice states against the catalogue's, if there is a cluster to ask.
func checkMeters(ctx context.Context, env *cmdenv.Env, log string, book *price.Book, inv *invoice.Invoice) (checked bool, err error) {
	if len(env.Settings.Addrs) == 0 {
		return false, nil
	}
	list, err := metersOf(ctx, env, log, book, nil)
	if err != nil {
		env.Infof("how its meters were defined is not checked: %s", cmdenv.Explain(err).Text())
		return false, nil
	}
	if d := invoice.Diff(&invoice.Invoice{Meters: inv.Meters}, &invoice.Invoice{Meters: list}); d != "" {
		return false, &cmdenv.Failure{Code: cmdenv.ExitMalformed, Err: fmt.Errorf("the catalogue defines the invoice's meters otherwise: %s", d),
			Hints: []string{"make it again with a connection to the cluster: creto invoice make"}}
	}
	return true, nil
}
