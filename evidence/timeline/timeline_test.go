package timeline

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	message "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/display"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var (
	bot, ada, team, node = nhi.ID{1}, nhi.ID{2}, nhi.ID{3}, nhi.ID{4}
	known                = map[nhi.ID][2]string{bot: {"bot", "agent"}, ada: {"ada", "human"}, team: {"support", "team"}}
)

// fakeLog serves the reads of a Reader. Every event is related to the subject.
type fakeLog struct {
	grpc.ClientConnInterface
	t         testing.TB
	views     []*cretov1.EventView
	leaves    []*verify.Leaf
	open      []*cretov1.OpenCall
	approvals map[uint64]*cretov1.Approval
	details   map[uint64]*cretov1.ApprovalDetail
	noBodies  bool
	read      atomic.Int64 // events returned
}

func newLog(t testing.TB) *fakeLog {
	l := &fakeLog{t: t, approvals: map[uint64]*cretov1.Approval{}}
	l.add(node, "first", verify.OutcomeAccepted, struct{}{}, nil)
	return l
}

func (l *fakeLog) add(by nhi.ID, kind string, outcome verify.OutcomeCode, body, detail any, quantities ...verify.Quantity) uint64 {
	l.t.Helper()
	index := uint64(len(l.views))
	leaf := &verify.Leaf{
		V: 1, Index: index, Time: int64(index+1) * 1e9, Kind: kind, Agent: by, Account: team, Outcome: verify.Outcome{Code: outcome},
		Quantities: quantities, Assurance: verify.AssuranceSelf, ID: [16]byte{1}, Payload: nhi.Digest{1}, Signature: nhi.Digest{1},
	}
	view := &cretov1.EventView{Index: index, Payload: canon.MustMarshal(body)}
	var err error
	if b, ok := body.(meter.UsageBody); ok {
		view.Payload, err = b.Encode()
	}
	if err == nil {
		view.Leaf, err = leaf.AppendTo(nil)
	}
	if err != nil {
		l.t.Fatal(err)
	}
	if detail != nil {
		view.Detail = canon.MustMarshal(detail)
	}
	l.views, l.leaves = append(l.views, view), append(l.leaves, leaf)
	return index
}

func (l *fakeLog) Invoke(_ context.Context, method string, req, reply any, _ ...grpc.CallOption) error {
	switch res := reply.(type) {
	case *cretov1.ListEventsResponse:
		return l.list(req.(*cretov1.ListEventsRequest), res)
	case *cretov1.GetMeterResponse:
		if req.(*cretov1.GetMeterRequest).GetName() != "stored" {
			return status.Error(codes.NotFound, "no such meter")
		}
		res.Meter = &cretov1.Meter{Unit: "GB", Scale: 2}
	case *cretov1.ListCallsResponse:
		res.Calls = l.open
	case *cretov1.GetApprovalResponse:
		if res.Approval = l.approvals[req.(*cretov1.GetApprovalRequest).GetRequestId()]; res.Approval == nil {
			return status.Error(codes.NotFound, "no such request")
		}
	case *cretov1.DescribeApprovalResponse:
		if res.Detail = l.details[req.(*cretov1.DescribeApprovalRequest).GetRequestId()]; res.Detail == nil {
			return status.Error(codes.PermissionDenied, "no details")
		}
	case *cretov1.GetEventResponse:
		return status.Error(codes.PermissionDenied, "no addenda")
	case *cretov1.GetNamesResponse:
		for _, id := range req.(*cretov1.GetNamesRequest).GetIds() {
			if o, ok := known[nhi.ID(id)]; ok {
				res.Objects = append(res.Objects, &cretov1.NamedObject{Id: id, Name: o[0], Type: o[1]})
			}
		}
	default:
		return status.Error(codes.Unimplemented, method)
	}
	return nil
}

