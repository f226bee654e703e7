package approval

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	evidence "github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

type evidenceView struct {
	Request cmdenv.Count `json:"request_id"`
	File    string       `json:"file"`
	Bytes   cmdenv.Count `json:"bytes"`
}

func (v evidenceView) QuietID() string { return v.File }

func newApprovalEvidenceCmd(env *cmdenv.Env) *cobra.Command {
	var o evidence.FetchOptions
	var out string
	c := &cobra.Command{
		Use: "evidence REQUEST", Short: "Download the evidence of an approved or allowed action",
		Long: `Write one file that proves who decided a request, what they saw, why they were eligible and whether
the action ran. creto verify checks it offline. The file shows the request as it is now, so download
it again after the request has ended. For an action that needed no approval, it proves which
policies allowed it. For one that policy left to the agent's owner, it shows whether the owner
confirmed it or the client only reported a prompt. If the inference gateway recorded the model call
that proposed the action, the file includes that call.

The file contains the action's arguments, names, reasons, comments and the whole policy, but not the
agent's checkpoint or contact details. After an erasure, a new file proves the erasure instead of the
erased data. A login gets the files of its own agent. Other files require the role auditor,
investigator, reader, developer or tenant-admin.`,
		Example: "  creto approval evidence 120\n  creto verify approval-120.creto-approval --trust trust.txt",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveRequest(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			var file []byte
			err = env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
				file, err = evidence.FetchAsPerson(ctx, cl, nhi.ID(tenant), id, o)
				return err
			})
			switch {
			case err != nil:
				return err
			case out == "-":
				return env.Output(out, file, false)
			case out == "":
				out = fmt.Sprintf("approval-%d%s", id, evidence.Extension)
			}
			if err := durable.CreateFile(out, file); err != nil {
				return exit.LocalError(fmt.Errorf("write evidence: %w", err), "choose another file with --out")
			}
			return env.PrintObject(evidenceView{Request: cmdenv.Count(id), File: out, Bytes: cmdenv.Count(len(file))})
		},
	}
	c.Flags().StringVar(&out, "out", "", "output file, which must not exist, or - for stdout (default: approval-ID"+evidence.Extension+")")
	c.Flags().BoolVar(&o.Witnessed, "witnessed", false, "use checkpoints cosigned by the witnesses")
	return c
}
