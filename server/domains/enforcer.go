package domains

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// stoppedPolicy replaces the tenant's policy for a stopped identity, so that enforcers of every version refuse its actions.
const stoppedPolicy = `@id("` + oversightkind.KillSwitchPolicy + `") forbid (principal, action, resource);`

// AddPolicy gives an enforcer the policy for its identity, and the teams that the policy reads.
func AddPolicy(v ledger.View, req *cretov1.GetAuthorityRequest, resp *cretov1.GetAuthorityResponse) {
	p := Policy(v)
	resp.Hard, resp.Soft = string(p.Hard)+oversight.ForbidCounted(v), string(p.Soft)
	var link nhi.LinkID
	if copy(link[:], req.GetLinkId()); oversight.HolderStopped(v, nhi.ID(req.GetIdentity()), link) {
		resp.Hard, resp.Soft = stoppedPolicy, ""
	}
	if req.GetReadTeams() {
		resp.Teams = protoTeams(v)
	} else {
		resp.Soft = WithoutTeams(v, resp.Soft)
	}
}

func protoTeams(v ledger.View) (teams []*cretov1.Team) {
	for _, account := range oversight.TeamAccounts(v) {
		t := &cretov1.Team{Account: account[:]}
		for _, id := range oversight.Managers(v, account) {
			t.Managers = append(t.Managers, id[:])
		}
		if record := oversight.TeamOf(v, account); record != nil {
			t.Supervision, t.ApproverGroups, t.OwnLogin = record.Supervision, record.Groups, record.OwnLogin
			t.OtherPrograms = record.OtherPrograms
			for _, id := range record.People {
				t.Approvers = append(t.Approvers, id[:])
			}
		}
		teams = append(teams, t)
	}
	return teams
}
