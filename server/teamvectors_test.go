package server

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence/approval"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// TestRecordTeamVectors makes the files of test/vectors/evidence/teams. In each, the voter joined the
// group after the request opened, so the request cannot list them.
func TestRecordTeamVectors(t *testing.T) {
	lane.Volume(t)
	e := newEvidenceTest(t)
	join := func(personal string, groups ...string) *namedIdentity {
		who := e.identity(registry.Human, personal)
		e.signed(e.authority(), &kind.ApproverBody{Human: who.id, Groups: groups})
		return who
	}
	for i := range oversight.MaxApprovers + 1 {
		join(fmt.Sprintf(`{"name":"member%d"}`, i), "staff")
	}
	team := nhi.ID{1}
	e.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"})
	e.signed(e.authority(), &kind.TeamBody{Account: team, Supervision: "enforce", Groups: []string{"staff"}})
	token := e.newToken(registry.TokenCreateBody{Agent: e.bot.id, Link: e.link, Account: team, Actions: []string{"approval.*"}})
	e.agent = cretov1.NewApprovalServiceClient(e.dial(0, token, false))

	policy := &kind.PublishBody{Hard: `@id("all") permit (principal, action, resource);`}
	var chains []kind.Chain
	for name, step := range map[string]kind.Step{"team": {Team: true}, "large": {Groups: []string{"staff"}}} {
		step.Approve, step.Deny, step.Timeout = 1, 1, int64(time.Hour)
		chains = append(chains, kind.Chain{Name: name, Steps: []kind.Step{step}, MinAssurance: kind.AssuranceSession})
		policy.Soft += fmt.Sprintf(`@id("rule-%s") @oversight(%[1]q) forbid (principal, action == Action::%[1]q, resource);`, name)
	}
	policy.Chains = must(kind.EncodeChains(chains))
	e.byAuthority(kind.Publish, policy)

	ofTeam, ofGroup := e.open("team"), e.open("large")
	eve := join(`{"name":"eve"}`, "staff")
	e.decide(eve, kind.AssuranceSession, kind.Approve, ofTeam)
	e.report(ofTeam, e.claim(ofTeam), "executed")
	e.signed(e.authority(), &kind.ApproverBody{Human: eve.id}) // leaving after the claim changes nothing
	e.expect(ofTeam, "executed", `vote approve by "eve"`, `step 1: in group "staff" by leaf`,
		`1 of 5 listed people or the members of ["staff"] must approve`, "team account "+team.String())

	// Earlier releases stored a person's name and the provider's claim in one addendum.
	fay := join(`{"name":"fay","sign_in_email":"fay@example.test"}`, "staff")
	e.decide(fay, kind.AssuranceSession, kind.Deny, ofGroup)
	e.expect(ofGroup, "denied", `vote deny by "fay"`)

	files := map[string][]byte{"team.creto-approval": e.fetch(ofTeam), "large-group.creto-approval": e.fetch(ofGroup)}
	for name, file := range files {
		got := must(approval.Decode(file))
		if !got.AnyMember || got.ProviderData != bytes.Contains(file, []byte("fay@example.test")) {
			t.Errorf("%s: got any member %t and provider data %t", name, got.AnyMember, got.ProviderData)
		}
		if listed := got.Chains[0].Steps[0]; slices.Contains(listed, eve.id) || slices.Contains(listed, fay.id) {
			t.Errorf("%s lists its voter", name)
		}
	}
	if *recordDir != "" {
		files["trust.txt"] = e.keys.Format()
		for name, file := range files {
			e.check(os.WriteFile(filepath.Join(*recordDir, name), file, 0o644))
		}
	}
}
