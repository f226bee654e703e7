package server

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/evidence/activity"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// toolTenant is a memberTenant whose agents can record tool calls.
type toolTenant struct {
	*memberTenant
	agents map[*person]cretov1.ApprovalServiceClient
}

func startToolTenant(t *testing.T) *toolTenant {
	s := &toolTenant{startMemberTenant(t), make(map[*person]cretov1.ApprovalServiceClient)}
	for _, p := range []*person{s.ada, s.bob} {
		token := s.newToken(registry.TokenCreateBody{Agent: p.agent.id, Link: p.agent.link, Account: p.agent.account, Actions: []string{"approval.*"}})
		s.agents[p] = cretov1.NewApprovalServiceClient(s.dial(0, token, false))
	}
	return s
}

// callTool records a call of a person's agent. It returns the request's ID, or 0 if it was refused.
func (s *toolTenant) callTool(p *person, tool, arguments string) uint64 {
	res, err := s.agents[p].RequestApproval(s.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: s.Tenant[:], IdempotencyKey: rand.Text(), ExecutionId: rand.Text(),
		Action: &cretov1.ApprovalAction{Operation: tool, Resource: "account:" + p.agent.account.String(), Parameters: arguments, Erasable: true},
	})
	if err != nil && tool != "tool.Never" {
		s.t.Error(err)
	}
	return res.GetDetail().GetApproval().GetRequestId()
}

// search runs a whole search, and also returns the number of its requests.
func (c *cluster) search(token string, search activity.Search) (_ *activity.Search, steps int) {
	c.t.Helper()
	search.Conn, search.Tenant, search.Limit = c.dial(0, token, false), c.Tenant[:], 10_000
	if err := search.Run(c.t.Context(), func(_, _ uint64) { steps++ }); err != nil {
		c.t.Fatal(err)
	}
	return &search, steps
}

