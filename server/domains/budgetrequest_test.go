package domains

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	approval "github.com/creto-systems/creto/oversight/kind"
)

// company has a team with a manager, and a personal account below it. Both have a limit of 100.
type company struct {
	*office
	team, personal                     nhi.ID
	admin, manager, outsider, engineer *party
	by, until                          int64
	login                              bool
}

func newCompany(t *testing.T) *company { return newCompanyAt(t, level.BudgetRequests) }

func newCompanyAt(t *testing.T, active uint32) *company {
	c := &company{office: newOffice(t, active), by: 20}
	c.must(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
	member := func() *party { return c.add(registry.Human, roles.Member) }
	c.admin, c.manager, c.outsider, c.engineer = c.add(registry.Human, roles.TenantAdmin), member(), member(), member()
	c.team = c.account(nhi.ID{}, "team")
	c.personal = c.account(c.team, "person")
	c.must(meterkind.Set, limitOf(c.team, 100))
	c.must(meterkind.Set, limitOf(c.personal, 100))
	c.must(approval.SetManagers, &approval.ManagersBody{Account: c.team, Managers: []nhi.ID{c.manager.ID}})
	c.must(approval.SetManagers, &approval.ManagersBody{Account: c.account(nhi.ID{}, "team"), Managers: []nhi.ID{c.outsider.ID}})
	c.until = time.Unix(0, c.Now).Add(10 * 24 * time.Hour).Truncate(time.Second).UnixNano()
	return c
}

// ask requests more. The node lists the outsider as an admin, which the ledger must ignore.
func (c *company) ask(who *party, account nhi.ID) ledger.EventResult {
	return c.do(c.Node, approval.BudgetRequest, &approval.BudgetRequestBody{
		Human: who.ID, Login: c.login, Admins: approval.Union([]nhi.ID{c.admin.ID}, []nhi.ID{c.outsider.ID}),
		Raise: approval.BudgetRaise{Account: account, Meter: "tokens", Period: "total", By: c.by, Until: c.until},
	})
}

func (c *company) request(id uint64) (a *oversight.Approval) {
	c.WithView(c.Tenant, func(v ledger.View) { a, _ = oversight.GetApproval(v, id) })
	return a
}

func (c *company) decide(who *party, choice approval.Choice, ids ...uint64) ledger.EventResult {
	b := &approval.DecideBody{Choice: choice, By: approval.Actor{Human: who.ID, Assurance: approval.AssuranceSession}}
	for _, id := range ids {
		b.Ballots = append(b.Ballots, c.request(id).Ballot())
	}
	return c.do(c.Node, approval.Decide, b)
}

func (c *company) wantLimit(account nhi.ID, want uint64) {
	c.T.Helper()
	c.WithView(c.Tenant, func(v ledger.View) {
		if got := must(New().Meter.QueryQuota(v, account, "tokens", nhi.LinkID{}, c.Now))[0].Limit; got != want {
			c.T.Errorf("got the limit %d, want %d", got, want)
		}
	})
}

func (c *company) wantAsked(id uint64, want ...*party) {
	c.T.Helper()
	got := c.request(id).Eligible
	if len(got) != len(want) || slices.ContainsFunc(want, func(p *party) bool { return !approval.HasID(got, p.ID) }) {
		c.T.Errorf("request %d asks %v, want %d other people", id, got, len(want))
	}
}

func TestManagerRaisesAMembersBudget(t *testing.T) {
	c := newCompany(t)
	id := c.Accepted(c.ask(c.engineer, c.personal)).Index
	c.wantAsked(id, c.manager)
	c.Want(verify.OutcomeExists, c.ask(c.engineer, c.personal))
	c.by = 2000
	typo := c.Accepted(c.ask(c.engineer, c.personal)).Index
	c.by = 20
	id = c.Accepted(c.ask(c.engineer, c.personal)).Index
	c.Accepted(c.decide(c.manager, approval.Approve, typo)) // it was replaced
	c.Want(verify.OutcomeSelfApproval, c.decide(c.engineer, approval.Approve, id))
	c.Want(verify.OutcomeUnauthorized, c.decide(c.outsider, approval.Approve, id))
	c.Accepted(c.decide(c.manager, approval.Deny, id))
	c.wantLimit(c.personal, 100)

	for range 6 { // more than meter.MaxRaises
		id = c.Accepted(c.ask(c.engineer, c.personal)).Index
		c.Accepted(c.decide(c.manager, approval.Approve, id))
	}
	c.Accepted(c.decide(c.admin, approval.Approve, id)) // a late vote raises nothing
	c.wantLimit(c.personal, 220)
	c.wantLimit(c.team, 100)
	if got := c.request(id).State; got != approval.StateExecuted {
		t.Errorf("got the state %v, want executed", got)
	}
	c.Advance(10 * 24 * time.Hour)
	c.wantLimit(c.personal, 100)
}

func TestAdminsDecideWhatManagersCannot(t *testing.T) {
	c := newCompany(t)
	c.wantAsked(c.Accepted(c.ask(c.manager, c.personal)).Index, c.admin)
	c.Want(verify.OutcomeNotFound, c.ask(c.admin, c.team))

	first, second := c.Accepted(c.ask(c.engineer, c.team)).Index, c.Accepted(c.ask(c.manager, c.team)).Index
	c.Want(verify.OutcomeUnauthorized, c.decide(c.manager, approval.Approve, first))
	c.Accepted(c.decide(c.admin, approval.Approve, first, second))
	c.wantLimit(c.team, 140)

	id := c.Accepted(c.ask(c.engineer, c.personal)).Index
	c.Advance(25 * time.Hour)
	c.Tick()
	c.wantAsked(id, c.manager, c.admin)
	c.must(approval.SetManagers, &approval.ManagersBody{Account: c.team})
	c.must(ledger.KindRoleSet, &ledger.RoleSetBody{ID: c.admin.ID, Roles: []roles.Role{roles.Member}})
	c.Want(verify.OutcomeUnauthorized, c.decide(c.manager, approval.Approve, id))
	c.Want(verify.OutcomeUnauthorized, c.decide(c.admin, approval.Approve, id))
}

func TestBudgetRequestEndsWithItsBudget(t *testing.T) {
	c := newCompany(t)
	c.until -= int64(10*24*time.Hour - time.Hour)
	late := c.Accepted(c.ask(c.engineer, c.team)).Index
	id := c.Accepted(c.ask(c.engineer, c.personal)).Index
	c.must(meterkind.Set, &meterkind.QuotaBody{Account: c.personal, Meter: "tokens", Period: meterkind.Total, Mode: meterkind.Remove})
	c.Accepted(c.decide(c.manager, approval.Approve, id))
	c.Want(verify.OutcomeNotFound, c.ask(c.engineer, c.personal))

	c.Advance(time.Hour)
	c.Accepted(c.decide(c.admin, approval.Approve, late))
	c.wantLimit(c.team, 100)
	if failed, expired := c.request(id).State, c.request(late).State; failed != approval.StateFailed || expired != approval.StateExpired {
		t.Errorf("got the states %v and %v, want failed and expired", failed, expired)
	}
}

func TestMoveEndsRequestsAndRaises(t *testing.T) {
	for active, want := range map[uint32]struct {
		state approval.State
		limit uint64
	}{
		level.V5:        {approval.StateExecuted, 140},
		level.TeamMoves: {approval.StateCancelled, 100},
	} {
		c := newCompanyAt(t, active)
		c.Accepted(c.decide(c.manager, approval.Approve, c.Accepted(c.ask(c.engineer, c.personal)).Index))
		id := c.Accepted(c.ask(c.engineer, c.personal)).Index
		ofTeam := c.Accepted(c.ask(c.manager, c.team)).Index

		c.must(meterkind.MoveAccount, &meterkind.MoveAccountBody{Account: c.personal, Parent: c.account(nhi.ID{}, "team")})
		c.decide(c.manager, approval.Approve, id)
		c.wantLimit(c.personal, want.limit)
		if got, other := c.request(id).State, c.request(ofTeam).State; got != want.state || other != approval.StatePending {
			t.Errorf("level %d: got the states %v and %v, want %v and pending", active, got, other, want.state)
		}
	}
}

func TestOldManagerCannotApproveAfterAParentMoves(t *testing.T) {
	c := newCompanyAt(t, level.TeamMoves)
	squad, other := c.account(c.team, "team"), c.account(nhi.ID{}, "team")
	c.must(approval.SetManagers, &approval.ManagersBody{Account: other, Managers: []nhi.ID{c.outsider.ID}})
	c.must(meterkind.MoveAccount, &meterkind.MoveAccountBody{Account: c.personal, Parent: squad})
	id := c.Accepted(c.ask(c.engineer, c.personal)).Index

	c.must(meterkind.MoveAccount, &meterkind.MoveAccountBody{Account: squad, Parent: other})
	c.Want(verify.OutcomeUnauthorized, c.decide(c.manager, approval.Approve, id))
	c.wantAsked(c.Accepted(c.ask(c.engineer, c.personal)).Index, c.outsider)
}

func TestLoginCannotFloodItsManagers(t *testing.T) {
	c := newCompanyAt(t, level.RequestFloods)
	ask := func(login bool) ledger.EventResult {
		c.login, c.by = login, c.by+1
		return c.ask(c.engineer, c.personal)
	}
	var last uint64
	for range 5 {
		last = c.Accepted(ask(true)).Index
	}
	c.Want(verify.OutcomeDenied, ask(true))
	if a := c.request(last); a.State != approval.StatePending || !a.Login {
		t.Errorf("got the state %s and Login %t, want a pending request of a login", a.State, a.Login)
	}
	if c.request(c.Accepted(ask(false)).Index).Login {
		t.Error("a request from the console counts as a login's")
	}
	c.Advance(time.Hour)
	c.Accepted(ask(true))

	c = newCompanyAt(t, level.V5)
	for range 6 {
		c.Accepted(ask(true))
	}
}

func TestFormerManagerReadsOnlyWhatTheyDecided(t *testing.T) {
	c := newCompany(t)
	decided := c.Accepted(c.ask(c.engineer, c.personal)).Index
	c.Accepted(c.decide(c.manager, approval.Deny, decided))
	pending := c.Accepted(c.ask(c.engineer, c.personal)).Index
	if !c.request(pending).Involves(c.manager.ID) {
		t.Fatal("the request does not involve the manager")
	}
	c.must(approval.SetManagers, &approval.ManagersBody{Account: c.team, Managers: []nhi.ID{c.outsider.ID}})
	if c.request(pending).Involves(c.manager.ID) || !c.request(decided).Involves(c.manager.ID) {
		t.Error("want the former manager involved only in the request that they decided")
	}
}
