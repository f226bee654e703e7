package tenant

import (
	"context"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// planners has a planner for each kind of item. A planner reads the tenant through the session, and
// what was last applied through the merger. It gets only what it needs from another planner.
type planners struct {
	settings  *settingsPlanner
	retention *retentionPlanner
	prices    *pricePlanner
	mail      *mailPlanner
	templates *templatePlanner
	teams     *teamPlanner
	upstreams *upstreamPlanner
	roles     *rolePlanner
	admins    *adminPlanner
	workloads *workloadPlanner
	requests  *requestPlanner
	people    *peoplePlanner
	twoAdmins *twoAdminsPlanner

	merger *merger
}

// newPlanners first finds the teams' accounts, which several planners need.
func newPlanners(ctx context.Context, s *session, m *merger, admin *creto.Client) (*planners, error) {
	finder := &teamFinder{session: s, merger: m}
	if err := finder.findTeams(ctx); err != nil {
		return nil, err
	}
	accounts := finder.teams
	people := &peoplePlanner{session: s, merger: m, people: map[string]string{}}
	rules := &rulePlanner{session: s, merger: m, teams: accounts}
	newWorkloads := map[string]nhi.ID{}
	return &planners{
		settings:  &settingsPlanner{s},
		retention: &retentionPlanner{session: s},
		prices:    &pricePlanner{s, m},
		mail:      &mailPlanner{s, m},
		templates: &templatePlanner{s, m},
		teams:     &teamPlanner{session: s, merger: m, teams: accounts, findPeople: people.findPeople, planRules: rules.planRules, drafted: map[nhi.ID]team.Record{}},
		upstreams: &upstreamPlanner{session: s, merger: m, admin: admin},
		roles:     &rolePlanner{s, m},
		admins:    &adminPlanner{session: s, merger: m},
		workloads: &workloadPlanner{session: s, merger: m, teams: accounts, findPeople: people.findPeople, newWorkloads: newWorkloads},
		requests:  &requestPlanner{session: s, merger: m, findPeople: people.findPeople, newWorkloads: newWorkloads},
		people:    people,
		twoAdmins: &twoAdminsPlanner{session: s, merger: m},
		merger:    m,
	}, nil
}

// plan returns all items, in the order in which they are applied.
func (p *planners) plan(ctx context.Context) (items []*planItem, _ error) {
	for _, plan := range []func(context.Context) ([]*planItem, error){
		p.settings.planSettings,
		p.retention.planRetention,
		p.settings.planGateway,
		p.prices.planPrices,
		p.mail.planMail,
		p.templates.planRemovedTemplates,
		p.upstreams.planRemovals,
		p.teams.planTeams,
		p.upstreams.planEntries,
		p.templates.planTemplates,
		p.roles.planRoles,
		p.admins.planAdmins,
		p.workloads.planWorkloads,
		p.requests.planRequests,
		p.settings.planFeatureLevel,
		p.people.planPeople, // after the others, which look people up
		p.twoAdmins.planTwoAdmins,
	} {
		more, err := plan(ctx)
		if err != nil {
			return nil, err
		}
		items = append(items, more...)
	}
	p.twoAdmins.guardStart(items)
	return items, nil
}

// report follows the changes, and says what is not in effect yet.
func (p *planners) report(ctx context.Context) error {
	if err := p.mail.reportAdminsWithoutMail(ctx); err != nil {
		return err
	}
	if err := p.admins.reportUnlistedAdmins(ctx); err != nil {
		return err
	}
	if err := p.twoAdmins.reportStart(ctx); err != nil {
		return err
	}
	if err := p.teams.reportUnsupervised(ctx); err != nil {
		return err
	}
	p.merger.reportWaiting()
	if err := p.retention.reportRetention(ctx); err != nil {
		return err
	}
	return p.prices.reportWaitingPrices(ctx)
}
