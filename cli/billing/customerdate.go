package billing

import (
	"context"
	"time"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

func customerZone(ctx context.Context, env *cmdenv.Env, customer nhi.ID) (loc *time.Location, err error) {
	err = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
		loc, err = invoicing.CustomerZone(ctx, cl, nhi.ID(tenant), customer)
		return err
	})
	return loc, err
}

// setCustomerDates replaces each flag value that is a date or a month by its start in the customer's zone.
func setCustomerDates(ctx context.Context, env *cmdenv.Env, customer nhi.ID, values ...*string) (err error) {
	var loc *time.Location
	for _, text := range values {
		for _, layout := range []string{time.DateOnly, "2006-01"} {
			day, bad := time.Parse(layout, *text)
			if bad != nil {
				continue
			}
			if loc == nil {
				if loc, err = customerZone(ctx, env, customer); err != nil {
					return err
				}
			}
			*text = time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, loc).UTC().Format(time.RFC3339)
		}
	}
	return nil
}
