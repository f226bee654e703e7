package identity

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/ledger"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// limitsView is what callers of a tenant may ask of the node that answered. JSON names are a contract.
type limitsView struct {
	Tenant string           `json:"tenant"`
	Events limit            `json:"events_per_second"`
	Burst  limit            `json:"burst"`
	Bytes  limit            `json:"bytes_per_second"`
	Calls  limit            `json:"calls"`
	Set    *limitsSet       `json:"set"` // null: the log sets nothing
	Read   *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (l limitsView) QuietID() string { return l.Tenant }

// limitsSet is what the log sets, and which act has set it; a limit of 0 is left to each node's configuration.
type limitsSet struct {
	Events limit          `json:"events_per_second"`
	Burst  limit          `json:"burst"`
	Bytes  limit          `json:"bytes_per_second"`
	Calls  limit          `json:"calls"`
	Index  cmdenv.Count   `json:"index"`
	Time   cmdenv.Instant `json:"time"`
}

// String is what is set in a table.
func (l limitsSet) String() string {
	if l.Events == 0 && l.Burst == 0 && l.Bytes == 0 && l.Calls == 0 {
		return fmt.Sprintf("nothing since index %s of the system log", l.Index)
	}
	named := func(n limit) string {
		if n == 0 {
			return "as configured"
		}
		return n.String()
	}
	return fmt.Sprintf("events %s, burst %s, bytes %s, calls %s, by index %s of the system log", named(l.Events), named(l.Burst), named(l.Bytes), named(l.Calls), l.Index)
}

// limit is a bound, of which −1 is none.
type limit int64

func (l limit) String() string {
	if l == -1 {
		return "no bound"
	}
	return strconv.FormatInt(int64(l), 10)
}

func newTenantLimitsCmd(env *cmdenv.Env) *cobra.Command {
	show := &cobra.Command{
		Use: "show", Short: "Show what callers of the tenant may ask of the node that answers",
		Long: `Show what callers of the tenant may ask of the node that answers: what an admin has set on the log, and its configuration where the
log sets nothing.`,
		Example: "  creto tenant limits show\n  creto tenant limits show --tenant TENANT -o json",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewIdentityServiceClient(cl).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant})
				if err != nil {
					return err
				}
				l := r.GetLimits()
				v := limitsView{
					Tenant: cmdenv.IDOf(r.GetTenant()), Events: limit(l.GetEventsPerSecond()), Burst: limit(l.GetBurst()), Bytes: limit(l.GetBytesPerSecond()),
					Calls: limit(l.GetCalls()), Read: cmdenv.ReadOf(r.GetRead()),
				}
				if s := r.GetLimitsSet(); s != nil {
					v.Set = &limitsSet{
						Events: limit(s.GetEventsPerSecond()), Burst: limit(s.GetBurst()), Bytes: limit(s.GetBytesPerSecond()), Calls: limit(s.GetCalls()),
						Index: cmdenv.Count(r.GetLimitsIndex()), Time: cmdenv.InstantNs(r.GetLimitsTimeNs()),
					}
				}
				return env.PrintObject(v)
			})
		},
	}
	var l ledger.TenantLimits
	var configured bool
	set := &cobra.Command{
		Use: "set", Short: "Say what callers of the tenant may ask of the cluster",
		Long: `Say what callers of the tenant (--tenant) may ask of the cluster, all limits at once: one that is not named is left to the
configuration of each node, and with --configured all are. −1 is no bound. Signed by an admin (--as) with the role operator.

The act is on the log before it counts; from then on it holds on every node that has applied it, and after restarts.`,
		Example: "  creto tenant limits set --tenant TENANT --events 500 --burst 2000 --calls 64 --as admin/admin.key\n" +
			"  creto tenant limits set --tenant TENANT --events -1\n  creto tenant limits set --tenant TENANT --configured",
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if configured != (l == ledger.TenantLimits{}) {
				return cmdenv.UsageError(errors.New("name limits, or --configured"), "such as --events 500")
			}
			tenant, err := env.Tenant()
			if err != nil {
				return err
			}
			body, err := (&ledger.TenantLimitsBody{Tenant: tenant, Limits: l}).Encode()
			if err != nil {
				return cmdenv.UsageError(err, fmt.Sprintf("a limit is −1 or between 1 and %d, a burst no less than 1", int64(ledger.MaxTenantRate)))
			}
			return env.Do(c.Context(), cmdenv.ByAdmin, ledger.KindTenantLimits, body)
		},
	}
	f := set.Flags()
	f.Int64Var(&l.EventsPerSecond, "events", 0, "events a second, over time; −1 = no bound")
	f.Int64Var(&l.Burst, "burst", 0, "events at once after a rest (default: those of two seconds)")
	f.Int64Var(&l.BytesPerSecond, "bytes", 0, "bytes of envelopes a second; −1 = no bound")
	f.Int64Var(&l.Calls, "calls", 0, "calls under way at one time, on each node; −1 = no bound")
	f.BoolVar(&configured, "configured", false, "leave all limits to the configuration of each node")
	return cmdenv.Group("limits", "What callers of a tenant may ask of the cluster", "", set, show)
}
