package server

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type clockView struct {
	Time   cmdenv.Instant `json:"time"`
	Frozen bool           `json:"frozen"`
}

func (c clockView) QuietID() string { return c.Time.String() }

func newDevClockCmd(env *cmdenv.Env) *cobra.Command {
	var singleNode bool
	show := &cobra.Command{
		Use: "show", Short: "Show the clock", Args: cmdenv.NoArgs, Example: "  creto dev clock show",
		RunE: func(c *cobra.Command, _ []string) error {
			return setClock(c.Context(), env, &cretov1.SetClockRequest{})
		},
	}
	freeze := &cobra.Command{
		Use: "freeze", Short: "Stop the clock", Args: cmdenv.NoArgs, Example: "  creto dev clock freeze",
		RunE: func(c *cobra.Command, _ []string) error {
			return setClock(c.Context(), env, &cretov1.SetClockRequest{Freeze: true, AllNodes: !singleNode})
		},
	}
	thaw := &cobra.Command{
		Use: "thaw", Short: "Resume a frozen clock", Args: cmdenv.NoArgs, Example: "  creto dev clock thaw",
		RunE: func(c *cobra.Command, _ []string) error {
			return setClock(c.Context(), env, &cretov1.SetClockRequest{Thaw: true, AllNodes: !singleNode})
		},
	}
	advance := &cobra.Command{
		Use: "advance DURATION", Short: "Move the clock forward", Args: cmdenv.ExactArgs("DURATION"),
		Example: "  creto dev clock advance 25h",
		RunE: func(c *cobra.Command, args []string) error {
			d, err := time.ParseDuration(args[0])
			if err != nil || d <= 0 {
				return cmdenv.UsageError(fmt.Errorf("%q is not a positive duration", args[0]), "use a value such as 90s, 15m or 25h")
			}
			return setClock(c.Context(), env, &cretov1.SetClockRequest{AdvanceNs: int64(d), AllNodes: !singleNode})
		},
	}
	for _, c := range []*cobra.Command{freeze, thaw, advance} {
		c.Flags().BoolVar(&singleNode, "single-node", false, "change only the server process at --addr, to simulate clock skew")
	}
	return cmdenv.Group("clock", "Control the clock of a test ledger",
		`Control the clock of a test ledger, to expire leases, deadlines and periods without waiting.
Requires an admin certificate and a ledger from "creto dev" or "creto init --test".

A change applies to every node, and is refused if one is unreachable. A restarted node uses the
system time until the next change.`,
		show, freeze, thaw, advance)
}

func setClock(ctx context.Context, env *cmdenv.Env, req *cretov1.SetClockRequest) error {
	return env.Call(ctx, func(ctx context.Context, c *creto.Client) error {
		r, err := cretov1.NewClusterServiceClient(c).SetClock(ctx, req)
		if err != nil {
			return err
		}
		return env.PrintObject(clockView{cmdenv.InstantNs(r.GetTimeNs()), r.GetFrozen()})
	})
}
