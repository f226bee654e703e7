package approval

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/shellword"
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
	p := &publication{env: env}
	c := &cobra.Command{
		Use: "publish", Short: "Change the tenant's policy",
		Long: `Change the tenant's policy. The new policy applies from the next event.

--hard, --soft, --chains and --totals add to the published policy. A rule, chain or total replaces the
one with the same name, and the others stay until you pass --remove. --dir replaces the whole policy,
except for the rules that setup or the console generated. --prune publishes exactly your files, or
without any, the default policy.

The command names what it changes and removes, and the open requests that it voids. It is refused if
somebody else publishes at the same time.

` + policyHelp +
			"\n\nSign as the tenant authority (--as), or as a human whom the current policy allows to publish.\n" +
			"That human also needs the tenant-admin role, or a permit that names\npolicy.publish.",
		Example: `  creto policy publish --dir policy
  creto policy publish --soft soft.cedar --chains chains.yaml --remove payments-over-100
  # soft.cedar: payments above 500 euros wait for the chain "payments"
  @id("payments-over-500") @oversight("payments")
  forbid (principal is Agent, action == Action::"pay", resource) when { context.amount > 50000 };`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if p.files == (policyFiles{}) && len(p.remove) == 0 && (!p.prune || policy.HasFiles(defaultPolicyDir)) {
				return exit.UsageError(errors.New("no policy files were named"), "to publish a directory such as ./policy, pass --dir policy",
					"to restore the default policy, which requires no approvals, pass --prune in a directory without ./policy")
			}
			p.resolve = func(text string) (nhi.ID, error) { return env.ResolveIdentity(c.Context(), text) }
			if p.merges() {
				p.source, err = p.files.parts(env)
			} else {
				p.source, err = p.files.source(env)
			}
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, p.publish)
		},
	}
	p.files.add(c)
	c.Flags().StringArrayVar(&p.remove, "remove", nil, "`NAME` of a rule, chain or total to remove (repeatable)")
	c.Flags().BoolVar(&p.prune, "prune", false, "remove all that the files lack, also the rules that setup or the console generated")
	c.MarkFlagsMutuallyExclusive("remove", "dir")
	c.MarkFlagsMutuallyExclusive("remove", "prune")
	return c
}

// publication is one run of "policy publish".
type publication struct {
	env     *cmdenv.Env
	files   policyFiles
	remove  []string
	prune   bool
	resolve policy.Resolver
	source  *policy.Source // the files
	body    *kind.PublishBody
	options []creto.EventOption
	notes   []string // printed after it has succeeded
}

func (p *publication) merges() bool { return p.files.dir == "" && !p.prune }

// mergeFiles returns the published policy with the files added, and names what stays besides them.
func mergeFiles(m team.Merge, resolve policy.Resolver) (*policy.Source, []string, error) {
	if _, err := m.Files.Encode(resolve); err != nil { // now, an error has the line in the file
		return nil, nil, err
	}
	merged, kept, err := m.Source()
	if e, ok := errors.AsType[*team.OmittedPermitError](err); ok {
		return nil, nil, exit.UsageError(fmt.Errorf("%s: %w", m.Files.HardName, err), "to remove it, pass --remove "+shellword.Quote(e.Rule),
			"to keep it, add it to the file; `creto policy show` prints it")
	}
	return merged, kept, exit.LocalOr(err)
}

// compare sets the body, with the published rules that stay, and notes what becomes of the others.
func (p *publication) compare(ctx context.Context, cluster policy.Cluster) error {
	published, epoch, err := cluster.Published(ctx)
	if code := status.Code(err); p.prune && (code == codes.PermissionDenied || code == codes.Unauthenticated) { // nothing is kept
		p.body, err = checkSource(p.env, p.source, p.resolve)
		return err
	}
	if err != nil {
		return fmt.Errorf("read the published policy: %w", err)
	}
	if p.merges() {
		var kept []string
		if p.source, kept, err = mergeFiles(team.Merge{Published: published, Files: p.source, Remove: p.remove, First: epoch == 0}, p.resolve); err != nil {
			return err
		}
		if len(kept) > 0 {
			p.notes = append(p.notes, "the policy also keeps (--remove NAME removes one): "+strings.Join(kept, ", "))
		}
	}
	if p.body, err = checkSource(p.env, p.source, p.resolve); err != nil {
		return err
	}
	p.options = append(p.options, creto.WithSaltedAddendum(kind.Replaces(epoch)))
	replacement, err := team.Replace(ctx, cluster, published, p.source, p.prune)
	if err != nil {
		return err
	}
	for _, name := range p.remove {
		if slices.Contains(replacement.Kept, "rule "+name) {
			return exit.UsageError(fmt.Errorf("cannot remove rule %q: setup or the console generated it", name), "change the set-up file, or use the console")
		}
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
