package manifest

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	creto "github.com/creto-systems/creto/sdk/go"
)

// exportPolicyDir is the subdirectory to which Save writes the policy.
const exportPolicyDir = "policy"

// Policy is the desired policy with its approval chains.
type Policy struct {
	Dir string `json:"dir"` // a policy directory, relative to the manifest's

	source *policy.Source
}

func (p *Policy) read(dir string) (err error) {
	if p == nil {
		return nil
	}
	if !filepath.IsLocal(p.Dir) || filepath.Clean(p.Dir) == "." {
		return fmt.Errorf("policy: dir %q is not a subdirectory of the configuration", p.Dir)
	}
	if p.source, err = policy.ReadDir(filepath.Join(dir, p.Dir)); err == nil {
		_, err = p.source.Body(policy.PlaceholderID)
	}
	if err != nil {
		return fmt.Errorf("policy %s: %w", p.Dir, err)
	}
	return nil
}

func (p *Plan) planPolicy(ctx context.Context, cfg Config, spec *Manifest) ([]Change, error) {
	if spec.Policy == nil {
		return nil, nil
	}
	cluster := policy.Cluster{Conn: cfg.Conn, Tenant: cfg.Tenant}
	published, epoch, err := cluster.Published(ctx)
	if err != nil {
		return nil, err
	}
	replacement, err := team.Replace(ctx, cluster, published, spec.Policy.source, cfg.Prune)
	if err != nil {
		return nil, err
	}
	want, err := replacement.Body(identityResolver(ctx, cfg))
	if err != nil {
		return nil, err
	}
	if note := replacement.KeptNote(); note != "" {
		p.Notes = append(p.Notes, note)
	}
	have, err := published.Encode(nhi.ParseID)
	if err != nil {
		return nil, err
	}
	var parts []string
	for _, f := range []struct{ name, have, want string }{
		{policy.HardFile, have.Hard, want.Hard}, {policy.SoftFile, have.Soft, want.Soft}, {policy.ChainsFile, string(have.Chains), string(want.Chains)},
		{policy.TotalsFile, string(have.Totals), string(want.Totals)},
	} {
		if f.have != f.want {
			parts = append(parts, f.name)
		}
	}
	if len(parts) == 0 {
		return nil, nil
	}
	p.Warnings = append(p.Warnings, cluster.Warnings(ctx, want, slices.Collect(maps.Keys(spec.Channels))...)...)
	diff := Diff{Update, "policy", spec.Policy.Dir, fmt.Sprintf("epoch %d", epoch), "new " + strings.Join(parts, ", ")}
	if epoch == 0 {
		diff.Action, diff.From = Create, ""
	}
	change := Change{Diff: diff, kind: kind.Publish, body: want.Encode, options: []creto.EventOption{creto.WithSaltedAddendum(kind.Replaces(epoch))}}
	if losses := replacement.Losses(); losses != "" && epoch != 0 {
		change.ToText = diff.To + "; " + losses
		change.Removes, change.Changes = replacement.Removed, replacement.Changed
	}
	return []Change{change}, nil
}

// identityResolver resolves names of identities. It reads the names when it first needs one.
func identityResolver(ctx context.Context, cfg Config) policy.Resolver {
	var directory *names.Directory
	return func(text string) (id nhi.ID, err error) {
		if id, err = nhi.ParseID(text); err == nil {
			return id, nil
		}
		if directory == nil {
			if directory, err = names.Load(ctx, cfg.Conn, cfg.Tenant, names.Identity, names.MaxEntries); err != nil {
				return id, fmt.Errorf("look up %q: %w", text, err)
			}
		}
		return directory.Resolve(text)
	}
}

// exportPolicy adds the published policy, if there is one and the caller may read it.
func (spec *Manifest) exportPolicy(ctx context.Context, cluster policy.Cluster) error {
	source, epoch, err := cluster.Published(ctx)
	if status.Code(err) == codes.PermissionDenied {
		spec.Unread = append(spec.Unread, "the policy is omitted, because your role cannot read it")
		return nil
	}
	if epoch != 0 {
		spec.Policy = &Policy{Dir: exportPolicyDir, source: source}
	}
	return err
}
