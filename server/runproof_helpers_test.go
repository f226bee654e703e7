package server

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"time"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// runNode plays a sandbox node and an inference gateway by signing their events.
type runNode struct {
	*receiptTest
	gateway *callSigner
	budget  string // that new runs ask for
}

func newRunNode(g *callSigner) *runNode {
	n := &runNode{receiptTest: &receiptTest{evidenceTest: &evidenceTest{cluster: g.cluster, admin: g.reader, keys: g.trust(g.reader)}}, gateway: g}
	n.template = &kind.TemplateBody{Name: "coder", Image: "host", Digest: nhi.Digest{1}, Class: kind.UserspaceKernel, Resources: kind.DefaultResources()}
	n.byAuthority(kind.SetTemplate, n.template)
	n.node = n.joinNode()
	n.offer()
	return n
}

func (n *runNode) offer() { n.offerFor(int64(10*time.Minute), int64(2*time.Minute)) }

func (n *runNode) offerFor(ttl, lease int64) {
	n.submit(n.admin, n.node.key, n.event(n.Tenant, n.node.id, kind.Offer, &kind.OfferBody{
		Classes: []kind.Class{kind.UserspaceKernel}, Templates: []nhi.Digest{n.template.ID()},
		Capacity: 8, TTL: ttl, Lease: lease,
	}))
}

// playedRun is a run on a runNode.
type playedRun struct {
	*runNode
	id, samples uint64
	by          *strictAgent
	creator     string // the token that started it
	modelToken  nhi.Digest
	actions     cretov1.ApprovalServiceClient
}

func (n *runNode) start(a *strictAgent) *playedRun {
	return n.startWith(a, n.newToken(registry.TokenCreateBody{Agent: a.id, Link: a.link, Account: a.account, Actions: []string{"inference.*", "sandbox.*"}}))
}

func (n *runNode) startWith(a *strictAgent, creator string) *playedRun {
	r := &playedRun{runNode: n, by: a, creator: creator, modelToken: sha256.Sum256([]byte(rand.Text()))}
	secrets, conn := []string{kind.InferenceSecret, kind.RunSecret}, n.dial(0, creator, false)
	created := make(chan error, 1)
	go func() { // it returns after the binding
		_, err := cretov1.NewSandboxSessionServiceClient(conn).CreateSandbox(n.t.Context(), &cretov1.CreateSandboxRequest{
			Tenant: n.Tenant[:], Template: "coder", Secrets: secrets, TimeoutSeconds: 3600, HookClient: "claude", IdempotencyKey: rand.Text(),
			Budget: n.budget,
		})
		created <- err
	}()
	eventually(n.t, "the sandbox", func() bool {
		if len(created) > 0 {
			n.t.Fatalf("CreateSandbox returned before the binding: %v", <-created)
		}
		for _, s := range must(cretov1.NewSandboxServiceClient(conn).ListSandboxes(n.t.Context(), &cretov1.ListSandboxesRequest{Tenant: n.Tenant[:]})).GetSandboxes() {
			if s.GetSession() != nil && s.GetSession().GetReceiptIndex() == 0 && s.GetSession().GetEndedNs() == 0 {
				r.id = s.GetClaim()
			}
		}
		return r.id != 0
	})
	_, leaf := n.logged(r.id)
	receipt := kind.NewReceipt(n.LedgerID, n.Tenant, &kind.Assignment{
		Claim: r.id, Agent: a.id, Link: a.link, Account: a.account, Node: n.node.id, PolicyEpoch: leaf.Epochs.Policy,
		Template: "coder", TemplateID: n.template.ID(), Image: n.template.Digest, Class: n.template.Class,
		Resources: n.template.Resources, Network: kind.NetworkPolicy, Secrets: secrets,
	})
	receipt.Instance, receipt.Runtime = fmt.Sprintf("%032x", r.id), kind.Runtime{Name: "runsc", Version: "1"}
	receipt.Evidence.Kind = kind.EvidenceSoftware
	r.commit(kind.Bind, n.binding(receipt, n.node.key))
	n.check(<-created)

	token := must(registry.NewToken(rand.Reader, n.Tenant))
	r.commit(kind.Token, &kind.TokenBody{Claim: r.id, Token: r.modelToken})
	r.commit(kind.Token, &kind.TokenBody{Claim: r.id, Token: sha256.Sum256([]byte(token)), Actions: true})
	r.actions = cretov1.NewApprovalServiceClient(n.dial(0, token, false))
	return r
}

func (r *playedRun) commit(kindName string, body interface{ Encode() ([]byte, error) }) {
	e := r.event(r.Tenant, r.node.id, kindName, body)
	e.Account = r.by.account
	r.submit(r.admin, r.node.key, e)
}

func (r *playedRun) sample(end kind.End) {
	r.samples++
	r.commit(kind.Sample, &kind.SampleBody{
		Claim: r.id, Sequence: r.samples, End: end, Used: kind.Counters{CPU: 1e3, Wall: 1e3}, Transfers: kind.Transfers{Downloaded: 500, Output: 100},
		Flows: []kind.Flow{
			{Action: kind.ActionConnect, Host: "api.test", Port: 443, Outcome: kind.FlowAllowed, Policies: []string{"api"}, Count: 1},
			{Action: kind.ActionResolve, Host: "other.test", Outcome: kind.FlowDenied, Count: 1},
		},
	})
}

func (r *playedRun) modelEvent(kindName string, body interface{ Encode() ([]byte, error) }) *nhi.Event {
	e := r.event(r.Tenant, r.by.id, kindName, body)
	e.Link, e.Account, e.Gateway = r.by.link, r.by.account, &nhi.Gateway{Token: r.modelToken, Intent: sha256.Sum256(e.ID[:])}
	return e
}

// reserve holds 0.01 USD.
func (r *playedRun) reserve() uint64 {
	return r.submit(r.admin, r.gateway.key, r.modelEvent(meterkind.CallReserve, r.gateway.reservation("main", "", time.Hour))).GetIndex()
}

// settle charges 0.003 USD.
func (r *playedRun) settle(call uint64) {
	r.submit(r.admin, r.gateway.key, r.modelEvent(meterkind.CallSettle, meterkind.CallSettleBody{
		Call: call, Quantities: map[string]uint64{meterkind.TokensInput: 1000}, Dims: map[string]string{meterkind.DimModel: "large"}, Cost: 3e6,
	}))
}

func runAction(operation string, arguments any) *cretov1.ApprovalAction {
	return &cretov1.ApprovalAction{Operation: operation, Parameters: string(must(json.Marshal(arguments))), Erasable: true}
}

func (r *playedRun) ask(action *cretov1.ApprovalAction) (*cretov1.RequestApprovalResponse, error) {
	return r.actions.RequestApproval(r.t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: r.Tenant[:], Action: action, IdempotencyKey: rand.Text(), ExecutionId: rand.Text(),
	})
}

// do requests an action that policy allows, and reports it as executed.
func (r *playedRun) do(operation string, arguments any) uint64 {
	resp := must(r.ask(runAction(operation, arguments)))
	id := resp.GetDetail().GetApproval().GetRequestId()
	r.executed(id, resp.GetClaim().GetFencingToken())
	return id
}

func (r *playedRun) executed(id uint64, fence string) {
	must(r.actions.ReportApproval(r.t.Context(), &cretov1.ReportApprovalRequest{Tenant: r.Tenant[:], RequestId: id, FencingToken: fence, Result: "executed"}))
}
