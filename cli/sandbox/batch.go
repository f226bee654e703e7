package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// batchClaim returns the body of the event that requests a batch run.
func (o *runOptions) batchClaim(args []string) ([]byte, error) {
	class, err := kind.ParseClass(o.class)
	if err != nil {
		return nil, exit.UsageError(fmt.Errorf("--class: %w", err))
	}
	memory, err := parseSize(o.limits.Memory)
	if err != nil {
		return nil, err
	}
	ttl := cmp.Or(o.ttl, o.wall+time.Minute)
	if longest := time.Duration(kind.MaxTTL); ttl < o.wall || ttl > longest {
		return nil, exit.UsageError(fmt.Errorf("--ttl %s must be between --wall (%s) and %s", ttl, o.wall, longest))
	}
	body, err := (&kind.ClaimBody{
		Template: o.sandbox.Template, Command: args, Class: class, Limits: kind.Limits{Wall: int64(o.wall), Memory: memory}, TTL: int64(ttl),
	}).Encode()
	if err != nil {
		return nil, exit.UsageError(err)
	}
	return body, nil
}

// runBatch submits a claim and, unless detach is set, waits for the node's report.
func runBatch(ctx context.Context, env *cmdenv.Env, body []byte, detach bool) error {
	k, signer, err := signing.Signer(ctx, env, signing.ByActor)
	if err != nil {
		return err
	}
	return env.CallUnbounded(ctx, func(ctx context.Context, cl *creto.Client) error {
		claim, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
		defer cancel()
		w, err := signing.ActAs(claim, env, cl, k, signer)
		if err != nil {
			return err
		}
		r, err := w.Do(claim, kind.Claim, body)
		if err != nil {
			return signing.ExplainAuthority(claim, env, w, err)
		}
		if detach {
			return env.PrintObject(signing.SubmittedOf(r))
		}
		tenant := w.Tenant()
		return awaitSandbox(ctx, env, cl, tenant[:], r.Index)
	})
}

func awaitSandbox(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, claim uint64) error {
	rpc := cretov1.NewSandboxServiceClient(cl)
	for {
		r, err := rpc.AwaitSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: tenant, Claim: claim, TimeoutMs: 50_000})
		if err != nil {
			return err
		}
		v := sandboxOf(r.GetSandbox())
		v.Read = cmdenv.ReadOf(r.GetRead())
		switch v.State {
		case "finished":
			addOutput(ctx, env, cl, tenant, &v)
			return env.PrintObject(v)
		case "claimed", "running", "waiting", "":
			continue
		}
		addOutput(ctx, env, cl, tenant, &v)
		return errors.Join(env.PrintObject(v), runError(v))
	}
}

// addOutput adds what the command wrote, which lies beside the leaf of the report. Not everybody may read it, and it may be erased:
// the run is shown all the same.
func addOutput(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, v *sandboxView) {
	if v.ReportIndex == 0 || env.Settings.Quiet {
		return
	}
	r, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: uint64(v.ReportIndex), WithAddenda: true})
	if err != nil {
		env.Infof("cannot read the command's output from event %d: %s", v.ReportIndex, cmdenv.Explain(err).Text())
		env.Infof("  hint: an identity with read access can run `creto event get %d --addenda`", v.ReportIndex)
		return
	}
	for _, ad := range r.GetEvent().GetAddenda() {
		v.Text += cmdenv.Printable(ad.GetData())
	}
	v.Text = strings.TrimSuffix(v.Text, "\n")
	if s := r.GetEvent().GetAddendaState(); v.Text == "" && strings.HasPrefix(s, "erased") {
		env.Infof("the command's output was %s", s)
	}
}

// runError is the end of a run that did not come to its own.
func runError(v sandboxView) error {
	f := &exit.Failure{Code: exit.Refused}
	switch v.State {
	case "failed":
		f.Err = fmt.Errorf("sandbox run %d failed", v.Claim)
	case "expired":
		f.Err = fmt.Errorf("sandbox run %d expired without a report", v.Claim)
		f.Hints = []string{"check that a sandbox node offers this template and has free capacity, or increase --ttl"}
	default:
		f.Err = fmt.Errorf("sandbox run %d was %s", v.Claim, v.State)
	}
	if v.Reason != "" {
		f.Err = fmt.Errorf("%w: %s", f.Err, v.Reason)
	}
	return f
}
