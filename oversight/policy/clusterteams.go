package policy

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Teams returns the accounts that have a team record or managers.
func (c Cluster) Teams(ctx context.Context) (map[nhi.ID]*cretov1.Team, error) {
	auth, err := c.authority(ctx, Requester{})
	return teamsOf(auth), err
}

func teamsOf(auth *cretov1.GetAuthorityResponse) map[nhi.ID]*cretov1.Team {
	teams := make(map[nhi.ID]*cretov1.Team)
	for _, team := range auth.GetTeams() {
		teams[names.ToID(team.GetAccount())] = team
	}
	return teams
}

// teamOf returns the team of a requester whose event charges an account.
func (c Cluster) teamOf(ctx context.Context, by Requester, chain *registry.Chain, account nhi.ID) (callerteam.Team, *cretov1.Team, error) {
	accounts := []nhi.ID{account}
	if chain != nil {
		accounts = append(accounts, callerteam.SupervisedAccounts(chain.Links...)...)
	}
	auth, err := c.authority(ctx, by, accounts...)
	if err != nil {
		return callerteam.Team{}, nil, err
	}
	teams := teamsOf(auth)
	team := callerteam.Directory{
		Supervision: func(id nhi.ID) string { return teams[id].GetSupervision() },
		Ancestors:   func(id nhi.ID) []nhi.ID { return pathOf(auth, id)[1:] },
	}.OfChain(chain, account)
	return team, teams[team.Account], nil
}

// resolveTeamSteps replaces the steps that ask the requester's team with the approvers in its record,
// which can be nil. known says that the requester is a real identity.
func (e *Explanation) resolveTeamSteps(record *cretov1.Team, known bool) {
	for i := range e.Steps {
		s := &e.Steps[i]
		switch {
		case !s.Team:
		case record != nil:
			s.Team, s.Groups = false, record.GetApproverGroups()
			for _, id := range record.GetApprovers() {
				s.Eligible = append(s.Eligible, names.ToID(id))
			}
		case known:
			e.Obstacles = append(e.Obstacles, fmt.Sprintf("chain %q asks the agent's team, but it is in no team", s.Chain))
		}
	}
}
