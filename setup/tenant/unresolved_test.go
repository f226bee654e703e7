package tenant

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

func TestConsoleTotalsShowUnresolvedCost(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	ada := r.person("ada", "engineering")
	r.describe("ada", testTeams("5000USD/month", "record"))
	r.apply("create the tenant")
	ada.accept()
	token := ada.login(200).Token
	r.callModel(token, provider.Large, 200)
	r.post("/inference/v1/chat/completions", token, fmt.Sprintf(`{"model":%q,"max_tokens":16,"messages":[{"role":"user","content":"[[fake usage=missing]]"}]}`, provider.Large))

	spendOf := func(team string) string {
		return "~/spend?account=" + spec.TeamAccount(r.cfg.Recovery.Tenant, team).String()
	}
	for _, path := range []string{"~/", "~/spend", spendOf("eng"), "~/models", "~/sessions"} {
		r.await("the unresolved cost on "+path, func() bool {
			page, _ := ada.visit(200, path, nil)
			return strings.Contains(page, "plus up to 0.")
		})
	}
	if page, _ := ada.visit(200, spendOf("sales"), nil); strings.Contains(page, "up to 0.") {
		t.Errorf("another team's spend has the unresolved cost:\n%s", page)
	}
}