func TestSearchToolCalls(t *testing.T) {
	lane.Integration(t)
	s := startToolTenant(t) // each agent has one pending payment
	s.byAuthority(kind.Publish, &kind.PublishBody{Chains: must(kind.EncodeChains(nil)), Hard: `@id("all") permit (principal, action, resource);
@id("never") forbid (principal, action == Action::"tool.Never", resource);`})
	s.callTool(s.ada, "tool.Bash", `{"command":"=curl <b>\u001b[2J"}`)
	s.callTool(s.ada, "tool.Never", `{"command":"curl forbidden"}`)
	s.byAuthority(registry.KindErase, &registry.EraseBody{Index: s.callTool(s.bob, "tool.Bash", `{"command":"curl gone"}`)})
	sales := newID(t)
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: sales, Type: "team"})
	s.byAuthority(meterkind.MoveAccount, &meterkind.MoveAccountBody{Account: s.bob.agent.account, Parent: sales})
	s.callTool(s.bob, "mcp.files.write", `{"path":"/etc/hosts","content":"curl"}`)

	investigator := s.newPerson("investigator", roles.Investigator)
	all, approver, later := investigator.session, s.newPerson("approver", roles.Approver).session, time.Now().Add(time.Hour).UnixNano()
	type counts struct{ matched, hidden, erased uint64 }
	for name, tc := range map[string]struct {
		token  string
		search activity.Search
		want   counts
	}{
		"everything":           {all, activity.Search{}, counts{6, 0, 0}},
		"words":                {all, activity.Search{Words: "CURL"}, counts{3, 0, 1}},
		"tool":                 {all, activity.Search{Words: "bash curl"}, counts{1, 0, 1}},
		"erased":               {all, activity.Search{Words: "gone"}, counts{0, 0, 1}},
		"file":                 {all, activity.Search{File: "etc/hosts"}, counts{1, 0, 1}},
		"allowed":              {all, activity.Search{Outcome: "allowed"}, counts{3, 0, 0}},
		"denied":               {all, activity.Search{Outcome: "denied", Words: "curl"}, counts{1, 0, 0}},
		"denying rule":         {all, activity.Search{Decision: "policy-denied", Rule: "never"}, counts{1, 0, 0}},
		"allowing rule":        {all, activity.Search{Decision: "policy-allowed", Rule: "all"}, counts{3, 0, 0}},
		"member's unknown IDs": {s.ada.session, activity.Search{Team: s.ada.id[:], Decider: sales[:]}, counts{}},
		"person":               {all, activity.Search{Person: s.ada.id[:]}, counts{3, 0, 0}},
		"team at that time":    {all, activity.Search{Team: sales[:]}, counts{1, 0, 0}},
		"future":               {all, activity.Search{From: later}, counts{}},
		"before the log":       {all, activity.Search{To: 1}, counts{}},
		"member":               {s.ada.session, activity.Search{Words: "curl"}, counts{2, 0, 0}},
		"agent":                {s.bob.agent.token, activity.Search{Words: "curl"}, counts{1, 0, 1}},
		"manager":              {s.newManager("manager", s.team).session, activity.Search{Team: s.team[:]}, counts{}},
		"right guess":          {approver, activity.Search{Words: "forbidden"}, counts{0, 1, 1}},
		"wrong guess":          {approver, activity.Search{Words: "absent"}, counts{0, 1, 1}},
	} {
		found, _ := s.search(tc.token, tc.search)
		if got := (counts{uint64(len(found.Calls)), found.Last.Hidden, found.Last.Erased}); got != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
		asOfWhen(t, "SearchToolCalls", found.Last.Read, true)
	}

	for _, bad := range []activity.Search{{Outcome: "fine"}, {Decision: "fine"}, {File: "*.js"}, {File: "a?.js"}, {Person: sales[:]}, {Decider: sales[:]}, {Team: s.ada.id[:]},
		{Cursor: "7"}, {Cursor: "7-0-0-0-0x"}, {From: 2, To: 1}, {Person: s.ada.agent.id[:]}} {
		bad.Conn, bad.Tenant = s.reader, s.Tenant[:]
		if err := bad.Step(t.Context()); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%+v: got %v, want invalid argument", bad, err)
		}
	}

	first := activity.Search{Conn: s.reader, Tenant: s.Tenant[:], Words: "curl", Limit: 2}
	s.noError(first.Step(t.Context()))
	if rest, _ := s.search(all, activity.Search{Words: "curl", Cursor: first.Cursor}); len(rest.Calls) != 1 || rest.Last.Matched != 3 || rest.Last.Erased != 1 {
		t.Errorf("from a cursor: got %v, want the last match and the whole search's counts", rest.Last)
	}

	open := s.console(t, investigator)
	if page := open(200, "activity", url.Values{"q": {"curl"}}); !strings.Contains(page, "&lt;b&gt;") || strings.Contains(page, "\x1b") {
		t.Errorf("want the command as inert text:\n%s", page)
	}
	if file := open(200, "activity", url.Values{"q": {"curl"}, "format": {"csv"}}); !strings.Contains(file, "'=curl") || strings.Contains(file, "\x1b") {
		t.Errorf("want the command as an inert cell:\n%s", file)
	}
	if file := open(200, "events?changes=on&format=csv", nil); strings.Count(file, kind.Publish) != 2 || strings.Contains(file, kind.Request) ||
		!strings.Contains(file, ledger.KindRoleSet) || !strings.Contains(file, meterkind.Set) {
		t.Errorf("want only the changes:\n%s", file)
	}
}

