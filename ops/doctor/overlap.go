package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Overlaps are the people whose groups also match a team with stricter supervision than theirs.
type Overlaps struct {
	People map[signinrule.Overlap][]string // their names
	// Unattended has the groups of enforcing teams in which somebody works, but nobody can approve.
	Unattended []string
	Err        error // why they could not be checked
}

// SurveyOverlaps compares the groups of each person's last sign-in with the sign-in rules.
func SurveyOverlaps(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (o Overlaps) {
	o.People = map[signinrule.Overlap][]string{}
	o.Err = o.survey(ctx, conn, tenant)
	return o
}

func (o *Overlaps) survey(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) error {
	rules, err := signinrule.Read(ctx, conn, tenant)
	if err != nil || len(rules.Rules) == 0 {
		return err
	}
	teams, err := policy.Cluster{Conn: conn, Tenant: tenant}.Teams(ctx)
	if err != nil {
		return err
	}
	enforces := func(account nhi.ID) bool { return teams[account].GetSupervision() == callerteam.Enforce }
	var active []*cretov1.Approver
	list, req := cretov1.NewApprovalServiceClient(conn).ListApprovers, &cretov1.ListApproversRequest{Tenant: tenant[:]}
	for person, err := range paging.Items(ctx, list, req, (*cretov1.ListApproversResponse).GetApprovers) {
		if err != nil {
			return err
		}
		if person.GetStatus() != registry.Active.String() {
			continue
		}
		active = append(active, person)
		if overlap, found := signinrule.FindOverlap(rules, person.GetClaimedGroups(), enforces); found {
			o.People[overlap] = append(o.People[overlap], fmt.Sprintf("%.64q", cmp.Or(person.GetName(), person.GetId())))
		}
	}
	for _, rule := range rules.Rules {
		if enforces(rule.Account) && unattended(teams[rule.Account], rule.Group, active) {
			o.Unattended = append(o.Unattended, fmt.Sprintf("%.64q", rule.Group))
		}
	}
	return nil
}

// unattended reports whether a team has a member but no approver. Groups fill as people sign in, so
// a team that nobody has joined yet is not a mistake.
func unattended(team *cretov1.Team, group string, active []*cretov1.Approver) bool {
	member := func(p *cretov1.Approver) bool { return slices.Contains(p.GetClaimedGroups(), group) }
	approves := func(p *cretov1.Approver) bool {
		named := func(id []byte) bool { return names.ToID(id).String() == p.GetId() }
		joined := func(g string) bool {
			return slices.Contains(p.GetGroups(), g) || slices.Contains(p.GetClaimedGroups(), g)
		}
		return slices.ContainsFunc(team.GetApprovers(), named) || slices.ContainsFunc(team.GetApproverGroups(), joined)
	}
	return slices.ContainsFunc(active, member) && !slices.ContainsFunc(active, approves)
}

// CheckOverlaps warns about each pair of teams whose order weakens somebody's supervision, and about
// teams without approvers.
func (r *Report) CheckOverlaps(o Overlaps) {
	c := r.check("teams", "", Node{})
	if o.Err != nil {
		c.notChecked("cannot compare people's groups with the teams", o.Err)
		return
	}
	if len(o.Unattended) > 0 {
		c.warn("have an approver sign in, or change the team's approvers in the set-up file",
			"no active person is an approver for the team of group %s, so its calls that need a second person are refused", firstNames(o.Unattended))
	} else if len(o.People) == 0 {
		c.ok("no group of a person's last sign-in has stricter supervision than their team")
	}
	byGroups := func(a, b signinrule.Overlap) int {
		return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.StricterGroup, b.StricterGroup))
	}
	for _, overlap := range slices.SortedFunc(maps.Keys(o.People), byGroups) {
		c.warn("list the stricter team first in the set-up file or on the console's Teams page, or remove them from one of the groups",
			"%s: in the team of group %.64q, whose supervision is %s, although their group %.64q has %s",
			firstNames(o.People[overlap]), overlap.Group, overlap.Supervision, overlap.StricterGroup, overlap.StricterSupervision)
	}
}
