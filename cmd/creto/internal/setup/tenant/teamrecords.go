package tenant

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/cmd/creto/internal/setup/spec"
	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/internal/oversight/policy"
	"github.com/creto-systems/creto/internal/team"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

func (t *run) policyCluster() policy.Cluster { return policy.Cluster{Conn: t.conn, Tenant: t.id} }

// submitStep returns the step of an item that submits an event.
func (t *run) submitStep(e change.Event) func(context.Context) error {
	return func(ctx context.Context) error { return change.SignedBy(t.authority).Submit(ctx, e) }
}

// planRecords plans the managers, supervision and approvers of each team, and then the policy.
func (t *run) planRecords(ctx context.Context) (items []*planItem, _ error) {
	teams, err := team.Read(ctx, t.policyCluster())
	if err != nil {
		return nil, err
	}
	if err := t.checkEmptyKeys(ctx, teams); err != nil {
		return nil, err
	}
	plans := []func(context.Context, *team.Tenant, int) (*planItem, error){t.planManagers, t.planRecord}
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
	if t.info.GetActiveLevel() < level.Teams {
		return items, nil
	}
	templates, err := t.File.SandboxAccess(t.id)
	if err != nil {
		return nil, err
	}
	plan, err := teams.PlanSetupPolicy(ctx, templates)
	if err != nil {
		return nil, err
	}
	item := &planItem{name: "policy", always: true} // the publication names the version that it replaces
	for _, step := range plan.Steps {
		item.add(t.submitStep(step.Event), "%s", step.Text)
	}
	for _, edit := range plan.Kept {
		t.printf("policy: %s", edit)
	}
	return append(items, item), nil
}

// teamItem returns an item about the record or the managers of a team. describe says what the cluster has.
func (t *run) teamItem(teams *team.Tenant, name, key string, describe func() string) *planItem {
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

func (t *run) planRecord(ctx context.Context, teams *team.Tenant, i int) (*planItem, error) {
	file, key := t.File.Teams[i], fmt.Sprintf("teams[%d]", i)
	if t.info.GetActiveLevel() < level.Teams {
		const upgrade = "%s need feature level %d; upgrade every node and run setup with --finalize"
		return nil, errors.Join(
			t.File.Require(file.Approvers == nil, key+".approvers", upgrade, "approvers", level.Teams),
			t.File.Require(!file.OwnLogin, key+".own_login", upgrade, "own logins", level.Teams))
	}
	account := spec.TeamAccount(t.id, file.Name)
	want, approvers := team.NewRecord(file.Supervision, nil, nil, file.OwnGroup()), []string{"group " + file.OwnGroup()}
	if a := file.Approvers; a != nil { // a person who is missing must not leave the whole group to approve
		people, found, err := t.findPeople(ctx, key+".approvers.people", a.People)
		if err != nil {
			return nil, err
		}
		want, approvers = team.NewRecord(file.Supervision, a.Groups, people), found
		for _, group := range a.Groups {
			approvers = append(approvers, "group "+group)
		}
	}
	item := t.teamItem(teams, "supervision of "+file.Name, key+".supervision", func() string {
		if have, ok := teams.Stored(account); ok {
			return describeRecord(have)
		}
		return ""
	})
	want.OwnLogin = file.OwnLogin
	item.file = describeRecord(want)
	event, err := teams.PlanRecord(account, want)
	if err != nil {
		return nil, t.File.ErrorAt(key, "%v", err)
	}
	if event != nil {
		item.add(t.submitStep(*event), "set the supervision of %s: %s, approved by %s%s",
			file.Name, file.Supervision, listOrNobody(approvers), describeLogin(want))
	}
	return item, nil
}

// planManagers leaves the managers to the console, unless the file names some or has named some.
func (t *run) planManagers(ctx context.Context, teams *team.Tenant, i int) (*planItem, error) {
	file, key := t.File.Teams[i], fmt.Sprintf("teams[%d].managers", i)
	account := spec.TeamAccount(t.id, file.Name)
	describe := func(ids []nhi.ID) string { return strings.Trim(fmt.Sprint(ids), "[]") }
	item := t.teamItem(teams, "managers of "+file.Name, key, func() string { return describe(teams.Managers(account)) })
	want, found, err := t.findPeople(ctx, key, file.Managers)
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

// findPeople returns the people whom the file names. It notes those who do not exist yet, because a
// company writes the file before anybody has signed in.
func (t *run) findPeople(ctx context.Context, key string, list []string) (ids []nhi.ID, found []string, _ error) {
	for _, name := range list {
		matches, err := t.matchIdentities(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		switch {
		case len(matches) == 0 || matches[0].Revoked():
			t.waiting = append(t.waiting, t.File.ErrorAt(key, "no person is named %q; %s", name, t.adviceForName(ctx, name)))
		case len(matches) > 1 || matches[0].Type != registry.Human.String():
			return nil, nil, t.File.ErrorAt(key, "an agent, a service or several people have the name %q; write the person's ID", name)
		default:
			ids, found = append(ids, matches[0].ID), append(found, cmp.Or(matches[0].Name, name))
		}
	}
	return kind.Union(ids, nil), found, nil
}

// adviceForName suggests the user name in an e-mail address. Setup does not choose that person itself,
// because an address at another domain could be somebody else's.
func (t *run) adviceForName(ctx context.Context, name string) string {
	if user, _, isAddress := strings.Cut(name, "@"); isAddress {
		if matches, err := t.matchIdentities(ctx, user); err == nil && len(matches) == 1 && matches[0].Type == registry.Human.String() {
			return fmt.Sprintf("if you mean %q, write that name, as the console's People page shows it", matches[0].Name)
		}
	}
	return "write the name that the console's People page shows, or run setup again after they have signed in"
}

func (t *run) matchIdentities(ctx context.Context, name string) ([]names.Entry, error) {
	if id, notID := nhi.ParseID(name); notID == nil {
		directory, err := names.Describe(ctx, t.conn, t.id, names.Identity, []nhi.ID{id}, 1)
		if err != nil {
			return nil, err
		}
		if e, ok := directory.Get(id); ok {
			return []names.Entry{e}, nil
		}
		return nil, nil
	}
	directory, err := names.Lookup(ctx, t.conn, t.id, names.Identity, name)
	if err != nil {
		return nil, err
	}
	return directory.Matches(name), nil
}