func TestSearchByDecision(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	e.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`,
		Soft: `@id("unlisted") @oversight("owner") forbid (principal, action == Action::"tool.Fetch", resource);
@id("force") @oversight("one") forbid (principal, action == Action::"tool.Push", resource);`,
		Chains: must(kind.EncodeChains([]kind.Chain{{
			Name: "one", MinAssurance: kind.AssuranceSession, BreakGlass: []nhi.ID{e.dee.id},
			Steps: []kind.Step{{Eligible: []nhi.ID{e.bob.id}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
		}})),
	})
	decided := func(operation string, by *namedIdentity, choice kind.Choice) uint64 {
		id := e.open(operation)
		e.decide(by, kind.AssuranceSession, choice, id)
		return id
	}
	approved, denied, emergency := decided("tool.Push", e.bob, kind.Approve), decided("tool.Push", e.bob, kind.Deny), e.open("tool.Push")
	e.enroll(e.dee)
	e.decide(e.dee, kind.AssurancePasskey, kind.BreakGlass, emergency)
	e.report(approved, e.claim(approved), "failed")
	confirmed, refused := decided("tool.Fetch", e.ada, kind.Approve), decided("tool.Fetch", e.ada, kind.Deny)
	pending, prompted := e.open("tool.Push"), e.open("tool.Fetch")
	must(e.agent.ClaimApproval(t.Context(), &cretov1.ClaimApprovalRequest{
		Tenant: e.Tenant[:], RequestId: prompted, Action: e.detail(prompted).GetAction(), ExecutionId: rand.Text(), Prompted: true,
	}))
	e.act(e.ada, kind.AssuranceSession, &kind.StandingBody{Agent: e.ada.id, Operation: "tool.Fetch", Always: true})
	always := e.open("tool.Fetch")

	all, _ := e.search(e.ReadToken, activity.Search{})
	got := make(map[uint64]string)
	for _, call := range all.Calls {
		got[call.Index] = fmt.Sprint(call.Decision, " ", call.DecidedBy, call.Rules)
	}
	if want := map[uint64]string{
		approved: "approved [bob] [force]", denied: "denied [bob] [force]", emergency: "break-glass [dee] [force]", pending: "none [] [force]",
		confirmed: "owner-confirmed [ada] [unlisted]", refused: "owner-denied [ada] [unlisted]",
		prompted: "owner-prompted [] [unlisted]", always: "owner-always [ada] [unlisted]",
	}; !maps.Equal(got, want) {
		t.Errorf("got the decisions %v, want %v", got, want)
	}
	for name, tc := range map[string]struct {
		search activity.Search
		want   []uint64
	}{
		"a second person": {activity.Search{Outcome: "approved"}, []uint64{emergency, approved}},
		"a prompt":        {activity.Search{Decision: "owner-prompted"}, []uint64{prompted}},
		"a decider":       {activity.Search{Decider: e.bob.id[:]}, []uint64{denied, approved}},
		"a rule":          {activity.Search{Rule: "unlisted", Outcome: "denied"}, []uint64{refused}},
	} {
		found, _ := e.search(e.ReadToken, tc.search)
		var got []uint64
		for _, call := range found.Calls {
			got = append(got, call.Index)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got the calls %v, want %v", name, got, tc.want)
		}
	}
	released, _ := all.CSV(false)
	header, rows := all.CSV(true)
	if len(released) != 8 || !slices.Equal(header[:8], released) || !slices.Equal(rows[len(rows)-1][8:11], []string{"approved", "bob", "force"}) {
		t.Errorf("got the columns %q and the rows %q, want the details after the 8 released ones", header, rows)
	}
}

func TestSearchNamesUnrecordedTeams(t *testing.T) {
	lane.Integration(t)
	s := startToolTenant(t)
	sales := newID(t)
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: sales, Type: "team"})
	// set returns the time of the change.
	set := func(team nhi.ID, supervision string) int64 {
		s.byAuthority(kind.SetTeam, &kind.TeamBody{Account: team, Supervision: supervision})
		req := &cretov1.ListEventsRequest{Tenant: s.Tenant[:], Filter: &cretov1.EventFilter{Kind: kind.SetTeam}, NewestFirst: true, PageSize: 1}
		return must(verify.DecodeLeaf(must(cretov1.NewEventServiceClient(s.reader).ListEvents(t.Context(), req)).Events[0].Leaf)).Time
	}
	set(sales, "off")
	set(s.team, "enforce")
	lowered, raised := set(s.team, "off"), set(s.team, "record")
	investigator := s.newPerson("investigator", roles.Investigator)
	all, salesName := investigator.session, fmt.Sprintf("%q", sales.String())
	for name, tc := range map[string]struct {
		token  string
		search activity.Search
		want   string
	}{
		"company":        {all, activity.Search{From: raised}, salesName},
		"team":           {all, activity.Search{Team: s.team[:]}, `"engineering" (part of the period)`},
		"below the team": {all, activity.Search{Team: s.ada.agent.account[:], From: lowered, To: raised}, `"engineering"`},
		"before":         {all, activity.Search{Team: s.team[:], To: lowered}, ""},
		"after":          {all, activity.Search{Team: s.team[:], From: raised}, ""},
		"member":         {s.ada.session, activity.Search{Team: sales[:]}, ""},
		"agent":          {s.ada.agent.token, activity.Search{}, ""},
	} {
		found, _ := s.search(tc.token, tc.search)
		_, got, _ := strings.Cut(strings.Join(found.Notes, "\n"), "file edits of ")
		if got, _, _ = strings.Cut(got, ", because"); got != tc.want {
			t.Errorf("%s: got the teams %s, want %s", name, got, tc.want)
		}
	}
	if page := s.console(t, investigator)(200, "activity", nil); !strings.Contains(page, "because supervision was off") {
		t.Errorf("want the note on the page:\n%s", page)
	}
	if page := s.console(t, s.ada)(200, "timeline?session=bobs", nil); !strings.Contains(page, "You cannot see other people") {
		t.Errorf("want the limit of a member's timeline:\n%s", page)
	}
}

func TestSessionOfTwoTeams(t *testing.T) {
	lane.Integration(t)
	s := startMemberTenant(t)
	outsider := s.newAgent(t, 20) // Bob's, in no team
	s.byAuthority(registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: sha256.Sum256(outsider.id[:]), Agent: outsider.id, Link: outsider.link, Account: outsider.account,
		Actions: []string{"inference.*"}, Expires: time.Now().Add(time.Hour).UnixNano(),
	})
	dims := map[string]string{meterkind.DimModel: "large", meterkind.DimSession: "shared"}
	for _, agent := range []*strictAgent{outsider, s.ada.agent} {
		reservation := s.calls.reservation("main", "shared", time.Hour)
		s.calls.relay(agent, meterkind.CallSettle, meterkind.CallSettleBody{
			Call: s.calls.relay(agent, meterkind.CallReserve, reservation), Quantities: map[string]uint64{meterkind.TokensInput: 1000}, Dims: dims, Cost: 3e6,
		})
	}
	for _, reader := range []*person{s.newPerson("investigator", roles.Investigator), s.newManager("manager", s.team)} {
		conn := s.dial(0, reader.session, false)
		search := activity.Search{Conn: conn, Tenant: s.Tenant[:], Team: s.team[:], Limit: 10}
		got := must(search.Sessions(t.Context(), func(ctx context.Context, req *cretov1.QueryCostRequest) (*cretov1.QueryCostResponse, error) {
			return cretov1.NewCostServiceClient(conn).QueryCost(ctx, req)
		}))
		if len(got) != 1 || got[0].Person != s.ada.id {
			t.Errorf("%s: got %+v, want the session under Ada", reader.name, got)
		}
	}
}

func TestManyToolCalls(t *testing.T) {
	lane.Volume(t)
	const workers, each = 30, 70
	s := startToolTenant(t)
	s.callTool(s.ada, "tool.Bash", `{"command":"needle"}`)
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for i := range each {
				s.callTool(s.bob, "tool.Bash", fmt.Sprintf(`{"command":"echo %d"}`, i))
			}
		})
	}
	wg.Wait()
	if found, steps := s.search(s.ReadToken, activity.Search{Words: "needle"}); steps != 2 || len(found.Calls) != 1 || found.Last.Searched != workers*each+3 {
		t.Errorf("got %q in %d requests, want every call searched once, in two", found.Notes, steps)
	}
	if found, steps := s.search(s.ada.session, activity.Search{Words: "needle"}); steps != 1 || found.Last.Searched+found.Last.Hidden != 2 {
		t.Errorf("got %q in %d requests, want only her two calls read", found.Notes, steps)
	}

	// With their signatures, 1,000 of these events exceed the 4 MiB of a message.
	req := &cretov1.ListEventsRequest{Tenant: s.Tenant[:], Filter: &cretov1.EventFilter{Kind: kind.Request}, PageSize: 1000, WithPayload: true}
	listed, pages := 0, 0
	for more := true; more; more = req.Cursor != "" {
		res := must(cretov1.NewEventServiceClient(s.reader).ListEvents(t.Context(), req))
		if proto.Size(res) > 4<<20 {
			t.Errorf("got a page of %d bytes", proto.Size(res))
		}
		listed, pages, req.Cursor = listed+len(res.Events), pages+1, res.NextCursor
	}
	file := s.console(t, s.newPerson("auditor", roles.Auditor))(200, "events?format=csv&kind="+kind.Request, nil)
	if exported := strings.Count(file, kind.Request); listed != workers*each+3 || exported != listed || pages <= 3 {
		t.Errorf("got %d events in %d pages and %d in the export, want all, in shortened pages", listed, pages, exported)
	}
}

func TestSearchNamesExpiredAndPrunedCalls(t *testing.T) {
	lane.Integration(t)
	a := newArgumentsTest(t, 1)
	a.mustRequest(a.action(5, 100), 0)
	a.byAuthority(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{
		{Class: ledger.RetainApprovals, Days: 365}, {Class: ledger.RetainArguments, Days: 1},
	}})
	for _, step := range []struct {
		days time.Duration
		note string
	}{{2, "Not searched: 1 whose arguments"}, {370, "retention has pruned"}} {
		a.Clock.Advance(step.days * 24 * time.Hour)
		eventually(t, step.note, func() bool {
			_, _ = a.Servers()[0].retain(t.Context(), billingHolds{})
			found, _ := a.search(a.ReadToken, activity.Search{Words: argumentsMarker})
			return len(found.Calls) == 0 && strings.Contains(fmt.Sprint(found.Notes), step.note)
		})
	}
}