func (l *fakeLog) list(req *cretov1.ListEventsRequest, res *cretov1.ListEventsResponse) error {
	if req.GetWithPayload() && l.noBodies {
		return status.Error(codes.PermissionDenied, "no payloads")
	}
	f := req.GetFilter()
	var matches []*cretov1.EventView
	for i, leaf := range l.leaves {
		if i > 0 && leaf.Index >= f.GetFromIndex() && (f.GetToIndex() == 0 || leaf.Index < f.GetToIndex()) && (f.GetKind() == "" || f.GetKind() == leaf.Kind) &&
			(f.GetWithRelated() || len(f.GetAgent()) == 0 || nhi.ID(f.GetAgent()) == leaf.Agent) {
			view := l.views[i]
			if !req.GetWithPayload() {
				view = &cretov1.EventView{Index: view.GetIndex(), Leaf: view.GetLeaf()}
			}
			matches = append(matches, view)
		}
	}
	if req.GetNewestFirst() {
		slices.Reverse(matches)
	}
	from, _ := strconv.Atoi(req.GetCursor())
	to := min(from+int(req.GetPageSize()), len(matches))
	if res.Events = matches[from:to]; to < len(matches) {
		res.NextCursor = strconv.Itoa(to)
	}
	l.read.Add(int64(to - from))
	return nil
}

func call(model string) meter.CallReserveBody {
	return meter.CallReserveBody{
		Deployment: "main", Revision: [8]byte{1}, Model: model, DataClass: 1, Book: nhi.Digest{1}, Currency: "USD", MaxCost: 5e8,
		Timeout: int64(time.Minute), Replica: [8]byte{1}, Session: "s1",
	}
}

func (l *fakeLog) settle(kind string, index, cost uint64) uint64 {
	tokens := map[string]uint64{meter.TokensInput: 1200, meter.TokensCacheRead: 300, meter.TokensOutput: 40}
	return l.add(bot, kind, verify.OutcomeAccepted, meter.CallSettleBody{Call: index, Quantities: tokens, Cost: cost}, nil, meter.CallQuantities(tokens, "USD", cost)...)
}

func request(operation, parameters string) oversight.RequestBody {
	return oversight.RequestBody{
		Action:   oversight.Action{Operation: operation, Resource: "account:" + team.String(), Parameters: []byte(parameters), Agent: bot},
		Rendered: nhi.Digest{1},
	}
}

func (l *fakeLog) allow(operation, parameters string) uint64 {
	opened := oversight.Opened{Request: uint64(len(l.views)), Claimed: &oversight.Claimed{}}
	l.approvals[opened.Request] = &cretov1.Approval{State: "claimed"}
	return l.add(bot, oversight.Request, verify.OutcomeAccepted, request(operation, parameters), opened)
}

func (l *fakeLog) report(index uint64, result oversight.Result, state oversight.State) {
	l.approvals[index].State = state.String()
	l.add(bot, oversight.Report, verify.OutcomeAccepted, oversight.ReportBody{Request: index, Token: oversight.FencingToken{1}, Result: result}, oversight.Reported{Request: index, Counted: true, State: state})
}

func (l *fakeLog) countTool(tool string, cost uint64) {
	one := verify.Quantity{Meter: "tool_calls", N: 1}
	body := meter.UsageBody{Quantities: []verify.Quantity{one}, Dims: []meter.Dim{{Name: "server", Value: "crm"}, {Name: "tool", Value: tool}}}
	if cost == 0 {
		l.add(bot, meter.Usage, verify.OutcomeQuotaExhausted, body, meter.Refusal{Account: team, Meter: "tool_calls", Limit: 2, Want: 1, Period: meter.Day, Hint: "wait"})
	} else {
		l.add(bot, meter.Usage, verify.OutcomeAccepted, body, nil, verify.Quantity{Meter: "cost_usd", N: cost}, one)
	}
}

