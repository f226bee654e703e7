package sandbox

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/evidence"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newSandboxShowCmd(env *cmdenv.Env) *cobra.Command {
	var output bool
	c := &cobra.Command{
		Use: "show CLAIM", Short: "Show a sandbox or a batch run",
		Long: `Show a sandbox or a batch run. The command verifies the sandbox's receipt, or the run's report, with
the node's registered key and checks it against the agent's signed request.`,
		Example: "  creto sandbox show 120 --addenda\n  creto sandbox show 120 -o json | jq -r .statement > statement.json",
		Args:    cmdenv.ExactArgs("CLAIM"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseIndex("claim", args[0])
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewSandboxServiceClient(cl).GetSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: tenant, Claim: id})
				// The owner of a workload and the starter of a CI job can read only the run.
				var run *cretov1.GetRunResponse
				if status.Code(err) == codes.PermissionDenied || r.GetSandbox().GetSession().GetRun() != nil {
					run, _ = cretov1.NewRunServiceClient(cl).GetRun(ctx, &cretov1.GetRunRequest{Tenant: tenant, Claim: id}) // nil if the caller may not read it
				}
				if err != nil && run != nil {
					env.Infof("receipt not verified: %v", evidence.ErrUnreadable)
					return printSandbox(env, viewOfRun(env, run.GetRun().GetSandbox(), run.GetRun()))
				}
				if err != nil {
					return err
				}
				v := viewOfRun(env, r.GetSandbox(), run.GetRun())
				v.Read = cmdenv.ReadOf(r.GetRead())
				if output {
					addOutput(ctx, env, cl, tenant, &v)
				}
				switch err := printSandbox(env, v); {
				case err == nil && r.GetSandbox().GetSession().GetReceiptIndex() != 0:
					return checkReceipt(ctx, env, cl, tenant, r.GetSandbox())
				case err != nil || len(r.GetSandbox().GetStatement()) == 0:
					return err
				}
				_, key, err := evidence.CheckRun(ctx, cl, tenant, r.GetSandbox())
				if err != nil {
					return err
				}
				env.Infof("attestation verified: it is signed with key %s… and matches the claim's agent, delegation, template and command", key.String()[:16])
				return nil
			})
		},
	}
	c.Flags().BoolVar(&output, "addenda", false, "also show the output of a batch run")
	return c
}

func checkReceipt(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, s *cretov1.Sandbox) error {
	switch support, key, err := evidence.CheckReceipt(ctx, cl, tenant, s); {
	case errors.Is(err, evidence.ErrUnreadable):
		env.Infof("receipt not verified: %v", evidence.ErrUnreadable)
	case err != nil:
		return err
	default:
		env.Infof("receipt verified: it is signed with key %s… and matches the template and the agent's request; evidence: %s", key.String()[:16], support)
	}
	return nil
}

func newSandboxListCmd(env *cmdenv.Env) *cobra.Command {
	var state string
	var limit uint32
	c := &cobra.Command{
		Use: "list", Short: "List sandboxes and batch runs, newest first", Args: cmdenv.NoArgs,
		Example: "  creto sandbox list --state finished",
		RunE: func(c *cobra.Command, _ []string) error {
			env.Settings.SayOwnOnly(env.Err, "your own agent's sandboxes")
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewSandboxServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]sandboxView, string, error) {
					r, err := rpc.ListSandboxes(ctx, &cretov1.ListSandboxesRequest{Tenant: tenant, State: state, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					return cmdenv.Map(r.GetSandboxes(), sandboxOf), r.GetNextCursor(), nil
				})
			})
		},
	}
	c.Flags().StringVar(&state, "state", "", "only this state: claimed, running, finished, killed, failed, expired")
	cmdenv.OneOf(c, "state", "claimed", "running", "finished", "killed", "failed", "expired")
	c.Flags().Uint32Var(&limit, "limit", 100, "maximum number of results; 0 lists all")
	return c
}
