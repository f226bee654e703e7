package meter

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type reservationView struct {
	ID      cmdenv.Count   `json:"id"`
	Holder  string         `json:"holder" table:"identity"`
	Account string         `json:"account" table:"account"`
	Meter   string         `json:"meter"`
	Held    cmdenv.Count   `json:"held" table:"quantity"`
	Granted cmdenv.Instant `json:"granted_at"`
	Expires cmdenv.Instant `json:"expires"`
}

func (r reservationView) QuietID() string { return r.ID.String() }

func reservationOf(r *cretov1.HeldReservation) reservationView {
	return reservationView{
		ID: cmdenv.Count(r.GetId()), Holder: cmdenv.IDOf(r.GetHolder()), Account: cmdenv.IDOf(r.GetAccount()), Meter: r.GetMeter(),
		Held: cmdenv.Count(r.GetHeld()), Granted: cmdenv.InstantNs(r.GetGrantedAtNs()), Expires: cmdenv.InstantNs(r.GetExpiresNs()),
	}
}

type releasedView struct {
	ID       cmdenv.Count `json:"id"`
	Meter    string       `json:"meter"`
	Released cmdenv.Count `json:"released" table:"quantity"`
}

func (r releasedView) QuietID() string { return r.ID.String() }

func newQuotaReservationsCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "reservations", SuggestFor: []string{"leases"}, Short: "List the reservations and leases that hold units",
		Long: `List the tenant's reservations and leases that hold part of a quota or budget. An expired one
still holds its units until its holder settles or an admin runs creto quota release.

Model calls also hold budgets. List those with creto inference calls.`,
		Example: "  creto quota reservations",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				return cmdenv.PrintPages(env, 0, func(size uint32, cursor string) ([]reservationView, string, error) {
					r, err := cretov1.NewMeterServiceClient(cl).ListReservations(ctx, &cretov1.ListReservationsRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					return cmdenv.Map(r.GetReservations(), reservationOf), r.GetNextCursor(), err
				})
			})
		},
	}
}

func newQuotaReleaseCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "release ID...", Short: "Free the units that reservations or leases hold",
		Long: `Free the units of reservations or leases whose holder has crashed or will not settle. Nothing is
charged. If the holder settles later, its usage counts once, even above the limit.

Log in as a tenant admin, or sign as the tenant authority or a tenant admin (--as).`,
		Example: "  creto quota release 1446 1502",
		Args:    cmdenv.MinOneArg("ID"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			ids := make([]uint64, len(args))
			for i, arg := range args {
				if ids[i], err = parseLease(arg); err != nil {
					return err
				}
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				released, err := release(ctx, w, ids)
				if err != nil {
					return err
				}
				return cmdenv.PrintList(env, released)
			})
		},
	}
}

// release releases leases with one confirmation. It reads them all first, so that a wrong ID releases none.
func release(ctx context.Context, w *signing.Actor, ids []uint64) ([]releasedView, error) {
	tenant, views := w.Tenant(), make([]releasedView, len(ids))
	for i, id := range ids {
		l, err := cretov1.NewMeterServiceClient(w.Client).GetLease(ctx, &cretov1.GetLeaseRequest{Tenant: tenant[:], LeaseId: id})
		if err != nil {
			return nil, fmt.Errorf("read reservation %d: %w", id, err)
		}
		views[i] = releasedView{ID: cmdenv.Count(id), Meter: l.GetMeter()}
	}
	results := make([]*creto.Result, len(ids))
	err := w.Together(func() error {
		for i, id := range ids {
			body, err := kind.ReleaseBody{Lease: id}.Encode()
			if err != nil {
				return err
			}
			if results[i], err = w.Do(ctx, kind.Release, body); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for i, r := range results {
		closed, err := kind.DecodeClosed(r.Detail)
		if err != nil {
			return nil, fmt.Errorf("read the result of releasing reservation %d: %w", ids[i], err)
		}
		views[i].Released = cmdenv.Count(closed.Returned)
	}
	return views, nil
}
