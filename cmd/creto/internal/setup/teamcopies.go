package setup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/internal/manifest"
	"github.com/creto-systems/creto/internal/oversight/policy"
	"github.com/creto-systems/creto/internal/team"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz"
)

// addCopiedPolicy adds the policy for a cluster below level.Teams, which has a copy of the rules for
// each team that enforces. It returns a summary of those teams.
func (t *tenantRun) addCopiedPolicy(ctx context.Context, spec *manifest.Manifest) (enforced string, _ error) {
	var teams []team.Copied
	for _, file := range t.File.Teams {
		if file.Supervision == SupervisionEnforce {
			teams = append(teams, team.Copied{Name: file.Name, Account: spec.IDs[file.Name], Group: file.ownGroup()})
			enforced += fmt.Sprintf(" %s=%s", file.Name, file.Group)
		}
	}
	last := t.state.Applied["policy"]
	if len(teams) == 0 && last.File == "" {
		return "", nil // no team needs a policy, so it belongs to the admins
	}
	t.printf("Below feature level %d, only about 18 teams can enforce, each with at most 128 approvers, and an edit of the policy "+
		"blocks changes to them. To end these limits, upgrade every node, and run setup with --finalize.", level.Teams)
	published, epoch, err := t.policyCluster().Published(ctx)
	if err != nil {
		return "", fmt.Errorf("read the policy: %w", err)
	}
	if last.Cluster == fmt.Sprintf("version %d", epoch) { // as earlier releases recorded it
		last.Cluster = policyDigest(published)
		t.state.Applied["policy"] = last
	}
	source := team.CopiedPolicy(teams)
	_, fromModelsPage := policy.SplitModelRules(published.Hard)
	source.Hard += fromModelsPage
	if err := spec.SetPolicy(source); err != nil {
		return "", t.File.ErrorAt("teams", "%v", err)
	}
	return strings.TrimSpace(enforced), nil
}

func (t *tenantRun) readPolicy(ctx context.Context) (string, error) {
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
