package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

// limitsView is what callers of a tenant may ask of the node that answered. JSON names are a contract.
type limitsView struct {
	Tenant string           `json:"tenant"`
	Events limit            `json:"events_per_second"`
	Burst  limit            `json:"burst"`
	Bytes  limit            `json:"bytes_per_second"`
	Calls  limit            `json:"calls"`
	Agent  limit            `json:"agent_bytes_per_day"`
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
	Agent  limit          `json:"agent_bytes_per_day"`
	Index  cmdenv.Count   `json:"index"`
	Time   cmdenv.Instant `json:"time"`
}

// String is what is set in a table.
func (l limitsSet) String() string {
	if l.Events == 0 && l.Burst == 0 && l.Bytes == 0 && l.Calls == 0 && l.Agent == 0 {
		return fmt.Sprintf("reset at index %s of the system log", l.Index)
	}
	named := func(n limit) string {
		if n == 0 {
			return "as configured"
		}
		return n.String()
	}
	return fmt.Sprintf("events %s, burst %s, bytes %s, calls %s, agent bytes %s, set at index %s of the system log",
		named(l.Events), named(l.Burst), named(l.Bytes), named(l.Calls), named(l.Agent), l.Index)
}

// limit is a bound, of which −1 is none.
type limit int64

func (l limit) String() string {
	if l == -1 {
		return "unlimited"
	}
	return strconv.FormatInt(int64(l), 10)
}

// byteLimit is a limit that can also be written as a size, such as 64MiB.
type byteLimit struct{ *limit }

// Set parses a flag value.
func (l byteLimit) Set(text string) error {
	if n, ok := sandboxspec.ParseSize(text); ok {
		text = strconv.FormatUint(n, 10)
	}
	if l.limit.Set(text) != nil {
		return errors.New(`use a whole number of bytes, a size such as 512MiB or 2GB, or "unlimited"`)
	}
	return nil
}

// Type names the flag's value in the help.
func (byteLimit) Type() string { return "size" }

// Set parses a flag value.
func (l *limit) Set(text string) error {
	if text == "unlimited" {
		text = "-1"
	}
	n, err := strconv.ParseInt(text, 0, 64)
	if err != nil {
		return errors.New(`use a whole number or "unlimited"`)
	}
	*l = limit(n)
	return nil
}

// Type names the flag's type in help.
func (*limit) Type() string { return "int64" }

func newTenantLimitsCmd(env *cmdenv.Env) *cobra.Command {
	show := &cobra.Command{
		Use: "show", Short: "Show a tenant's request limits",
		Long: `Show a tenant's effective request limits on the node that answers. Limits set by an admin override
the node's configuration.`,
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
					Calls: limit(l.GetCalls()), Agent: cmp.Or(limit(l.GetAgentBytesPerDay()), -1), Read: cmdenv.ReadOf(r.GetRead()),
				}
				if s := r.GetLimitsSet(); s != nil {
					v.Set = &limitsSet{
						Events: limit(s.GetEventsPerSecond()), Burst: limit(s.GetBurst()), Bytes: limit(s.GetBytesPerSecond()), Calls: limit(s.GetCalls()),
						Agent: limit(s.GetAgentBytesPerDay()), Index: cmdenv.Count(r.GetLimitsIndex()), Time: cmdenv.InstantNs(r.GetLimitsTimeNs()),
					}
				}
				return env.PrintObject(v)
			})
		},
	}
	var l ledger.TenantLimits
	var configured bool
	var edit cmdenv.Edit
	set := &cobra.Command{
		Use: "set", Short: "Set a tenant's request limits",
		Long: `Set a tenant's request limits on every node. Sign as an admin with the operator role (--as).

Omitted limits stay as they are. --remove returns one to each node's configuration, and --configured
returns all. "unlimited" or -1 lifts a limit.`,
		Example: "  creto tenant limits set --tenant TENANT --events 500 --burst 2000 --calls 64 --as admin/admin.key\n" +
			"  creto tenant limits set --tenant TENANT --events unlimited\n  creto tenant limits set --tenant TENANT --configured",
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if configured != (l == ledger.TenantLimits{} && !c.Flags().Changed("remove")) {
				return exit.UsageError(errors.New("give either one or more limits or --configured"), "for example, --events 500")
			}
			tenant, err := env.Tenant()
			if err != nil {
				return err
			}
			return signing.DoBody(c.Context(), env, signing.ByAdmin, ledger.KindTenantLimits, func(w *signing.Actor) (interface{ Encode() ([]byte, error) }, error) {
				if !configured {
					r, err := cretov1.NewIdentityServiceClient(w.Client).GetTenant(c.Context(), &cretov1.GetTenantRequest{Tenant: tenant[:]})
					if err != nil {
						return nil, fmt.Errorf("read the current limits: %w", err)
					}
					old := r.GetLimitsSet()
					cmdenv.Keep(&edit, "events", &l.EventsPerSecond, old.GetEventsPerSecond())
					cmdenv.Keep(&edit, "burst", &l.Burst, old.GetBurst())
					cmdenv.Keep(&edit, "bytes", &l.BytesPerSecond, old.GetBytesPerSecond())
					cmdenv.Keep(&edit, "calls", &l.Calls, old.GetCalls())
					cmdenv.Keep(&edit, "agent-bytes", &l.AgentBytesPerDay, old.GetAgentBytesPerDay())
				}
				b := &ledger.TenantLimitsBody{Tenant: tenant, Limits: l}
				if _, err := b.Encode(); err != nil {
					return nil, exit.UsageError(errors.New("invalid tenant or limit"),
						fmt.Sprintf("limits must be between 1 and %d or, except for --burst, unlimited; the system log has no limits", int64(ledger.MaxTenantRate)))
				}
				return b, nil
			})
		},
	}
	f := set.Flags()
	f.Var((*limit)(&l.EventsPerSecond), "events", "sustained events per second, or unlimited")
	f.Int64Var(&l.Burst, "burst", 0, "maximum burst of events (default: twice --events)")
	f.Var((*limit)(&l.BytesPerSecond), "bytes", "submitted bytes per second, or unlimited")
	f.Var((*limit)(&l.Calls), "calls", "concurrent calls per node, or unlimited")
	f.Var(byteLimit{(*limit)(&l.AgentBytesPerDay)}, "agent-bytes", "bytes that each agent can store per UTC day, such as 1GiB, or unlimited (default: 128MiB)")
	edit.AddFlag(set, "events", "burst", "bytes", "calls", "agent-bytes")
	f.BoolVar(&configured, "configured", false, "reset all limits to each node's configuration")
	return cmdenv.Group("limits", "Manage a tenant's request limits", "", set, show)
}
