package tenant

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/spec"
	"github.com/creto-systems/creto/internal/manifest"
	"github.com/creto-systems/creto/internal/oversight/policy"
	"github.com/creto-systems/creto/internal/team"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
)

// planCopiedPolicy plans the policy of a cluster below level.Teams, which has a copy of the rules for
// each team that enforces.
func (t *teamPlanner) planCopiedPolicy(ctx context.Context) ([]*planItem, error) {
	var enforced string
	var teams []team.Copied
	for _, file := range t.File.Teams {
		if file.Supervision == spec.SupervisionEnforce {
			teams = append(teams, team.Copied{Name: file.Name, Account: t.teams.of(file.Name), Group: file.OwnGroup()})
			enforced += fmt.Sprintf(" %s=%s", file.Name, file.Group)
		}
	}
	last := t.state.Applied["policy"]
	if len(teams) == 0 && last.File == "" {
		return nil, nil // no team needs a policy, so it belongs to the admins
	}
	t.printf("Below feature level %d, only about 18 teams can enforce, each with at most 128 approvers, and an edit of the policy "+
		"blocks changes to them. To end these limits, upgrade every node, and run setup with --finalize.", level.Teams)
	published, epoch, err := t.policyCluster().Published(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the policy: %w", err)
	}
	if last.Cluster == fmt.Sprintf("version %d", epoch) { // as earlier releases recorded it
		last.Cluster = policyDigest(published)
		t.state.Applied["policy"] = last
	}
	source := team.CopiedPolicy(teams)
	_, fromModelsPage := policy.SplitModelRules(published.Hard)
	source.Hard += fromModelsPage
	want := new(manifest.Manifest)
	if err := want.SetPolicy(source); err != nil {
		return nil, t.File.ErrorAt("teams", "%v", err)
	}
	plan, err := manifest.NewPlan(ctx, manifest.Config{Conn: t.conn, Tenant: t.id, Reason: reason, Prune: true}, want)
	if err != nil {
		return nil, err
	}
	plan.Changes = slices.DeleteFunc(plan.Changes, func(c manifest.Change) bool { return c.Resource != "policy" || c.Action == manifest.Extra })
	item := &planItem{name: "policy", key: "teams", file: strings.TrimSpace(enforced), read: t.readPolicy}
	if len(plan.Changes) > 0 {
		c, warning := plan.Changes[0], ""
		if t.restored {
			warning = "; this also replaces any rules that an admin added to the policy"
		}
		item.add(func(ctx context.Context) error {
			return plan.Apply(ctx, manifest.ApplyConfig{Submitter: t.authority, SaveIDs: func(map[string]nhi.ID) error { return nil }, StepTimeout: stepLimit})
		}, "%s policy %s: %s%s", c.Action, c.Name, cmp.Or(c.ToText, c.To), warning)
	}
	return []*planItem{item}, item.refresh(ctx)
}

func (t *teamPlanner) readPolicy(ctx context.Context) (string, error) {
	published, epoch, err := t.policyCluster().Published(ctx)
	if epoch == 0 {
		return "", err
	}
	return policyDigest(published), err
}

// policyDigest ignores the rules from the Models page. It is empty for the default policy.
func policyDigest(s *policy.Source) string {
	hard, _ := policy.SplitModelRules(s.Hard)
	if hard == authz.DefaultHard && s.Soft+strings.Trim(s.Chains, "[]\n")+s.Totals == "" {
		return ""
	}
	return fmt.Sprintf("sha256 %.6x", sha256.Sum256(fmt.Appendf(nil, "%q", []string{hard, s.Soft, s.Chains, s.Totals})))
}
