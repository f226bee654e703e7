package console

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	teamplan "github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// teamSupervision is a team's record, as a tenant admin's form needs it.
type teamSupervision struct {
	*teamplan.Tenant
	record    teamplan.Record // in effect
	approvers []teamManager   // record.People, with their names
}

func (c *Console) readSupervision(r *request, t *team) (s teamSupervision, err error) {
	if s.Tenant, err = teamplan.Read(r.Context(), c.policyCluster(r)); err != nil {
		return s, err
	}
	s.record = s.InEffect(t.Account)
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		for _, id := range s.record.People {
			s.approvers = append(s.approvers, teamManager{id, identityName(state, id)})
		}
		return nil
	})
	return s, err
}

// fill sets the form's fields. Approvers stay empty while they are the team's own groups.
func (s teamSupervision) fill(f *teamForm, account nhi.ID) {
	f.Supervision = s.record.Supervision
	f.OtherPrograms = s.record.OtherPrograms
	f.Models = s.List(teamplan.Models, account).String()
	f.MCPServers = s.List(teamplan.MCPServers, account).String()
	byDefault := teamplan.NewRecord(f.Supervision, nil, nil, s.OwnGroups(account)...)
	byDefault.OwnLogin = s.record.OwnLogin
	byDefault.OtherPrograms = s.record.OtherPrograms
	if !s.record.Equal(byDefault) {
		f.ApproverGroups, f.Approvers = strings.Join(s.record.Groups, "\n"), listNames(s.approvers)
	}
}

func listNames(people []teamManager) string {
	var list []string
	for _, person := range people {
		list = append(list, person.Name)
	}
	return strings.Join(list, ", ")
}

// splitLines returns the lines of a text area that are not empty. A group's name can have commas.
func splitLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// postedList returns a list of the form. A request without the field leaves the list as it is.
func postedList(r *request, l *teamplan.Limit, old string) string {
	if !r.PostForm.Has(l.Key) {
		return old
	}
	return teamplan.ParseList(r.PostForm.Get(l.Key)).String()
}

// planSupervision adds the team's record, and the publication of its lists and of the shared rules if
// the team needs it.
func (c *Console) planSupervision(r *request, p *proposal, t *team, s teamSupervision, old, next teamForm) error {
	listsChanged := next.Models != old.Models || next.MCPServers != old.MCPServers
	changed := next.Supervision != old.Supervision || next.ApproverGroups != old.ApproverGroups || next.Approvers != old.Approvers ||
		next.OwnLogin != s.record.OwnLogin || next.OtherPrograms != old.OtherPrograms || listsChanged
	want, err := c.wantedRecord(r, t, s, old, next)
	if err != nil {
		return err
	}
	if err := errors.Join(
		s.PlanList(teamplan.Models, t.Account, t.Name, teamplan.ParseList(next.Models)),
		s.PlanList(teamplan.MCPServers, t.Account, t.Name, teamplan.ParseList(next.MCPServers)),
	); err != nil {
		return err
	}
	events, kept, err := planRecordEvents(r, s, t.Account, want)
	if err != nil || len(events) == 0 {
		return err
	}
	current, err := c.readPolicy(r)
	if err != nil {
		return err
	}
	if why := current.Obstacle(); why != "" {
		_, stored := s.Stored(t.Account)
		if changed || stored && !want.Equal(s.record) {
			return failure(http.StatusForbidden, "Only a person who can publish the policy can change a team's supervision or approvers, or its models or MCP servers: %s.", why)
		}
		return nil // the other settings need no record
	}
	for _, e := range events {
		if err := p.Submit(r.Context(), e); err != nil {
			return err
		}
	}
	for _, edit := range kept {
		p.Result["notice"] += " " + sentence(edit)
	}
	if listsChanged {
		p.Result["notice"] += c.describeUnknownNames(r, next)
	}
	return nil
}

// describeUnknownNames points out likely typing errors in a team's lists. They allow nothing, so they
// are saved.
func (c *Console) describeUnknownNames(r *request, f teamForm) (notice string) {
	if catalog, err := c.readCatalog(r); err == nil && catalog.book != nil {
		if unknown := teamplan.ParseList(f.Models).Unknown(models.Names(catalog.book)); len(unknown) > 0 {
			notice += " No model in the price book matches " + strings.Join(unknown, ", ") + "."
		}
	}
	if r.Tenant == c.cfg.MCPTenant && c.cfg.MCPServers != nil {
		if unknown := teamplan.ParseList(f.MCPServers).Unknown(c.cfg.MCPServers()); len(unknown) > 0 {
			notice += " The MCP gateway has no server " + strings.Join(unknown, ", ") + "."
		}
	}
	return notice
}

func (c *Console) wantedRecord(r *request, t *team, s teamSupervision, old, next teamForm) (want teamplan.Record, err error) {
	people, err := c.resolvePeople(r, next.Approvers, s.approvers)
	if err != nil {
		return want, err
	}
	own := slices.DeleteFunc(s.OwnGroups(t.Account), func(group string) bool { return group == old.Group })
	if next.Group != "" {
		own = append(own, next.Group)
	}
	want = teamplan.NewRecord(next.Supervision, splitLines(next.ApproverGroups), people, own...)
	want.OwnLogin = next.OwnLogin
	want.OtherPrograms = next.OtherPrograms
	if want.Supervision == callerteam.Enforce && len(want.Groups)+len(want.People) == 0 {
		return want, failure(http.StatusBadRequest, "Nobody could approve this team's requests. Enter its group, or name approvers.")
	}
	return want, nil
}

func planRecordEvents(r *request, s teamSupervision, account nhi.ID, want teamplan.Record) (events []change.Event, kept []string, _ error) {
	record, err := s.PlanRecord(account, want)
	if err != nil {
		return nil, nil, err
	}
	if record != nil {
		events = append(events, *record)
	}
	plan, err := s.PlanPolicy(r.Context())
	if err != nil {
		return nil, nil, err
	}
	for _, step := range plan.Steps {
		events = append(events, step.Event)
	}
	return events, plan.Kept, nil
}

// resolvePeople returns the active people in a list of names or IDs, separated by commas.
func (c *Console) resolvePeople(r *request, list string, current []teamManager) (ids []nhi.ID, _ error) {
	// A current person's name keeps its meaning, even if it has a comma or somebody else shares it.
	list = "," + strings.ReplaceAll(list, ", ", ",") + ","
	for _, m := range current {
		if before, after, found := strings.Cut(list, ","+strings.ReplaceAll(m.Name, ", ", ",")+","); found {
			list, ids = before+","+after, kind.Union(ids, []nhi.ID{m.ID})
		}
	}
	for name := range strings.SplitSeq(list, ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		id, err := c.resolveAgentField(r, names.Identity, "person", name)
		if err != nil {
			return nil, err
		}
		d, err := c.describe(r, names.Identity, []nhi.ID{id})
		if err != nil {
			return nil, err
		}
		if e, _ := d.Get(id); e.Type != registry.Human.String() || e.Status != registry.Active.String() {
			return nil, fmt.Errorf("%q is not an active person, so they cannot manage a team or approve for it", name)
		}
		ids = kind.Union(ids, []nhi.ID{id})
	}
	return ids, nil
}
