package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/nodeupdate"
)

type drainView struct {
	Node   string `json:"node_id"`
	Leader string `json:"leader_id"`
}

func (d drainView) QuietID() string { return d.Node }

func newClusterDrainCmd(env *cmdenv.Env) *cobra.Command {
	var wait, delay time.Duration
	c := &cobra.Command{
		Use: "drain", Short: "Drain a node before stopping it", Args: cmdenv.NoArgs,
		Long: `Drain the node at --addr. It transfers leadership and stops accepting calls, so clients move to
other nodes. The command returns when calls in progress have finished. A restart ends the drain.

Without --wait, the node's inference gateway keeps serving. With it, the node first fails its
readiness checks for --delay, then refuses new HTTP connections, and waits for running model and MCP
calls. The exit code is 6 if some are still running.

For a rolling restart, drain and restart one node at a time, and wait until creto cluster status
shows it as healthy.`,
		Example: "  creto cluster drain --addr 10.0.0.2:7401\n  creto cluster drain --addr 10.0.0.2:7401 --wait 10m",
		RunE: func(c *cobra.Command, _ []string) error {
			if len(env.Settings.Addrs) != 1 {
				return exit.UsageError(fmt.Errorf("%d addresses", len(env.Settings.Addrs)), "pass exactly one node with --addr HOST:PORT")
			}
			req := new(cretov1.DrainRequest)
			if wait != 0 {
				req.WaitNs, req.DelayNs = int64(wait), int64(delay)
				env.Settings.Timeout += max(0, wait+delay)
			}
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				cc := cretov1.NewClusterServiceClient(cl)
				st, err := cc.Status(ctx, &cretov1.StatusRequest{})
				if err != nil {
					return err
				}
				r, err := cc.Drain(ctx, req)
				if err != nil {
					return err
				}
				if n := r.GetRunningCalls(); n > 0 {
					return &exit.Failure{
						Code: exit.Unavailable, Err: fmt.Errorf("calls still running after %v: %d", wait, n),
						Hints: []string{"run the command again, or restart the node, which ends them"},
					}
				}
				return env.PrintObject(drainView{st.GetNodeId(), r.GetLeaderId()})
			})
		},
	}
	drainFlags(c, &wait, &delay, 0)
	return c
}

func drainFlags(c *cobra.Command, wait, delay *time.Duration, defaultWait time.Duration) {
	c.Flags().DurationVar(wait, "wait", defaultWait, "how long running model and MCP calls can take to finish")
	c.Flags().DurationVar(delay, "delay", nodeupdate.DefaultDelay, "how long load balancers get to see that the node is not ready")
}