// busyDay interleaves the steps of many kinds of action.
func busyDay(t testing.TB) *fakeLog {
	const ok = verify.OutcomeAccepted
	l := newLog(t)
	slow, lost, byHand := l.add(bot, meter.CallReserve, ok, call("large"), nil), l.add(bot, meter.CallReserve, ok, call("small"), nil), l.add(bot, meter.CallReserve, ok, call("small"), nil)
	l.open = []*cretov1.OpenCall{{Id: lost, Model: "small", Unresolved: true, Reason: "the stream broke", MaxCost: "0.5", Currency: "USD"}}
	refund := l.add(bot, oversight.Request, ok, request("mcp.crm.refund", `{"order":7}`), oversight.Opened{Request: 4})
	first, second, third := l.allow("mcp.crm.find", `{"q":"a"}`), l.allow("mcp.crm.find", `{"q":"b"}`), l.allow("mcp.crm.find", `{"q":"c"}`)
	shell := l.allow("tool.Bash", `{"command":"ls -la`+strings.Repeat(`\n`, 120)+`rm -rf /"}`)
	l.countTool("find", 1e6)
	l.countTool("find", 2e6)
	l.countTool("find", 0)
	l.report(second, oversight.ResultExecuted, oversight.StateExecuted)
	l.report(first, oversight.ResultExecuted, oversight.StateExecuted)
	l.report(third, oversight.ResultFailed, oversight.StateFailed)
	l.report(shell, oversight.ResultFailed, oversight.StateFailed)
	l.add(bot, meter.CallSettle, ok, meter.CallSettleBody{Call: lost, Unresolved: true, Reason: "the stream broke"}, nil)
	l.add(bot, meter.CallReserve, verify.OutcomeQuotaExhausted, call("large"), meter.Refusal{Account: team, Meter: "cost_usd", Limit: 1e9, Remaining: 249_977_500, Want: 500_022_500, Period: meter.Day, Hint: "wait"})
	l.add(bot, oversight.Request, verify.OutcomeDenied, request("deploy", `{}`), ledger.PolicyRefusal{Policies: []string{"no-fridays"}})
	l.add(bot, message.Send, ok, message.SendBody{To: ada, Size: 90}, nil)
	l.add(bot, "future.kind", ok, struct{}{}, nil)
	l.add(node, oversight.Stop, ok, oversight.StopBody{Agent: bot, By: oversight.Actor{Human: ada, Assurance: oversight.AssuranceSession}}, nil)
	l.add(node, oversight.Stop, verify.OutcomeUnauthorized, oversight.StopBody{Resume: true, By: oversight.Actor{Human: ada, Assurance: oversight.AssuranceSession}}, nil)
	erasable := request("tool.Read", `{}`)
	erasable.Action.Arguments = nhi.Digest{9}
	l.add(bot, oversight.Request, ok, erasable, oversight.Opened{})
	l.approvals[refund] = &cretov1.Approval{Votes: []*cretov1.Vote{{Approver: ada[:], Decision: "approve", Counted: true, Index: 22}}}
	l.add(bot, oversight.Claim, ok, oversight.ClaimBody{Request: refund}, nil)
	l.add(bot, meter.Usage, ok, meter.UsageBody{Quantities: []verify.Quantity{{Meter: "searches", N: 1500}}}, nil)
	l.countTool("refund", 3e6)
	l.report(refund, oversight.ResultExecuted, oversight.StateExecuted)
	l.settle(meter.CallSettle, slow, 12_500_000)
	l.settle(meter.CallResolved, byHand, 1e9)
	l.countTool("alone", 4e6)
	return l
}

func lines(rows []Row) (out []string) {
	for _, r := range rows {
		cost, currency := r.Cost.Cells()
		out = append(out, fmt.Sprintf("%d%v|%s|%s|%s|%s|%s|%s", r.Index, r.Events, r.Actor, r.Text, r.Status, r.Note(), r.Tokens(), cost+currency))
	}
	return out
}

