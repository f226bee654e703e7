package server

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/authn"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// approvalTest has two agents with tokens, and three approvers of whom two must approve a payment above 100.
type approvalTest struct {
	*budgetTest
	approvers []nhi.ID
}

func newApprovalTest(t *testing.T, nodes int) *approvalTest {
	return newApprovalTestOn(t, DevConfig{Nodes: nodes})
}

func newApprovalTestOn(t *testing.T, config DevConfig) *approvalTest {
	b := &budgetTest{cluster: startDev(t, config), client: &http.Client{Transport: new(http.Transport)}}
	t.Cleanup(b.client.CloseIdleConnections)
	b.url = b.Servers()[0].APIURL() + "/v1/tenants/-"
	actions := []string{"approval.*", "pay", meterkind.Close, meterkind.Reserve, meterkind.Usage}
	b.bot, b.other = b.holder(registry.Agent, nhi.ID{1}, actions), b.holder(registry.Agent, nhi.ID{2}, actions)
	a := &approvalTest{budgetTest: b}
	for range 3 {
		id, _ := b.register(b.dial(0, b.ReadToken, false), registry.Human)
		a.approvers = append(a.approvers, id)
	}
	chains, err := kind.EncodeChains([]kind.Chain{{
		Name: "finance", MinAssurance: kind.AssuranceSession,
		Steps: []kind.Step{{Eligible: slices.Clone(a.approvers), Approve: 2, Deny: 1, Timeout: int64(time.Hour)}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	b.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);
@id("max") forbid (principal, action == Action::"pay", resource) when { context.amount > 1000 };`,
		Soft:   `@id("large") @oversight("finance") forbid (principal, action == Action::"pay", resource) when { context.amount > 100 };`,
		Chains: chains,
	})
	return a
}

// payment returns a request body with the bot's payment and more JSON members.
func (a *approvalTest) payment(amount, more string) string {
	return fmt.Sprintf(`{"action": {"operation": "pay", "resource": "account:%s", "parameters": %q}, %s}`, a.bot.account, `{"amount": `+amount+`}`, more)
}

// open requests a payment of 500 and returns the request's ID and path.
func (a *approvalTest) open(more string) (uint64, string) {
	a.t.Helper()
	text := a.want(a.bot.token, "POST /approvals", a.payment("500", more), 200, "detail.outcome=pending")["detail.approval.request_id"]
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		a.t.Fatal(err)
	}
	return id, "/approvals/" + text
}

func (a *approvalTest) relay(node int, body kind.Body, addenda ...nhi.Addendum) {
	a.t.Helper()
	if _, err := a.Servers()[node].newApprovalService().Relay(a.t.Context(), a.Tenant, body, addenda...); err != nil {
		a.t.Errorf("%s: %v", body.Kind(), err)
	}
}

func (a *approvalTest) by(approver int) kind.Actor {
	return kind.Actor{Human: a.approvers[approver], Assurance: kind.AssuranceSession}
}

func (a *approvalTest) approve(node, approver int, id uint64) {
	a.t.Helper()
	body := &kind.DecideBody{Choice: kind.Approve, By: a.by(approver)}
	if err := a.Servers()[node].newApprovalService().Current(a.t.Context(), a.Tenant, func(s *approvalapi.State) error {
		request, _ := oversight.GetApproval(s.View, id)
		body.Ballots = []kind.Ballot{request.Ballot()}
		return nil
	}); err != nil {
		a.t.Error(err)
	}
	a.relay(node, body)
}

func TestOversight01ConcurrentVotesAndClaims(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 3)
	id, path := a.open(`"idempotency_key": "k"`)
	a.approve(0, 0, id)
	var wg sync.WaitGroup
	wg.Go(func() { a.approve(1, 1, id) })
	wg.Go(func() { a.approve(2, 2, id) })
	wg.Wait()
	a.want(a.bot.token, "GET "+path+"/detail", "", 200, "detail.outcome=approved", "detail.votes.#=3", "detail.votes.2.counted=false")
	grants, err := cretov1.NewEventServiceClient(a.dial(0, a.ReadToken, false)).ListEvents(t.Context(),
		&cretov1.ListEventsRequest{Tenant: a.Tenant[:], Filter: &cretov1.EventFilter{Kind: kind.Granted}})
	if err != nil || len(grants.GetEvents()) != 1 {
		t.Errorf("got %d grants, %v, want 1", len(grants.GetEvents()), err)
	}

	a.want(a.other.token, "POST "+path+"/claim", a.payment("500", `"execution_id": "stolen grant 0123"`), 404)
	statuses := make([]int, 3)
	for i, s := range a.Servers() {
		worker := *a.budgetTest
		worker.url = s.APIURL() + "/v1/tenants/-"
		wg.Go(func() {
			statuses[i], _ = worker.call(a.bot.token, "POST "+path+"/claim", a.payment("500", fmt.Sprintf(`"execution_id": "execution number %d"`, i)))
		})
	}
	wg.Wait()
	if slices.Sort(statuses); !slices.Equal(statuses, []int{200, 409, 409}) {
		t.Errorf("got statuses %v, want one claim", statuses)
	}
}

func TestApprovalsWithToken(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 1)
	bot, key := a.bot.token, `"idempotency_key": "k"`
	a.want(bot, "POST /approvals", a.payment("5", key), 200, "allowed=true")
	a.want(bot, "POST /approvals", a.payment("5000", key), 403, "kind=denied", "detail=forbidden by policies max")
	a.want(bot, "POST /approvals", a.payment("5.5", key), 403, "kind=denied")
	a.want(bot, "POST /approvals", a.payment("five", key), 400, "erasable_supported=true")
	a.want(a.tokenOf(a.bot, meterkind.Usage), "POST /approvals", a.payment("500", key), 403, "kind=scope")

	more := key + `, "reason": "why", "memory": ["doc:1"], "checkpoint": "c3RhdGU=", "reserve": [{"currency": "EUR", "amount": "1.50"}]`
	id, path := a.open(more)
	if again, _ := a.open(key); again != id {
		t.Errorf("the same key opened request %d after %d", again, id)
	}
	detail := "GET " + path + "/detail"
	a.want(bot, detail, "", 200, "detail.reason=why", "detail.memory.0=doc:1", "detail.checkpoint=c3RhdGU=", "detail.rules.0.id=large", "detail.delegation.#=2")
	a.want(a.other.token, detail, "", 403)

	token, digest := authn.NewSessionToken(a.Tenant)
	a.relay(0, &kind.SessionBody{Human: a.approvers[0], Token: digest, Duration: int64(time.Hour), Method: kind.SignInDev})
	console := cretov1.NewApprovalServiceClient(a.dial(0, token, false))
	seen, err := console.DescribeApproval(t.Context(), &cretov1.DescribeApprovalRequest{Tenant: a.Tenant[:], RequestId: id})
	if err != nil || seen.GetDetail().GetReason() != "why" || seen.GetDetail().GetCheckpoint() != nil {
		t.Errorf("an approver got %v, %v, want the reason without the checkpoint", seen, err)
	}
	asOfWhen(t, "DescribeApproval", seen.GetRead(), true)

	// A question ends the wait, and a retried answer is stored once.
	var wg sync.WaitGroup
	wg.Go(func() { a.want(bot, detail+"?wait_ms=50000", "", 200, "detail.comments.0.text=which invoice?") })
	question, text := approvalapi.NewAddendum([]byte("which invoice?"))
	a.relay(0, &kind.CommentBody{Request: id, Text: text, By: a.by(0)}, question)
	wg.Wait()
	for range 2 {
		a.want(bot, "POST "+path+"/comments", `{"text": "17", `+key+`}`, 200)
	}
	a.want(bot, detail+"?wait_ms=1&known_comments=2", "", 200, "detail.comments.#=2", "detail.comments.1.from_agent=true")

	claim := func(amount, execution string, status int, pairs ...string) map[string]string {
		t.Helper()
		return a.want(bot, "POST "+path+"/claim", a.payment(amount, `"execution_id": "execution number `+execution+`"`), status, pairs...)
	}
	claim("500", "1", 403, "kind=not_approved")
	a.approve(0, 0, id)
	a.approve(0, 1, id)
	claim("501", "2", 409, "kind=digest_mismatch")

	// The kill switch stops claims and reservations, but usage that has happened is still recorded.
	a.relay(0, &kind.StopBody{Agent: a.bot.id, By: a.by(0)})
	claim("500", "3", 403, "kind=stopped")
	a.want(bot, "POST /reservations", reservation("r", "0.10", "EUR"), 403, "detail=quota.reserve refused: a kill switch stops this agent; "+
		"ask an administrator or approver, who can run `creto kill-switch list`; whoever set the kill switch, or a tenant admin, can run `creto kill-switch clear AGENT` (or `--all`)")
	a.want(a.other.token, "POST /reservations", reservation("r", "0.10", "EUR"), 200)
	a.want(bot, "POST /usage", `{"usage": [{"id": "u", "quantities": [{"meter": "tokens", "n": 1}]}]}`, 200, "results.0.outcome=accepted")
	a.relay(0, &kind.StopBody{Agent: a.bot.id, Resume: true, By: a.by(0)})

	bot = a.tokenOf(a.bot, "approval.*", meterkind.Close, meterkind.Reserve) // the grant survives a rotation
	claimed := claim("500", "4", 200, "reservation_ids.#=1")
	claim("500", "4", 200, "fencing_token="+claimed["fencing_token"])
	claim("500", "5", 409, "kind=already_claimed")
	a.want(bot, "POST /reservations/"+claimed["reservation_ids.0"]+"/settle", `{"amount": "1"}`, 200, "released=0.50")
	report := `{"fencing_token": "` + claimed["fencing_token"] + `", "result": `
	for range 2 {
		a.want(bot, "POST "+path+"/report", report+`"executed"}`, 200, "state=executed")
	}
	a.want(bot, "POST "+path+"/report", report+`"failed"}`, 409)
	a.want(bot, "POST "+path+"/cancel", `{}`, 409)

	_, path = a.open(`"idempotency_key": "another"`)
	for range 2 {
		a.want(bot, "POST "+path+"/cancel", `{}`, 200)
	}
}
