package server

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence"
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
		Use: "advance DURATION|DATE|next-month", Short: "Move the clock forward", Args: cmdenv.ExactArgs("DURATION|DATE|next-month"),
		Long: `Move the clock forward by a duration, or to a date in UTC. next-month is the second day of the next
month, when the current one has ended in every time zone.`,
		Example: "  creto dev clock advance 25h\n  creto dev clock advance next-month",
		RunE: func(c *cobra.Command, args []string) error {
			d, err := clockStep(c.Context(), env, args[0])
			if err != nil {
				return err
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
system time until the next change. Flags such as --from 1h always count back from this machine's
clock, so pass dates instead.`,
		show, freeze, thaw, advance)
}

// clockStep returns how far an argument of "advance" moves the clock.
func clockStep(ctx context.Context, env *cmdenv.Env, arg string) (step time.Duration, err error) {
	target, err := time.Parse(time.DateOnly, arg)
	if err != nil && arg != "next-month" {
		if step, err = cmdenv.ParseDuration(arg); err != nil || step <= 0 {
			return 0, exit.UsageError(fmt.Errorf("%q is not a positive duration, a date or next-month", arg), "use a value such as 90s, 25h, 2d or 2031-02-01")
		}
		return step, nil
	}
	err = env.Call(ctx, func(ctx context.Context, c *creto.Client) error {
		now, err := evidence.LedgerTime(ctx, c)
		if now = now.UTC(); target.IsZero() {
			target = time.Date(now.Year(), now.Month()+1, 2, 0, 0, 0, 0, time.UTC)
		}
		if err != nil {
			return err
		}
		if !target.After(now) {
			return exit.UsageError(fmt.Errorf("%s is in the past: the ledger's time is %s", arg, now.Format(time.RFC3339)))
		}
		// After a restart, the clock can be behind the ledger's time.
		clock, err := cretov1.NewClusterServiceClient(c).SetClock(ctx, &cretov1.SetClockRequest{})
		step = max(target.Sub(time.Unix(0, clock.GetTimeNs())), 1)
		return err
	})
	return step, err
}

func setClock(ctx context.Context, env *cmdenv.Env, req *cretov1.SetClockRequest) error {
	return env.Call(ctx, func(ctx context.Context, c *creto.Client) error {
		r, err := cretov1.NewClusterServiceClient(c).SetClock(ctx, req)
		if err != nil {
			return err
		}
		if req.GetAdvanceNs() > 0 && req.GetAllNodes() {
			clock := time.Unix(0, r.GetTimeNs())
			if now := awaitLedgerTime(ctx, c, clock); now.Sub(clock) > time.Minute {
				env.Infof("warning: the clock is still behind the ledger's time, %s; advance it to a later date", now.UTC().Format(time.RFC3339))
			}
		}
		return env.PrintObject(clockView{cmdenv.InstantNs(r.GetTimeNs()), r.GetFrozen()})
	})
}

// awaitLedgerTime waits until the ledger's time has followed the clock, which takes a new time
// certificate. It gives up after a while, because a cluster without a quorum certifies no time.
// It returns the ledger's time, or the zero time if it gave up.
func awaitLedgerTime(ctx context.Context, c *creto.Client, clock time.Time) time.Time {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		now, err := evidence.LedgerTime(ctx, c)
		if err != nil {
			return time.Time{}
		}
		if !now.Before(clock) {
			return now
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}
