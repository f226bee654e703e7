package sandbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	runevidence "github.com/creto-systems/creto/evidence/run"
	evidence "github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type evidenceView struct {
	ID    cmdenv.Count `json:"id"`
	File  string       `json:"file"`
	Bytes cmdenv.Count `json:"bytes"`
}

func (v evidenceView) QuietID() string { return v.File }

func newSandboxEvidenceCmd(env *cmdenv.Env) *cobra.Command {
	var o evidence.FetchOptions
	var out string
	var isRun bool
	c := &cobra.Command{
		Use: "evidence ID", Short: "Download the evidence of a sandbox or a run",
		Long: `Write one file that proves a sandbox's template, agent, delegation chain, receipt, usage, egress
decisions, cost and end. creto verify checks it offline. The file shows the sandbox as it is now, so
download it again after the sandbox has ended.

With --run, the file also has the commands, model calls, tool calls and pushes of a run that
creto run --sandbox started, and the ledger's count of them. The run must have ended. A login or an
auditor also gets the approvers' votes.

It requires the token of the sandbox's agent, or the role auditor. For a sandbox that ran for hours,
raise --timeout.`,
		Example: "  creto sandbox evidence 120\n  creto verify sandbox-120.creto-sandbox --trust trust.txt\n  creto sandbox evidence --run 120",
		Args:    cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := parseID(args[0])
			if err != nil {
				return err
			}
			var file []byte
			err = env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				if isRun {
					file, err = runevidence.Download(ctx, cl, nhi.ID(tenant), id, runevidence.FetchOptions{Witnessed: o.Witnessed, NoWait: true})
					return err
				}
				e, err := evidence.Fetch(ctx, cl, nhi.ID(tenant), id, o)
				if err != nil {
					return err
				}
				// The file is complete without this hint, so an error does not matter.
				r, _ := cretov1.NewSandboxServiceClient(cl).GetSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: tenant, Claim: id})
				if r.GetSandbox().GetSession().GetRun() != nil {
					env.Infof("creto: sandbox %d is a run; pass --run to include its commands, model calls, tool calls and pushes", id)
				}
				file, err = e.Encode()
				return err
			})
			switch {
			case errors.Is(err, evidence.ErrBatchRun):
				return exit.UsageError(err, fmt.Sprintf("pass the report_index from `creto sandbox show %d` to `creto ledger proof`", id))
			case errors.Is(err, runevidence.ErrNotRun):
				return exit.UsageError(err, "omit --run")
			case errors.Is(err, runevidence.ErrRunning):
				return exit.UsageError(err, fmt.Sprintf("wait, or end it with `creto sandbox kill %d`", id))
			case errors.Is(err, evidence.ErrNotBound), errors.Is(err, runevidence.ErrIncomplete):
				return &exit.Failure{Code: exit.NotFound, Err: err}
			case err != nil:
				return err
			case out == "-":
				return env.Output(out, file, false)
			case out == "" && isRun:
				out = fmt.Sprintf("run-%d%s", id, runevidence.Extension)
			case out == "":
				out = fmt.Sprintf("sandbox-%d%s", id, evidence.Extension)
			}
			if err := durable.CreateFile(out, file); err != nil {
				return exit.LocalError(fmt.Errorf("write evidence: %w", err), "choose another file with --out")
			}
			return env.PrintObject(evidenceView{ID: cmdenv.Count(id), File: out, Bytes: cmdenv.Count(len(file))})
		},
	}
	c.Flags().StringVar(&out, "out", "", "output file, which must not exist, or - for stdout (default: sandbox-ID"+evidence.Extension+" or run-ID"+runevidence.Extension+")")
	c.Flags().BoolVar(&isRun, "run", false, "download the evidence of a run")
	c.Flags().BoolVar(&o.Witnessed, "witnessed", false, "use checkpoints cosigned by the witnesses")
	return c
}
