package changereview

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/change"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

func wantTexts(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func texts(lines []Line) (out []string) {
	for _, line := range lines {
		out = append(out, line.Text)
	}
	return out
}

func weakenings(r *Review) (out []string) {
	for _, c := range r.Weakenings {
		out = append(out, c.Text)
	}
	return out
}

func TestAgentCreateIsOneSentence(t *testing.T) {
	w := newTenant(t, level.Supported)
	events := w.createAgent("reports", "ada", "treasury")
	r := w.review(events...)
	const want = "Create the agent reports for ada in treasury, with 5 USD a day"
	wantTexts(t, "summary", texts(r.Summary), want)
	wantTexts(t, "headline", []string{w.headline(events...)}, want)
	wantTexts(t, "weakenings", weakenings(r))
	wantTexts(t, "stops", texts(r.Stops))
	wantTexts(t, "warnings", r.Warnings,
		"The sender chose the signing key of reports, and can sign in its name.",
		"The sender gets an API key of reports, and can use it until it expires.")
	w.commit(events...) // the preview has left nothing behind
}

func TestSecondNameOfAProtectedServerGivesAWarning(t *testing.T) {
	w := newTenant(t, level.Supported)
	server := func(name, address string, second bool) change.Event {
		return w.event(upstream.KindSet, &upstream.Entry{Type: upstream.MCPServer, Name: name, Address: address, SecondPerson: second})
	}
	w.commit(server("payments", "https://pay.example/mcp", true))
	wantTexts(t, "another address", w.review(server("wiki", "https://wiki.example/mcp", false)).Warnings)
	wantTexts(t, "the same address", w.review(server("billing", "https://pay.example/mcp", false)).Warnings,
		"Calls of the MCP server billing will reach https://pay.example/mcp without a second person, which those of payments need.")
}

func TestOnlyAServerWithoutTheSecondPersonWeakens(t *testing.T) {
	w := newTenant(t, level.Supported)
	server := func(name, address string, second bool) change.Event {
		return w.event(upstream.KindSet, &upstream.Entry{Type: upstream.MCPServer, Name: name, Address: address, SecondPerson: second})
	}
	policy := func(name, condition string) change.Event {
		soft := fmt.Sprintf(`@id("setup-mcp-%s") @oversight("tools") forbid (principal, action in Action::"mcp.%[1]s", resource)%s;`, name, condition)
		chains, err := oversight.EncodeChains([]oversight.Chain{{
			Name: "tools", MinAssurance: oversight.AssuranceSession,
			Steps: []oversight.Step{{Eligible: []nhi.ID{idOf("ada")}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		return w.event(oversight.Publish, &oversight.PublishBody{Hard: authz.DefaultHard, Soft: soft, Chains: chains})
	}
	const address = "https://pay.example/mcp"
	w.commit(policy("billing", ""), server("billing", address, true))
	remove := w.event(upstream.KindRemove, &upstream.RemoveBody{Type: upstream.MCPServer, Name: "billing"})
	const dropsRule = "published a policy; removed the rule setup-mcp-billing; added the rule setup-mcp-payments"
	const bypasses = "set the MCP server pay2 to " + address + "/, with approvals left to the policy, " +
		"although that address has needed a second person under the name billing"

	wantTexts(t, "a rename", weakenings(w.review(remove, policy("payments", ""), server("payments", address, true))))
	wantTexts(t, "the old name stays", weakenings(w.review(policy("payments", ""), server("payments", address, true))), dropsRule)
	wantTexts(t, "a narrower rule", weakenings(w.review(remove, policy("payments", " when { context has amount }"))), dropsRule)
	wantTexts(t, "another address", weakenings(w.review(server("wiki", "https://wiki.example/mcp", false))))
	wantTexts(t, "a second name", weakenings(w.review(server("pay2", address+"/", false))), bypasses)
	w.commit(remove)
	wantTexts(t, "after the removal", weakenings(w.review(server("pay2", address+"/", false))), bypasses)
	wantTexts(t, "summary", texts(w.review(server("wiki", address, true)).Summary), "Serve the MCP server wiki at "+address)
}

func TestLimitsShowOldAndNew(t *testing.T) {
	w := newTenant(t, level.Supported)
	w.commit(w.limit("treasury", 5))
	treasury := idOf("treasury")
	for want, e := range map[string]change.Event{
		"Set the limit of general to 1,200 calls a day":              w.limit("general", 1200),
		"Raise the limit of treasury from 5 calls to 9 calls a day":  w.limit("treasury", 9),
		"Lower the limit of treasury from 5 calls to 0 calls a day":  w.limit("treasury", 0),
		"Change the limit of treasury, which stays at 5 calls a day": w.limit("treasury", 5),
		"Stop enforcing the limit of treasury, which changes from 5 calls a day to 4 calls a day (mode: notify)": w.event(meterkind.Set,
			meterkind.QuotaBody{Account: treasury, Meter: "calls", Period: meterkind.Day, Limit: 4, Mode: meterkind.Notify}),
		"Remove the limit of treasury, which is 5 calls a day": w.event(meterkind.Set,
			meterkind.QuotaBody{Account: treasury, Meter: "calls", Period: meterkind.Day, Mode: meterkind.Remove}),
		"Raise the limit of treasury from 5 calls to 7 calls a day, until 2026-01-01 04:00 UTC": w.event(meterkind.Raise,
			meterkind.RaiseBody{Account: treasury, Meter: "calls", Period: meterkind.Day, By: 2, Reason: "launch", Until: w.Now + int64(4*time.Hour)}),
	} {
		wantTexts(t, "summary", texts(w.review(e).Summary), want)
	}
}

func TestTheSummaryHidesNoOptionOrAmount(t *testing.T) {
	w := newTenant(t, level.Supported)
	w.commit(w.event(meterkind.Set, meterkind.QuotaBody{
		Account: idOf("treasury"), Meter: "calls", Period: meterkind.Day, Limit: 5, Mode: meterkind.Block, Thresholds: []uint16{80},
	}))
	wantTexts(t, "summary", texts(w.review(w.limit("treasury", 9)).Summary), "Raise the limit of treasury from 5 calls to 9 calls a day; remove its alerts")

	var events []change.Event
	for i := range uint64(20) {
		row := meterkind.ImportBody{Key: nhi.Digest{1, byte(i)}, Time: w.Now - int64(i)*int64(time.Hour), Quantities: map[string]uint64{"calls": 100}}
		events = append(events, w.limit("treasury", 10+i), w.event(meterkind.ImportUsage, row))
	}
	var details []string
	for _, line := range w.review(events...).Summary {
		details = append(details, line.Detail)
	}
	wantTexts(t, "details", details, "Up to 29 calls a day. Alerts or other options change for 20 of them.",
		"The records add up to 2,000 calls, from 2025-12-31 05:00 UTC to 2026-01-01 00:00 UTC. An import cannot be reversed.")
}

func TestTheSummaryNamesWhatASecondAdminDecides(t *testing.T) {
	w := newTenant(t, level.Supported)
	w.commit(w.limit("treasury", 5), w.event(meterkind.Raise,
		meterkind.RaiseBody{Account: idOf("treasury"), Meter: "calls", Period: meterkind.Day, By: 2, Reason: "launch", Until: w.Now + int64(time.Hour)}))
	contact, digest := approvalapi.NewAddendum([]byte(`{"email":"b\u0435n@example.com"}`))
	for want, e := range map[string]change.Event{
		"Raise the limit of treasury from 5 calls to 6 calls a day; end its temporary raise of 2 calls": w.limit("treasury", 6),
		"Rename the team treasury to funds": w.event(meterkind.RenameAccount, meterkind.RenameAccountBody{Account: idOf("treasury")}, names.NewAddendum("funds")),
		`Set the groups and contact details of ada: in oncall; mail goes to "b\u0435n@example.com"`: w.event(oversight.SetApprover,
			oversight.ApproverBody{Human: idOf("ada"), Groups: []string{"oncall"}, Contact: digest}, contact),
		"Bind the workload ci to the agent ada, for jobs with sub=job, repository_id=8 or 9": w.event(workload.KindBind, workload.BindBody{
			Name: "ci", Agent: idOf("ada"), Link: nhi.LinkID{1}, Actions: []string{"usage"},
			Selector: workload.Selector{Issuer: "https://ci.example.com", Audience: "creto", Subject: "job", Claims: []workload.Claim{{Name: "repository_id", Value: "8"}, {Name: "repository_id", Value: "9"}}},
		}),
		"Set the roles of groups: none": w.event(access.GroupRoles, access.GroupRolesBody{}),
		"Set the roles of groups: audit has auditor; fin has finance": w.event(access.GroupRoles, access.GroupRolesBody{Groups: []access.GroupRole{
			{Group: "audit", Roles: []roles.Role{roles.Auditor}}, {Group: "fin", Roles: []roles.Role{roles.Finance}},
		}}),
	} {
		wantTexts(t, "summary", texts(w.review(e).Summary), want)
	}
	w.withState(func(state *approvalapi.State) error {
		by := w.reviewer()
		by.Reader = idOf("ben")
		r, err := (&Plan{Events: []change.Event{w.team("general", callerteam.Enforce)}}).Review(t.Context(), state, by)
		if err == nil && (len(r.Recorded.Folded) != 1 || strings.HasPrefix(r.Recorded.Folded[0], "You ")) {
			t.Errorf("got the entries %q, want one in the first admin's name", r.Recorded.Folded)
		}
		return err
	})
}

func TestAnAccountWithATeamsOldName(t *testing.T) {
	w := newTenant(t, level.Supported)
	rename := func(team, name string) change.Event {
		return w.event(meterkind.RenameAccount, meterkind.RenameAccountBody{Account: idOf(team)}, names.NewAddendum(name))
	}
	w.commit(rename("treasury", "funds"), rename("treasury", "money"))
	w.commitAs(w.Authority, rename("general", "others"), rename("treasury", "money"))
	for name, refused := range map[string]bool{"treasury": true, "funds": true, "general": false} {
		again := w.event(meterkind.Account, meterkind.AccountBody{ID: idOf("again"), Type: "team"}, names.NewAddendum(name))
		w.withState(func(state *approvalapi.State) error {
			if err := CheckNames(state, []change.Event{again}); (err != nil) != refused {
				t.Errorf("%s: got %v, want a refusal: %t", name, err, refused)
			}
			return nil
		})
		if got := w.review(again).Warnings; len(got) != 1 || !strings.HasPrefix(got[0], "The team "+name+" was renamed to ") {
			t.Errorf("%s: got the warnings %q, want one about the rename", name, got)
		}
	}
	wantTexts(t, "warnings", w.review(w.account("fresh")).Warnings)
}

func TestNamesCannotPassForTheSentence(t *testing.T) {
	w := newTenant(t, level.Supported)
	wantTexts(t, "summary", texts(w.review(w.account("a\", and nothing else")).Summary), `Create the account "a\", and nothing else"`)
}

func TestEveryKindIsInTheSummary(t *testing.T) {
	w := newTenant(t, level.Supported)
	var all []*event
	for _, kind := range describedKinds() {
		for range 20 {
			all = append(all, &event{Event: change.Event{Kind: kind}, body: reflect.New(reflect.TypeOf(kinds.Of(kind).Body)).Interface()})
		}
	}
	w.withState(func(state *approvalapi.State) error {
		d := newDescriber(state, w.Now, all)
		var steps int
		for _, line := range d.summary(all) { // its sentences panic if a phrase names no field
			steps += line.steps
			if !strings.Contains(line.Text, fmt.Sprint(len(line.Folded))) {
				t.Errorf("%q does not count its %d sentences", line.Text, len(line.Folded))
			}
		}
		if steps != len(all) {
			t.Errorf("the summary stands for %d events, want %d", steps, len(all))
		}
		return nil
	})
	shown := make(map[string]bool)
	positions := listed(all)
	for _, i := range positions {
		shown[all[i].Kind] = true
	}
	if len(shown) != len(describedKinds()) || len(positions) > maxListed {
		t.Errorf("got %d steps of %d kinds, want at most %d of %d", len(positions), len(shown), maxListed, len(describedKinds()))
	}
	for kind := range objects {
		if kinds.Of(kind).Action == "" {
			t.Errorf("%s has a phrase, but is not confirmable", kind)
		}
	}
}

func TestHeadlineNeverFails(t *testing.T) {
	w := newTenant(t, level.Supported)
	got := []string{
		w.headline(),
		w.headline(change.Event{Kind: "unknown"}),
		w.headline(w.account("a"), change.Event{Kind: meterkind.Set, Body: []byte{0xff}}),
		w.headline(w.account("a"), w.account("b"), w.limit("a", 1), w.team("a", callerteam.Off)),
	}
	wantTexts(t, "headlines", got, "0 steps", "1 step", "2 steps", "Create 2 accounts; set the limit of a to 1 calls a day; and 1 more step")
}

// countingView counts the reads of rows.
type countingView struct {
	ledger.View
	reads *int
}

func (v countingView) Get(t ledger.Table, key []byte) ([]byte, bool) {
	*v.reads++
	return v.View.Get(t, key)
}

func TestLikeEventsNeedNoFurtherReads(t *testing.T) {
	w := newTenant(t, level.Supported)
	request := func(n int) (events []change.Event) {
		for i := range n {
			name := fmt.Sprint("store", i)
			imported := w.event(meterkind.ImportUsage, meterkind.ImportBody{Key: nhi.Digest{1}, Time: 1, Quantities: map[string]uint64{"calls": 1}})
			imported.Account = idOf(name)
			events = append(events, w.account(name), w.limit(name, 5), imported)
		}
		return events
	}
	reads := func(events []change.Event) (n int) {
		w.withState(func(state *approvalapi.State) error {
			state.View = countingView{state.View, &n}
			Headline(state, events, w.Now)
			if _, err := Describe(state, events, w.Now); err != nil {
				return err
			}
			_, err := (&Plan{Events: events}).Review(t.Context(), state, w.reviewer())
			return err
		})
		return n
	}
	many := request(3000)
	if few, more := reads(request(maxCompared+1)), reads(many); more != few {
		t.Errorf("got %d reads, want the %d of a third of the events", more, few)
	}

	// What is dangerous shows also among many events, and can depend on them.
	move := meterkind.MoveAccountBody{Account: idOf("treasury"), Parent: idOf("store7")}
	r := w.review(slices.Concat(many, w.createAgent("stray", "ada", "store2999"), []change.Event{w.event(meterkind.MoveAccount, move)})...)
	wantTexts(t, "summary", texts(r.Summary), "Create 3,000 accounts", "Set 3,000 limits", "Import 3,000 usage records",
		"Create the agent stray for ada in store2999, with 5 USD a day", "Move the account treasury to store7")
	wantTexts(t, "weakenings", weakenings(r), "added the agent stray without a team")
	if len(r.Warnings) != 2 {
		t.Errorf("got the warnings %q, want those about the agent's two keys", r.Warnings)
	}
	if len(r.Steps) > maxListed || len(r.Steps)+r.Unlisted != len(many)+6 {
		t.Errorf("got %d listed and %d other steps of %d", len(r.Steps), r.Unlisted, len(many)+6)
	}
}

func TestDescribeChecksUnlistedEvents(t *testing.T) {
	w := newTenant(t, level.Supported)
	events := slices.Repeat([]change.Event{w.event(registry.KindAssignLink, &registry.AssignLinkBody{Body: w.link("ada", "bot")})}, 2*maxListed)
	events[maxListed+1].Body = canon.MustMarshal(registry.AssignLinkBody{Body: []byte("no link")})
	w.withState(func(state *approvalapi.State) error {
		_, err := Describe(state, events, w.Now)
		if want := fmt.Sprintf("event %d ", maxListed+2); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want an error about %s", err, want)
		}
		return nil
	})
}

func TestWeakeningsHaveTheRecordsWords(t *testing.T) {
	for _, active := range []uint32{level.ChangeRequests, level.Supported} {
		t.Run(fmt.Sprint("level ", active), func(t *testing.T) {
			w := newTenant(t, active)
			rules := func(team string) change.Event {
				return w.event(access.Rules, &access.RulesBody{Rules: []access.Rule{{Group: "staff", Account: idOf(team), Actions: []string{callerteam.SupervisedAction}}}})
			}
			const permit = `@id("all") permit (principal, action, resource);`
			chains, err := oversight.EncodeChains([]oversight.Chain{{
				Name: "ops", Steps: []oversight.Step{{Eligible: []nhi.ID{w.admin.ID}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
			}})
			if err != nil {
				t.Fatal(err)
			}
			policy := func(hard string) change.Event {
				return w.event(oversight.Publish, oversight.PublishBody{Hard: hard, Chains: chains})
			}
			w.commit(w.createAgent("payout", "ada", "treasury")...)
			w.commit(w.budget("treasury"), w.budget("general"))
			w.commitAs(w.Authority, rules("treasury"), policy(permit+`@id("no-wire") forbid (principal, action == Action::"wire", resource);`))

			for want, e := range map[string]change.Event{
				"lowered the supervision of treasury from enforce to off; took the agent payout out of the rule (the team treasury has supervision off)": w.team("treasury", callerteam.Off),
				"moved the account payout from treasury to general; took the agent payout out of the rule (the team general only records)": w.event(
					meterkind.MoveAccount, meterkind.MoveAccountBody{Account: idOf("payout's account"), Parent: idOf("general")}),
				"changed the sign-in rule of the group staff from treasury to general": rules("general"),
				"published a policy; removed the rule no-wire":                         policy(permit),
				"set the roles of ben to tenant-admin":                                 w.event(ledger.KindRoleSet, ledger.RoleSetBody{ID: idOf("ben"), Roles: []roles.Role{roles.TenantAdmin}}),
			} {
				r := w.review(e)
				wantTexts(t, "weakenings", weakenings(r), want)
				wantTexts(t, "warnings", r.Warnings)
			}
			r := w.review(w.account("shop"), w.budget("shop"), rules("shop"))
			wantTexts(t, "weakenings", weakenings(r), "changed the sign-in rule of the group staff from treasury to shop")

			r = w.review(w.team("general", callerteam.Enforce))
			wantTexts(t, "weakenings", weakenings(r))
			wantTexts(t, "other entries", r.Recorded.Folded, "You raised the supervision of general from record to enforce.")
		})
	}
}

func TestStops(t *testing.T) {
	w := newTenant(t, level.Supported)
	// The agent has a delegation from ben too, but its workload is bound to that of ada.
	w.commit(w.createAgent("refunds", "ben", "treasury")...)
	bound := w.link("ada", "refunds")
	w.commit(w.event(registry.KindAssignLink, &registry.AssignLinkBody{Body: bound}))
	w.bind("refunds", bound)
	w.commit(w.createAgent("helper", "ada", "general")...)
	w.commit(w.createAgent("other", "ben", "treasury")...)

	suspend := w.event(registry.KindSuspend, &registry.StatusBody{ID: idOf("ada"), Reason: "left"})
	for name, c := range map[string]struct {
		events []change.Event
		want   []string
	}{
		"a leaver": {[]change.Event{suspend}, []string{"This stops the workload refunds.", "This stops the agent helper."}},
		"undone":   {[]change.Event{suspend, w.event(registry.KindResume, &registry.StatusBody{ID: idOf("ada"), Reason: "back"})}, nil},
		"unbound":  {[]change.Event{w.event(workload.KindUnbind, &workload.UnbindBody{Name: "refunds"})}, []string{"This stops the workload refunds."}},
		"closed": {[]change.Event{w.event(meterkind.CloseAccount, meterkind.CloseAccountBody{Account: idOf("general")})},
			[]string{"This stops the agent helper."}},
		"the kill switch": {[]change.Event{w.event(oversight.Stop, &oversight.StopBody{})},
			[]string{"This stops the workload refunds.", "This stops the agents helper and other."}},
	} {
		r := w.review(c.events...)
		wantTexts(t, name, texts(r.Stops), c.want...)
		wantTexts(t, name+": warnings", r.Warnings)
	}
}

func TestWhatWasNotCheckedIsAWarning(t *testing.T) {
	w := newTenant(t, level.Supported)
	r := w.review(w.account("a"), w.team("missing", callerteam.Off))
	if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "would now refuse step 2") {
		t.Errorf("got %q, want the refusal of step 2", r.Warnings)
	}

	ctx, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	w.withState(func(state *approvalapi.State) (err error) {
		r, err = (&Plan{Events: []change.Event{w.team("treasury", callerteam.Off)}}).Review(ctx, state, w.reviewer())
		return err
	})
	wantTexts(t, "warnings", r.Warnings, "This request may weaken the control or stop agents in ways that are not shown: the check took too long.")
}

func TestJob(t *testing.T) {
	w := newTenant(t, level.Supported)
	w.commit(w.createAgent("config", "ada", "treasury")...)
	w.bind("config", w.link("ada", "config"))
	token := &registry.Token{ID: nhi.Digest{7}}
	exchange := &workload.ExchangeBody{Name: "config", Token: token.ID}
	w.WithView(w.Tenant, func(v ledger.View) { exchange.Index = v.NextIndex() - 1 })
	claims, digest := approvalapi.NewAddendum([]byte(`{"user":"octo","repository":"acme/config","commit":"4f2a"}`))
	job := access.JobBody{Name: "config", Agent: idOf("config"), Token: token.ID, Claims: digest, Starters: []nhi.ID{idOf("ben")}}
	w.commitAs(w.Node, w.event(workload.KindExchange, exchange), w.event(access.Job, job, claims))

	w.withState(func(state *approvalapi.State) error {
		j := JobOf(state, token)
		if j == nil {
			t.Fatal("got no job")
		}
		d := newDescriber(state, w.Now, nil)
		facts := d.jobFacts(j, idOf("ben"))
		wantTexts(t, "facts", append([]string{facts.Repository, facts.Commit, facts.User}, facts.Starters...), "acme/config", "4f2a", "octo", "ben")
		if !facts.StartedByAdmin || d.jobFacts(j, w.admin.ID).StartedByAdmin {
			t.Error("want only ben to be told that he started the job")
		}
		return nil
	})
}
