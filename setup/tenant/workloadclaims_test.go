package tenant

import (
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func (r *tenantRig) bindings() []*cretov1.WorkloadBinding {
	read := r.reader()
	req := &cretov1.ListWorkloadBindingsRequest{Tenant: read.id[:]}
	return orPanic(cretov1.NewWorkloadServiceClient(read.conn).ListWorkloadBindings(r.Context(), req)).GetBindings()
}

func TestAListOfValuesIsOneBinding(t *testing.T) {
	lane.Integration(t)
	r := newWorkloadRig(t, "budget: 200USD/month")
	first := r.bindings()[0]
	wantEvents := func(want string) {
		t.Helper()
		all := r.bindings()
		if len(all) != 1 {
			t.Fatalf("got %v, want one binding", all)
		}
		if got := all[0].GetClaims()["event_name"]; got != want {
			t.Errorf("got the events %s, want %s", got, want)
		}
		if string(all[0].GetAgent()) != string(first.GetAgent()) || all[0].GetStartersIndex() != first.GetStartersIndex() {
			t.Errorf("got %v, want the agent and the starter setting of %v", all[0], first)
		}
	}
	r.edit("push", "[push]")
	r.apply()
	r.edit("[push]", "[issues, issue_comment]")
	r.apply("change the workload bot")
	wantEvents(`["issue_comment","issues"]`)
	r.edit("issues, issue_comment", "issue_comment, issues")
	r.apply()
	r.edit("issue_comment, ", "")
	r.apply("change the workload bot")
	wantEvents("issues")
}

func TestSetupSaysWhatAnUnknownOwnerMeans(t *testing.T) {
	lane.Integration(t)
	r := newWorkloadRig(t, "budget: 200USD/month")
	r.edit("owner: ada", "owner: ada@example.com")
	r.apply()
	r.wantPrinted("incomplete: the workload bot keeps its earlier owner")
	r.edit("name: bot", "name: fixer")
	orPanic(0, r.run(t.Context()))
	r.wantPrinted("incomplete: the workload fixer is not created")
}
