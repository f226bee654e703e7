package approval

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	creto "github.com/creto-systems/creto/sdk/go"
)

type policyPublished struct {
	Epoch  cmdenv.Count `json:"epoch"`
	Digest string       `json:"digest"`
	Index  cmdenv.Count `json:"index"`
}

func (p policyPublished) QuietID() string { return p.Epoch.String() }

func newPolicyPublishCmd(env *cmdenv.Env) *cobra.Command {
	var files policyFiles
	p := &publication{env: env}
	c := &cobra.Command{
		Use: "publish", Short: "Replace the tenant's policy",
		Long: "Replace the tenant's whole policy. The new policy applies from the next event.\n" +
			"The rules that setup or the console generated stay, unless you pass --prune. The command names\n" +
			"each rule and chain that it keeps or removes.\n" +
			"It is refused if somebody else publishes at the same time, and names the open requests that it voids.\n" +
			"Without files, this restores the default policy; it refuses to if ./policy contains policy files.\n\n" + policyHelp +
			"\n\nSign as the tenant authority (--as), or as a human whom the current policy allows to publish.\n" +
			"In a strict tenant, that human also needs the tenant-admin role, or a permit that names\npolicy.publish.",
		Example: `  creto policy publish --dir policy
  creto policy publish --hard hard.cedar --soft soft.cedar --chains chains.yaml
  # soft.cedar: payments above 500 euros wait for the chain "payments"
  @id("payments-over-500") @oversight("payments")
  forbid (principal is Agent, action == Action::"pay", resource) when { context.amount > 50000 };`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if files == (policyFiles{}) && policy.HasFiles(defaultPolicyDir) {
				return exit.UsageError(errors.New("no policy files were named, but ./policy contains some"),
					"to publish them, pass --dir policy", "to restore the default policy, which requires no approvals, run this in another directory")
			}
			p.resolve = func(text string) (nhi.ID, error) { return env.ResolveIdentity(c.Context(), text) }
			if p.source, err = files.source(env); err != nil {
				return err
			}
			if p.body, err = checkSource(env, p.source, p.resolve); err != nil {
				return err
			}
			if _, err := p.body.Encode(); err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, p.publish)
		},
	}
	files.add(c)
	c.Flags().BoolVar(&p.prune, "prune", false, "also remove the rules that setup or the console generated")
	return c
}

// publication is one run of "policy publish".
type publication struct {
	env     *cmdenv.Env
	prune   bool
	resolve policy.Resolver
	source  *policy.Source // the files
	body    *kind.PublishBody
	options []creto.EventOption
	notes   []string // printed after it has succeeded
}

// compare adds the published rules that stay to the body, and notes what becomes of the others.
func (p *publication) compare(ctx context.Context, cluster policy.Cluster) error {
	published, epoch, err := cluster.Published(ctx)
	if code := status.Code(err); code == codes.PermissionDenied || code == codes.Unauthenticated { // a publisher needs no right to read
		p.notes = append(p.notes, "warning: you cannot read the previous policy, so it was replaced whole, including any rules that setup or the console generated")
		return nil
	}
	if err != nil {
		return err
	}
	p.options = append(p.options, creto.WithSaltedAddendum(kind.Replaces(epoch)))
	replacement, err := team.Replace(ctx, cluster, published, p.source, p.prune)
	if err != nil {
		return err
	}
	if losses := replacement.Losses(); losses != "" && epoch != 0 {
		p.notes = append(p.notes, "the new policy "+losses)
	}
	if note := replacement.KeptNote(); note != "" {
		p.notes = append(p.notes, note)
		p.body, err = replacement.Body(p.resolve)
	}
	return err
}

func (p *publication) publish(ctx context.Context, w *signing.Actor) error {
	cluster := policy.Cluster{Conn: w.Client, Tenant: w.Tenant()}
	if err := p.compare(ctx, cluster); err != nil {
		return err
	}
	body, err := p.body.Encode()
	if err != nil {
		return exit.UsageError(err)
	}
	warnings, usable := cluster.Warnings(ctx, p.body), cluster.Usable(ctx)
	r, err := w.Do(ctx, kind.Publish, body, p.options...)
	if err != nil {
		return err
	}
	if voided := cluster.Voided(ctx, usable); len(voided) > 0 {
		warnings = append(warnings, "these open requests are void under this policy, so their agents must ask again: "+strings.Join(voided, ", "))
	}
	for _, note := range p.notes {
		p.env.Infof("%s", note)
	}
	for _, warning := range warnings {
		p.env.Infof("warning: %s", warning)
	}
	published, err := kind.DecodePublished(r.Detail)
	if err != nil {
		return fmt.Errorf("decode response: %w", err)
	}
	return p.env.PrintObject(policyPublished{cmdenv.Count(published.Epoch), cmdenv.HexHash(published.Digest), cmdenv.Count(r.Index)})
}
