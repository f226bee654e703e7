package tenant

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi"
)

const (
	supervisionItem = "supervision of "
	policyItem      = "policy"
)

// planRecords plans the managers, supervision and approvers of each team, and then the policy.
func (t *teamPlanner) planRecords(ctx context.Context) (items []*planItem, _ error) {
	teams, err := team.Read(ctx, t.policyCluster())
	if err != nil {
		return nil, err
	}
	plans := []func(context.Context, *team.Tenant, int) (*planItem, error){t.planManagers, t.planRecord, t.planOtherPrograms}
	for i := range t.File.Teams {
		for _, plan := range plans {
			item, err := plan(ctx, teams, i)
			if err != nil {
				return nil, err
			}
			if item != nil {
				items = append(items, item)
			}
		}
	}
	templates, err := t.File.SandboxAccess(t.teams.of)
	if err != nil {
		return nil, err
	}
	lists, err := t.planLists(teams)
	if err != nil {
		return nil, err
	}
	plan, err := teams.PlanSetupPolicy(ctx, team.FileRules{Templates: templates, SecondPerson: t.File.SecondPersonServers()})
	if err != nil {
		return nil, err
	}
	item := &planItem{name: policyItem, always: true} // the publication names the version that it replaces
	for _, step := range plan.Steps {
		item.add(t.submitStep(step.Event), "%s", step.Text)
	}
	for _, edit := range plan.Kept {
		t.printf("policy: %s", edit)
	}
	return append(append(items, item), lists...), nil
}

// teamItem returns an item about the record or the managers of a team. describe says what the cluster has.
func (t *teamPlanner) teamItem(teams *team.Tenant, name, key string, describe func() string) *planItem {
	return &planItem{name: name, key: key, cluster: describe(), read: func(ctx context.Context) (string, error) {
		err := teams.Refresh(ctx)
		return describe(), err
	}}
}

func describeRecord(r team.Record) string {
	return fmt.Sprintf("%s, groups %q, people %v", r.Supervision, r.Groups, r.People) + describeLogin(r)
}

func describeLogin(r team.Record) string {
	if r.OwnLogin {
		return ", with its own logins"
	}
	return ""
}

func (t *teamPlanner) planRecord(ctx context.Context, teams *team.Tenant, i int) (*planItem, error) {
	file, key := t.File.Teams[i], fmt.Sprintf("teams[%d]", i)
	account := t.teams.of(file.Name)
	want, approvers := file.Record(nil, file.OwnGroup()), []string{"group " + file.OwnGroup()}
	if a := file.Approvers; a != nil { // a person who is missing must not leave the whole group to approve
		current, _ := teams.Stored(account)
		people, found, err := t.findPeople(ctx, key+".approvers.people", a.People, current.People...)
		if err != nil {
			return nil, err
		}
		want, approvers = file.Record(people), found
		for _, group := range a.Groups {
			approvers = append(approvers, "group "+group)
		}
	}
	item := t.teamItem(teams, supervisionItem+file.Name, key+".supervision", func() string {
		if have, ok := teams.Stored(account); ok {
			return describeRecord(have)
		}
		return ""
	})
	stored, hasRecord := teams.Stored(account)
	want.OtherPrograms = stored.OtherPrograms // see planOtherPrograms
	item.file = describeRecord(want)
	event, err := teams.PlanRecord(account, want)
	if err != nil {
		return nil, t.File.ErrorAt(key, "%v", err)
	}
	if event != nil {
		if hasRecord && onlyTightens(stored, want) {
			item.exempt = adminkinds.ByBody
		}
		item.add(func(ctx context.Context) error {
			if t.gate.draft != nil {
				t.drafted[account] = want
			}
			return t.submitStep(*event)(ctx)
		}, "set the supervision of %s: %s, approved by %s%s",
			file.Name, file.Supervision, listOrNobody(approvers), describeLogin(want))
	}
	return item, nil
}

// planOtherPrograms has its own item. It leaves the setting to the console unless the
// file has the key or has had it. The file can always turn it off.
func (t *teamPlanner) planOtherPrograms(_ context.Context, teams *team.Tenant, i int) (*planItem, error) {
	const on = "allowed"
	file, key := t.File.Teams[i], fmt.Sprintf("teams[%d].other_programs", i)
	account := t.teams.of(file.Name)
	item := t.teamItem(teams, "other programs of "+file.Name, key, func() string {
		if record, _ := teams.Stored(account); record.OtherPrograms {
			return on
		}
		return ""
	})
	if file.OtherPrograms == nil && t.state.Applied[item.name].File == "" {
		if item.cluster == on {
			t.Warn(t.File.ErrorAt(fmt.Sprintf("teams[%d]", i), "the people of %s can run other programs unsupervised, which the file does not say; "+
				"write other_programs: false or true", file.Name).Error())
		}
		return nil, nil
	}
	allowed := file.AllowsOtherPrograms()
	text := "refuse other programs in %s"
	if item.tightens = !allowed; allowed {
		item.file, text = on, "let the people of %s run other programs, unsupervised"
	}
	if item.file == item.cluster {
		return item, nil
	}
	if !allowed {
		item.exempt = adminkinds.ByBody
	}
	item.add(func(ctx context.Context) error {
		if err := teams.Refresh(ctx); err != nil { // an earlier step can have changed the record
			return err
		}
		record, _ := teams.Stored(account)
		if drafted, ok := t.drafted[account]; ok {
			record = drafted
		}
		record.OtherPrograms = allowed
		event, err := teams.PlanRecord(account, record)
		if event == nil {
			return err
		}
		return t.submitStep(*event)(ctx)
	}, text, file.Name)
	return item, nil
}

// planManagers leaves the managers to the console, unless the file names some or has named some.
func (t *teamPlanner) planManagers(ctx context.Context, teams *team.Tenant, i int) (*planItem, error) {
	file, key := t.File.Teams[i], fmt.Sprintf("teams[%d].managers", i)
	account := t.teams.of(file.Name)
	describe := func(ids []nhi.ID) string { return strings.Trim(fmt.Sprint(ids), "[]") }
	item := t.teamItem(teams, "managers of "+file.Name, key, func() string { return describe(teams.Managers(account)) })
	item.exempt = adminkinds.Always
	want, found, err := t.findPeople(ctx, key, file.Managers, teams.Managers(account)...)
	if err != nil {
		return nil, err
	}
	last, everNamed := t.state.Applied[item.name]
	if item.file = describe(want); item.file == "" && last.File == "" && !(t.restored && everNamed) {
		return nil, nil
	}
	event, err := teams.PlanManagers(account, want)
	if event != nil {
		item.add(t.submitStep(*event), "set the managers of %s: %s", file.Name, listOrNobody(found))
	}
	return item, err
}

func listOrNobody(list []string) string { return cmp.Or(strings.Join(list, ", "), "nobody") }
