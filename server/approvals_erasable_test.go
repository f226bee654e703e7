package server

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// erasablePayment is like payment, with arguments that plain parameters cannot hold.
func erasablePayment(amount int, key, execution, more string) string {
	arguments := fmt.Sprintf(`{"amount": %d, "rate": 0.50, "a note": [null, %q]}`, amount, strings.Repeat("x", 100<<10))
	return fmt.Sprintf(`{"action": {"operation": "pay", "parameters": %q, "erasable": true}, "execution_id": "execution number %s"%s%s}`,
		arguments, execution, key, more)
}

func TestErasableActionsWithToken(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 3)
	chains := must(kind.EncodeChains([]kind.Chain{{
		Name: "finance", MinAssurance: kind.AssuranceSession, MaxStanding: int64(time.Hour),
		Steps: []kind.Step{{Eligible: slices.Clone(a.approvers), Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
	}}))
	a.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);
@id("max") @reason("split nothing") forbid (principal, action == Action::"pay", resource) when { context.amount > 1000 };`,
		Soft:   `@id("large") @oversight("finance") forbid (principal, action == Action::"pay", resource) when { context.amount > 100 };`,
		Chains: chains,
	})
	const key = `, "idempotency_key": "shared"`
	bot := a.bot.token

	// Every node gets each of three calls at once, and each call runs once.
	var wg sync.WaitGroup
	allowed := make([]string, 9)
	for i := range allowed {
		worker := *a.budgetTest
		worker.url = a.Servers()[i%3].APIURL() + "/v1/tenants/-"
		wg.Go(func() {
			got := worker.want(bot, "POST /approvals", erasablePayment(1+i/3, key, fmt.Sprint(i), ""), 200, "detail.outcome=claimed")
			if got["allowed"] == "true" {
				allowed[i] = fmt.Sprint(1 + i/3)
			}
		})
	}
	wg.Wait()
	if got := strings.Join(allowed, ""); got != "123" {
		t.Errorf("the calls %s were allowed, want 123", got)
	}

	recorded := a.want(bot, "POST /approvals", erasablePayment(4, key, "a", `, "reserve": [{"currency": "EUR", "amount": "1.50"}]`), 200, "allowed=true")
	path := "/approvals/" + recorded["detail.approval.request_id"]
	a.want(bot, "POST /reservations/"+recorded["claim.reservation_ids.0"]+"/settle", `{"amount": "1"}`, 200, "released=0.50")
	a.want(bot, "POST "+path+"/report", `{"result": "executed", "fencing_token": "`+recorded["claim.fencing_token"]+`"}`, 200, "state=executed")
	a.want(bot, "GET "+path+"/detail", "", 200, "detail.approval.allowed=true", "detail.rules.0.id=all")
	list, err := cretov1.NewOversightServiceClient(a.dial(0, a.ReadToken, false)).ListApprovals(t.Context(),
		&cretov1.ListApprovalsRequest{Tenant: a.Tenant[:], Agent: a.bot.id[:], IncludeAllowed: true})
	if err != nil || len(list.GetApprovals()) != 4 {
		t.Errorf("got %d allowed actions, %v, want 4", len(list.GetApprovals()), err)
	}
	a.want(bot, "POST /approvals", erasablePayment(5000, key, "b", ""), 403, "kind=denied", "detail=forbidden by policies max: split nothing")

	a.relay(0, &kind.StandingBody{
		Agent: a.bot.id, Operation: "pay", Resource: "*", AtMost: []byte(`{"amount":200}`), Uses: 9, Duration: int64(time.Hour), By: a.by(0),
	})
	granted := a.want(bot, "POST /approvals", erasablePayment(200, key, "c", ""), 200, "detail.outcome=approved")["detail.approval.request_id"]
	a.want(bot, "POST /approvals/"+granted+"/claim", erasablePayment(201, "", "d", ""), 409, "kind=digest_mismatch")
	a.want(bot, "POST /approvals/"+granted+"/claim", erasablePayment(200, "", "e", ""), 200)

	pending := a.want(bot, "POST /approvals", erasablePayment(201, key, "f", ""), 200, "detail.outcome=pending")["detail.approval.request_id"]
	id := must(strconv.ParseUint(pending, 10, 64))
	a.approve(1, 1, id)
	a.byAuthority(registry.KindErase, &registry.EraseBody{Index: id})
	a.want(bot, "POST /approvals/"+pending+"/claim", erasablePayment(201, "", "g", ""), 409, "kind=arguments_erased")
	a.want(bot, "POST /approvals", erasablePayment(201, key, "h", ""), 200, "detail.outcome=pending") // the erased one never ran
	a.byAuthority(registry.KindErase, &registry.EraseBody{Index: must(strconv.ParseUint(recorded["detail.approval.request_id"], 10, 64))})
	a.want(bot, "POST /approvals", erasablePayment(4, key, "i", ""), 409, "kind=arguments_erased")
	a.want(bot, "POST /approvals", erasablePayment(4, key, "j", `, "repeatable": true`), 200, "allowed=true")
}
