package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestGateways(t *testing.T) {
	const unlistedCalls = 1 // the check of unresolved model calls is skipped
	for name, tt := range map[string]struct {
		edit       func(nodes []Node)
		want, text string
		skipped    int
	}{
		"serving":   {edit: func([]Node) {}, text: "the mcp gateway is serving"},
		"no key":    {edit: func(n []Node) { n[1].Status.Gateways[0].Error = "no key" }, want: "failure gateway b", text: "inference gateway cannot serve calls: no key"},
		"no tenant": {edit: func(n []Node) { n[1].Status.Gateways[1].Error = NoTenant }, want: "failure gateway b", text: "which creates the tenant"},
		"no leader": {
			edit: func(n []Node) { n[1].Status.Gateways[0].Error, n[1].Status.LeaderId = "no ledger", "" },
			want: "failure node b", text: "reports: no ledger", skipped: 1,
		},
		"missing in a manual cluster": {edit: func(n []Node) { n[2].Status.Gateways = n[2].Status.Gateways[:1] }, want: "warning gateway c", text: "has no mcp gateway"},
		"missing in a cluster from setup": {
			edit: func(n []Node) { n[2].Status.Gateways, n[0].FromSetup = nil, true },
			want: "failure gateway c, failure gateway c", text: "--replace HOST",
		},
		"missing on a non-voter": {edit: func(n []Node) { n[2].Status.Gateways, n[0].Status.Members[2].Voter = nil, false }},
	} {
		r, nodes := &Report{Now: now}, healthy()
		for _, n := range nodes {
			n.Status.SupportedLevel, n.Status.ActiveLevel = level.MinServed, level.MinServed
			n.Status.Gateways = []*cretov1.GatewayStatus{{Name: "inference"}, {Name: "mcp"}}
		}
		tt.edit(nodes)
		r.CheckCluster(nodes, nil)
		found := slices.ContainsFunc(r.Findings, func(f Finding) bool { return strings.Contains(f.Message+f.Fix, tt.text) })
		if got := strings.Join(problems(t, r), ", "); got != tt.want || !found || r.CountSkipped() != tt.skipped+unlistedCalls {
			t.Errorf("%s: got %+v, want %q, %q and %d skipped", name, r.Findings, tt.want, tt.text, tt.skipped)
		}
	}
}
