package server

import (
	"bytes"
	"crypto/rand"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

var recordDir = flag.String("record", "", "directory to which TestRecordEvidenceVectors writes its files")

const vectorBook = `{"id": "models", "currency": "USD", "effective": "1970-01-01T00:00:00Z", "charges": [
	{"id": "negotiated", "meter": "llm_tokens_output", "where": {"model": ["gpt-5"]}, "tiers": [{"price": "10", "per": "3000000"}]},
	{"id": "other", "meter": "llm_tokens_input", "ceiling": true, "tiers": [{"price": "0.0001"}]}],
	"model_table": {"fallbacks": {"llm_tokens_reasoning": "llm_tokens_output"}, "providers": {"acme": ["openai"]},
		"families": [{"newest": "openai/gpt-5", "factor": "2"}],
		"models": [{"names": ["openai/gpt-5"], "rates": [
			{"prices": {"llm_tokens_input": "0.000003", "llm_tokens_output": "0.000015"}},
			{"where": {"service_tier": ["batch"]}, "prices": {"llm_tokens_input": "0.0000015"}}]}]}}`

// recorder collects the evidence files of one cluster.
type recorder struct {
	*evidenceTest
	gateway *callSigner
	files   map[string][]byte
}

// TestRecordEvidenceVectors makes the files of test/vectors/evidence/cluster. Those whose names start
// with "bad-" prove a record that does not add up, and all others must verify.
func TestRecordEvidenceVectors(t *testing.T) {
	lane.Volume(t)
	e := newEvidenceTest(t)
	other := e.identity(registry.Agent, `{"name":"other"}`)
	s := &strictTenant{
		cluster: e.cluster, reader: e.admin, me: &strictAgent{id: e.bot.id, link: e.link, account: e.Tenant},
		other: &strictAgent{id: other.id, link: e.delegate(e.admin, e.ada.id, e.ada.key, other.id, other.key), account: e.Tenant},
	}
	r := &recorder{e, s.newCallSignerWithBook(vectorBook), map[string][]byte{}}
	r.calls()
	r.toolActions()
	r.votes()
	r.budgetRequest()
	r.ownerConfirmations()
	for name, file := range r.files {
		if _, err := evidence.VerifyStream(t.Context(), bytes.NewReader(file), e.keys, evidence.Options{}); (err != nil) != strings.HasPrefix(name, "bad-") {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if *recordDir != "" {
		r.files["trust.txt"] = e.keys.Format()
		for name, file := range r.files {
			e.check(os.WriteFile(filepath.Join(*recordDir, name), file, 0o644))
		}
	}
}

func (r *recorder) keepCall(name string, call uint64) {
	e, _, err := modelcall.Fetch(r.t.Context(), r.auditor, r.Tenant, call, modelcall.FetchOptions{Names: true})
	r.check(err)
	r.files[name+".creto-call"] = must(e.Encode())
}

func (r *recorder) keep(name string, request uint64) {
	r.files[name+".creto-approval"] = r.fetch(request)
}

// call reserves a call of a model and sends its settlements.
func (r *recorder) call(model string, spare bool, settlements ...meterkind.CallSettleBody) uint64 {
	body := r.gateway.reservation("main", "", time.Hour)
	if body.Provider, body.Model = "acme", model; spare {
		body.Spare = 1
	}
	call := r.gateway.relay(r.gateway.me, meterkind.CallReserve, body)
	for _, s := range settlements {
		s.Call = call
		r.gateway.relay(r.gateway.me, meterkind.CallSettle, s)
	}
	return call
}

// usageOf returns a settlement of 1,000 input tokens.
func usageOf(model string, cost uint64) meterkind.CallSettleBody {
	return meterkind.CallSettleBody{
		Quantities: map[string]uint64{meterkind.TokensInput: 1000}, Cost: cost,
		Dims: map[string]string{meterkind.DimProvider: "acme", meterkind.DimModel: model},
	}
}

func (r *recorder) calls() {
	settled := usageOf("gpt-5", 3_816_667)
	settled.Quantities[meterkind.TokensOutput], settled.Quantities["llm_tokens_reasoning"] = 200, 10
	settled.Prompt = must(modelcall.Digest([modelcall.SaltSize]byte{7}, strings.NewReader("question")))
	settled.Response = must(modelcall.Digest([modelcall.SaltSize]byte{7}, strings.NewReader("answer")))
	r.keepCall("settled", r.call("gpt-5", false, settled))

	batch, fallback := usageOf("gpt-5", 1_500_000), usageOf("gpt-6", 6_000_000)
	batch.Dims["service_tier"] = "batch"
	items := meterkind.CallSettleBody{Quantities: map[string]uint64{meterkind.TokensInput: 2000}, Dims: batch.Dims, Cost: 7_500_000}
	for _, b := range []meterkind.CallSettleBody{batch, fallback} {
		items.Items = append(items.Items, meterkind.CallItem{Quantities: b.Quantities, Dims: b.Dims, Cost: b.Cost})
	}
	spare := usageOf("gpt-5", 3_000_000)
	spare.Sent = r.Clock.Now().UnixNano()
	r.keepCall("spare", r.call("gpt-5", true, spare))
	r.keepCall("spare-unused", r.call("gpt-5", true, meterkind.CallSettleBody{Unused: true}))

	hold := meterkind.CallSettleBody{Unresolved: true, HoldCost: 5_000_000, HoldBounds: map[string]uint64{meterkind.TokensInput: 70}}
	broken := r.call("gpt-5", false, hold)
	r.keepCall("unresolved", broken)
	charge := usageOf("gpt-5", hold.HoldCost)
	charge.Call, charge.Quantities = broken, map[string]uint64{meterkind.TokensInput: 70, meterkind.TokensOutput: 0}
	r.byAuthority(meterkind.CallResolve, &charge)
	r.keepCall("resolved", broken)

	r.keepCall("bad-cost", r.call("gpt-5", false, usageOf("gpt-5", 3_000_001)))
	r.keepCall("bad-model", r.call("gpt-5", false, fallback))
	r.keepCall("bad-ceiling", r.call("unlisted", false, usageOf("unlisted", 100_000_000)))
	r.keepCall("several-models", r.call("gpt-5", false, items))
}

func (r *recorder) toolActions() {
	proposal := usageOf("gpt-5", 3_000_000)
	proposal.ToolCalls = []nhi.Digest{kind.CallDigest("call_1")}
	r.call("gpt-5", false, proposal)
	allowed, err := r.agent.RequestApproval(r.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: r.Tenant[:], IdempotencyKey: rand.Text(), ExecutionId: rand.Text(), CallId: "call_1",
		Action: &cretov1.ApprovalAction{Operation: "tool.Bash", Resource: "shell", Parameters: `{"command":"git push\n# é","timeout":0.10}`, Erasable: true},
	})
	r.check(err)
	id := allowed.GetDetail().GetApproval().GetRequestId()
	r.report(id, allowed.GetClaim().GetFencingToken(), "executed")
	r.keep("allowed", id)

	first, _ := r.callWithArguments("one", `{"note":"MARKER"}`, 0)
	r.suggestArguments(first, `{"note":"MARKER 2"}`)
	r.keep("edited", first)
	second, _ := r.callWithArguments("one", `{"note":"MARKER 2"}`, first)
	r.byAuthority(registry.KindErase, &registry.EraseBody{Index: second})
	r.expectErased(first, "edited")
	r.keep("erased", first)
}

func (r *recorder) votes() {
	r.keep("passkeys", r.executed())
	denied := r.open("one")
	r.decide(r.bob, kind.AssuranceSlack, kind.Deny, denied)
	r.keep("denied", denied)
	r.act(r.bob, kind.AssuranceSession, &kind.StandingBody{
		Agent: r.bot.id, Operation: "one", Resource: "invoice:*", AtMost: []byte(`{"amount":900}`), Uses: 1, Duration: int64(time.Hour),
	})
	r.keep("standing", r.open("one"))
}

func (r *recorder) budgetRequest() {
	team, personal := nhi.ID{1}, nhi.ID{2}
	r.byAuthority(ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true})
	r.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"})
	r.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: personal, Parent: team, Type: "person"})
	r.byAuthority(meterkind.Set, meterkind.QuotaBody{Account: personal, Meter: "cost_usd", Period: meterkind.Total, Limit: 1e9, Mode: meterkind.Block})
	r.byAuthority(kind.SetManagers, &kind.ManagersBody{Account: team, Managers: []nhi.ID{r.bob.id}})
	reason, digest := approvalapi.NewAddendum([]byte("a migration"))
	until := r.Clock.Now().Add(240 * time.Hour).Truncate(time.Second).UnixNano()
	opened, err := r.service.Relay(r.t.Context(), r.Tenant, &kind.BudgetRequestBody{
		Human: r.ada.id, Reason: digest, Raise: kind.BudgetRaise{Account: personal, Meter: "cost_usd", Period: "total", By: 20e9, Until: until},
	}, reason)
	r.check(err)
	r.decide(r.bob, kind.AssuranceSession, kind.Approve, opened.Index)
	r.keep("budget", opened.Index)
}

func (r *recorder) ownerConfirmations() {
	r.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`,
		Soft: `@id("unlisted") @oversight("owner") forbid (principal, action == Action::"tool.Fetch", resource);`,
	})
	prompted, confirmed := r.open("tool.Fetch"), r.open("tool.Fetch")
	_, err := r.agent.ClaimApproval(r.t.Context(), &cretov1.ClaimApprovalRequest{
		Tenant: r.Tenant[:], RequestId: prompted, Action: r.detail(prompted).GetAction(), ExecutionId: rand.Text(), Prompted: true,
	})
	r.check(err)
	r.keep("owner-prompt", prompted)
	r.decide(r.ada, kind.AssuranceSession, kind.Approve, confirmed)
	r.claim(confirmed)
	r.keep("owner", confirmed)
	r.act(r.ada, kind.AssuranceSession, &kind.StandingBody{Agent: r.ada.id, Operation: "tool.Fetch", Always: true})
	r.keep("owner-always", r.open("tool.Fetch"))
}
