package inference

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

type proofView struct {
	ID     cmdenv.Count `json:"id"`
	Status string       `json:"status"`
	File   string       `json:"file"`
}

func (v proofView) QuietID() string { return v.File }

func newProofCmd(env *cmdenv.Env) *cobra.Command {
	var o modelcall.FetchOptions
	var out string
	c := &cobra.Command{
		Use: "proof ID", Short: "Download the evidence of a model call",
		Long: `Write one file with the proofs of a call's reservation and settlement, and its whole price book. ID is
the Creto-Call-Id header of the response. creto verify checks the file offline and recomputes the cost.

The file has no prompt, no response and nothing about other calls. It includes the names of the agent,
its delegators and the gateway if you can read them. An agent can download the evidence of its own calls.

If the call is not settled within --wait, the file proves only the reservation.`,
		Example: "  creto inference proof 42\n  creto verify call-42.creto-call --trust trust.txt",
		Args:    cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseIndex("call", args[0])
			if err != nil {
				return err
			}
			if o.Wait < 0 {
				return exit.UsageError(errors.New("--wait is negative"))
			}
			if out == "" {
				out = fmt.Sprintf("call-%d%s", id, modelcall.Extension)
			}
			tenant, err := env.Tenant()
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), env.Settings.Timeout+o.Wait)
			defer cancel()
			return env.CallUnbounded(ctx, func(ctx context.Context, cl *creto.Client) error {
				return callError(id, writeProof(ctx, env, cl, tenant, id, o, out))
			})
		},
	}
	f := c.Flags()
	f.StringVar(&out, "out", "", "output file, which must not exist, or - for stdout (default: call-ID"+modelcall.Extension+")")
	f.DurationVar(&o.Wait, "wait", 5*time.Second, "how long to wait for the call's settlement")
	f.BoolVar(&o.Witnessed, "witnessed", false, "use checkpoints cosigned by the witnesses")
	f.BoolVar(&o.Names, "names", true, "include names, which are personal data and are not verified")
	return c
}

func writeProof(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, id uint64, o modelcall.FetchOptions, out string) error {
	evidence, status, err := modelcall.Fetch(ctx, cl, tenant, id, o)
	if err != nil {
		return err
	}
	file, err := evidence.Encode()
	if err != nil {
		return err
	}
	if status == modelcall.Open || status == modelcall.Unresolved {
		env.Infof("warning: call %d is %s, so the evidence has no cost; download it again after the call is settled or resolved", id, status)
	}
	if out == "-" {
		return env.Output(out, file, false)
	}
	if err := durable.CreateFile(out, file); err != nil {
		return exit.LocalError(fmt.Errorf("write evidence: %w", err), "choose another file with --out")
	}
	return env.PrintObject(proofView{ID: cmdenv.Count(id), Status: string(status), File: out})
}