func readPage(t *testing.T, l *fakeLog, q Query) *Page {
	t.Helper()
	q.Identity = bot
	p, err := (&Reader{Conn: l}).Page(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestOneRowPerAction(t *testing.T) {
	want := []string{
		`1[28]|bot|Called large|done||1,500 in, 40 out|0.0125USD`,
		`2[]|bot|Called small|unresolved|The stream broke; 0.5 USD is held||`,
		`3[29]|bot|Called small|resolved||1,500 in, 40 out|1USD`,
		`4[22 26]|bot|Ran mcp.crm.refund (order: 7)|done|Request 4; Approved by ada||0.003USD`,
		`5[9]|bot|Ran mcp.crm.find (q: "a")|done|Request 5||0.001USD`,
		`6[10]|bot|Ran mcp.crm.find (q: "b")|done|Request 6||0.002USD`,
		`7[11]|bot|Tried to run mcp.crm.find (q: "c")|refused|Request 7; Cannot record 1 tool_calls: account support has 0 left of 2 tool_calls/day||`,
		`8[]|bot|Ran the command "ls -la\n[119 blank lines]\nrm -rf /"|failed|Request 8||`,
		`17[]|bot|Tried to call large|refused|Cannot reserve 0.50 USD: account support has 0.25 left of 1.00 USD/day||`,
		`18[]|bot|Tried to run deploy|refused|Forbidden by policies no-fridays||`,
		`19[]|bot|Sent a message to ada|done|||`,
		`20[]|bot|Recorded future.kind|done|||`,
		`21[]|ada|Stopped bot with the kill switch|done|||`,
		`22[]|aqaaaaaaaaaaaaaaaaaaaaaaaa|Tried to clear the kill switch for all agents|refused|Unauthorized||`,
		`23[]|bot|Was allowed to run tool.Read|recorded|Your roles do not permit reading the arguments||`,
		`25[]|bot|Used 1,500 searches|done|||`,
		`30[]|bot|Used 1 tool_calls of alone|done|||0.004USD`,
	}
	l := busyDay(t)
	if diff := cmp.Diff(want, lines(readPage(t, l, Query{}).Rows)); diff != "" {
		t.Fatalf("rows (-want +got):\n%s\n%s", diff, strings.Join(lines(readPage(t, l, Query{}).Rows), "\n"))
	}
	for limit := 1; limit < len(want); limit++ {
		var forward, backward []string
		for q := (Query{Limit: limit}); ; {
			p := readPage(t, l, q)
			if forward, q.Start = append(forward, lines(p.Rows)...), p.Later; q.Start == 0 {
				break
			}
		}
		for q := (Query{Limit: limit, Before: 1000}); q.Before != 0; {
			p := readPage(t, l, q)
			backward, q.Before = append(lines(p.Rows), backward...), p.Earlier
		}
		if diff := cmp.Diff(want, forward) + cmp.Diff(want, backward); diff != "" {
			t.Errorf("pages of %d (-want +got):\n%s", limit, diff)
		}
	}
}

func TestSignerCannotNameAnotherPersonAsActor(t *testing.T) {
	l := newLog(t)
	l.add(bot, oversight.Stop, verify.OutcomeAccepted, oversight.StopBody{Agent: bot, By: oversight.Actor{Human: ada}}, nil)
	if got := readPage(t, l, Query{}).Rows[0].Actor.ID; got != bot {
		t.Errorf("got the actor %s, want the signer %s", got, bot)
	}
}

func TestRequestsHaveDeclaredUnitsAndAccountNames(t *testing.T) {
	l := newLog(t)
	open := func(operation, parameters string) uint64 {
		return l.add(bot, oversight.Request, verify.OutcomeAccepted, request(operation, parameters), oversight.Opened{Request: uint64(len(l.views))})
	}
	byPolicy, byTool := open("pay", `{"amount":60000}`), open("refund", `{"amount":250}`)
	open(meter.Raise, `{"by":50000000000,"meter":"cost_usd","period":"day","reason":"launch","seconds":3600}`)
	l.details = map[uint64]*cretov1.ApprovalDetail{
		byPolicy: {Rules: []*cretov1.PolicyRule{{Id: "pay", Text: `@amount("amount: EUR, scale 2") @summary("pay {amount}") forbid (principal, action, resource);`}}},
		byTool:   {Memory: []string{display.UnitReference + "amount: USD, scale 2"}},
	}
	events, err := (&Reader{Conn: l}).Describe(t.Context(), l.views[1:]...)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"Asked for approval to pay 600.00 EUR",
		"Asked for approval to run refund (amount: 250 [2.50 USD, says the agent])",
		`Asked for approval to raise the budget of account "support": +50.00 USD/day for 1 hour`,
	}
	for name, rows := range map[string][]Row{"events": events, "timeline": readPage(t, l, Query{}).Rows} {
		var got []string
		for _, r := range rows {
			got = append(got, r.Text.String())
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestRefusedAmountNeverSeemsToFit(t *testing.T) {
	for _, c := range [][4]uint64{
		{100_022_500, 49_977_500, 1e8, 5e7},
		{101_200_000, 100_100_000, 101e6, 1e8},
		{22_500, 0, 20_000, 0},
		{1<<64 - 1, 1, 1<<64 - 1, 1},
	} {
		if want, left := roundApart(c[0], c[1], "USD"); want != c[2] || left != c[3] {
			t.Errorf("roundApart(%d, %d) = %d, %d; want %d, %d", c[0], c[1], want, left, c[2], c[3])
		}
	}
}

func TestTotals(t *testing.T) {
	totals, err := (&Reader{Conn: busyDay(t)}).Totals(t.Context(), Query{Identity: bot, Limit: 2})
	if err != nil {
		t.Fatal(err)
	}
	cost, _ := totals.Cost.Cells()
	got := fmt.Sprint(totals.Actions, totals.ModelCalls, totals.ToolCalls, totals.Refused, totals.Unresolved, totals.Partial, " ", cost, " ", totals.Held.Phrase())
	if want := "17 3 5 4 1 false 1.0225 plus up to 0.5 USD unresolved"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWithoutBodiesEachCallIsOneRow(t *testing.T) {
	l := busyDay(t)
	l.noBodies = true
	calls := slices.DeleteFunc(readPage(t, l, Query{}).Rows, func(r Row) bool { return r.Category != ModelCall })
	want := []string{
		"2[]|bot|Called small|unresolved|The stream broke; 0.5 USD is held||",
		"17[]|bot|Tried to call a model|refused|Quota exhausted||",
		"28[]|bot|Finished a model call|done||1,500 in, 40 out|0.0125USD",
		"29[]|bot|A model call was resolved|done||1,500 in, 40 out|1USD",
	}
	if diff := cmp.Diff(want, lines(calls)); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
}

func TestPageDoesNotReadTheRestOfTheLog(t *testing.T) {
	read := func(later int) int64 {
		l := busyDay(t)
		for range later {
			l.settle(meter.CallSettle, l.add(bot, meter.CallReserve, verify.OutcomeAccepted, call("small"), nil), 1)
		}
		readPage(t, l, Query{Limit: 10})
		return l.read.Load()
	}
	if small, large := read(300), read(3000); small != large {
		t.Errorf("a page read %d events of a short log and %d of a long one, want the same", small, large)
	}
}

func TestDays(t *testing.T) {
	for _, c := range []struct{ zone, text, from, to string }{
		{"UTC", "yesterday", "2027-03-27T00:00:00Z", "2027-03-28T00:00:00Z"},
		{"Europe/Berlin", "today", "2027-03-28T00:00:00+01:00", "2027-03-29T00:00:00+02:00"},
		{"America/Sao_Paulo", "2018-11-04", "2018-11-04T01:00:00-02:00", "2018-11-05T00:00:00-02:00"},
	} {
		zone, err := Zone(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		day, err := ParseTime(c.text, time.Date(2027, 3, 28, 12, 0, 0, 0, zone))
		if from, to := Day(day); err != nil || from.Format(time.RFC3339) != c.from || to.Format(time.RFC3339) != c.to {
			t.Errorf("%s in %s: got %v to %v (%v), want %s to %s", c.text, c.zone, from, to, err, c.from, c.to)
		}
	}
}

// FuzzDescribe gives every kind a body that a refused event could have.
func FuzzDescribe(f *testing.F) {
	for _, view := range busyDay(f).views {
		f.Add(view.GetPayload(), view.GetDetail())
	}
	f.Fuzz(func(t *testing.T, body, detail []byte) {
		for _, kind := range kinds.Names() {
			l := newLog(t)
			view := l.views[l.add(bot, kind, verify.OutcomeInvalid, struct{}{}, nil)]
			view.Payload, view.Detail = body, detail
			rows, err := (&Reader{Conn: l}).Describe(t.Context(), view)
			if err != nil {
				t.Fatal(err)
			}
			if text := rows[0].Text.String() + rows[0].Note(); rows[0].Text.String() == "" || strings.ContainsAny(text, "\n\x1b\u202e") {
				t.Errorf("%s: got %q, want one line of visible text", kind, text)
			}
			Fields(view)
		}
	})
}

func TestScaledAmountsAreInTheirUnit(t *testing.T) {
	l := newLog(t)
	used := []verify.Quantity{{Meter: "stored", N: 250}, {Meter: "tickets", N: 1200}}
	l.add(bot, meter.Usage, verify.OutcomeAccepted, meter.UsageBody{Quantities: used}, nil, used...)
	l.add(bot, meter.Reserve, verify.OutcomeAccepted, meter.ReserveBody{Meter: "stored", Want: 50, Min: 50, TTL: 1e9}, nil)
	rows, err := (&Reader{Conn: l}).Describe(t.Context(), l.views[1:]...)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"Used 2.5 GB of stored, 1,200 tickets", "Reserved up to 0.5 GB of stored"} {
		if got := rows[i].Text.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
