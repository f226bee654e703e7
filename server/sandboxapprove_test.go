package server

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// offeringNode joins a sandbox node that runs nothing, and offers templates in its name.
func (a *approvalTest) offeringNode(templates ...nhi.Digest) (*grpc.ClientConn, nhi.Signer) {
	t := a.t
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	bundle, err := os.ReadFile(a.AdminSVID.Bundle)
	check(err)
	joined := a.join(a.dial(0, "", true), &JoinConfig{Addr: a.Servers()[0].GRPCAddr(), Bundle: bundle, Dir: filepath.Join(t.TempDir(), "s"), Role: "sandbox"})
	source, err := spiffe.OpenSource(time.Now, "dev.creto.internal", datadir.SVIDFiles(filepath.Join(joined.Dir, datadir.SVIDDir)))
	check(err)
	file, _, err := keyfile.Read(filepath.Join(joined.Dir, "keys", "node.key"), nil)
	check(err)
	key, err := file.Private()
	check(err)
	eventually(t, "the sandbox node to be a member", func() bool { return a.Servers()[0].isMember(joined.NodeID, registry.RoleSandbox) })
	cc := a.dialAs(0, source, "", true)
	offer := &kind.OfferBody{Classes: []kind.Class{kind.UserspaceKernel}, Templates: templates, Capacity: 4, TTL: int64(10 * time.Minute), Lease: int64(10 * time.Minute)}
	_, err = cretov1.NewSandboxNodeServiceClient(cc).OfferSandboxes(t.Context(),
		&cretov1.OfferSandboxesRequest{Tenant: a.Tenant[:], Envelope: a.sign(key, a.event(a.Tenant, joined.NodeID, kind.Offer, offer))})
	check(err)
	return cc, key
}

// boundSandbox creates a sandbox with a token, and binds it as its node.
func (a *approvalTest) boundSandbox(token string, node *grpc.ClientConn, key nhi.Signer) uint64 {
	created := make(chan error, 1)
	sessions := cretov1.NewSandboxSessionServiceClient(a.dial(0, token, false))
	go func() {
		_, err := sessions.CreateSandbox(a.t.Context(), &cretov1.CreateSandboxRequest{Tenant: a.Tenant[:], Template: "python", IdempotencyKey: "bound"})
		created <- err
	}()
	var assignment *kind.Assignment
	eventually(a.t, "the sandbox to be assigned", func() bool {
		_ = a.Servers()[0].newApprovalService().Current(a.t.Context(), a.Tenant, func(s *approvalapi.State) error {
			for _, n := range sandbox.Nodes(s.View) {
				for _, i := range sandbox.Running(s.View, n.ID) {
					assignment = i.Assignment()
				}
			}
			return nil
		})
		return assignment != nil || len(created) > 0
	})
	if assignment != nil {
		receipt := kind.NewReceipt(a.LedgerID, a.Tenant, assignment)
		receipt.Instance, receipt.Evidence.Kind = strings.Repeat("1", 32), kind.EvidenceSoftware
		body, err := receipt.Sign(a.t.Context(), key)
		if err != nil {
			a.t.Fatal(err)
		}
		bind := a.event(a.Tenant, assignment.Node, kind.Bind, body)
		bind.Account = assignment.Account
		a.submit(node, key, bind)
	}
	if err := <-created; err != nil {
		a.t.Fatal(err)
	}
	return assignment.Claim
}

func TestSupervisedSandboxGetsNoModelSecret(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 1)
	actions := []string{"inference.*", "sandbox.*", authn.ToolActions}
	create := func(token string, secrets ...string) error {
		request := &cretov1.CreateSandboxRequest{Tenant: a.Tenant[:], Template: "missing", Secrets: secrets}
		_, err := cretov1.NewSandboxSessionServiceClient(a.dial(0, token, false)).CreateSandbox(t.Context(), request)
		return err
	}
	refused := func(err error) bool { return status.Convert(err).Message() == authn.NoSandboxHook }
	plain := a.holder(registry.Agent, nhi.ID{3}, actions)
	supervised := a.holder(registry.Agent, nhi.ID{4}, append(actions, authn.SupervisedAction))
	if err := create(supervised.token, kind.InferenceSecret); !refused(err) || status.Code(err) != codes.PermissionDenied {
		t.Errorf("a supervised agent with the secret: got %v, want the refusal", err)
	}
	if err := create(supervised.token, kind.InferenceSecret, kind.RunSecret); !strings.Contains(fmt.Sprint(err), "can run only Claude Code") {
		t.Errorf("a supervised run without a hook: got %v, want the refusal", err)
	}
	if refused(create(supervised.token)) || refused(create(plain.token, kind.InferenceSecret)) {
		t.Error("a sandbox without the secret, or of an agent without supervision, was refused too")
	}
}

func TestApproveEgress(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 1)
	publish := func(softID string, moreSoft ...string) {
		chains, err := oversightkind.EncodeChains([]oversightkind.Chain{{
			Name: "ops", MinAssurance: oversightkind.AssuranceSession,
			Steps: []oversightkind.Step{{Eligible: a.approvers[:1], Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		a.byAuthority(oversightkind.Publish, &oversightkind.PublishBody{
			Hard: `@id("all") permit (principal, action, resource);
@id("api") permit (principal, action in Action::"egress", resource == Resource::"api.test") when { context.method == "GET" };`,
			Soft:   `@id("` + softID + `") @oversight("ops") forbid (principal, action in Action::"egress", resource);` + strings.Join(moreSoft, ""),
			Chains: chains,
		})
	}
	publish("first")
	template := &kind.TemplateBody{Name: "python", Image: "host", Digest: nhi.Digest{1}, Class: kind.UserspaceKernel, Resources: kind.DefaultResources()}
	a.byAuthority(kind.SetTemplate, template)
	node, key := a.offeringNode(template.ID())
	otherNode, _ := a.offeringNode()
	bot := a.holder(registry.Agent, nhi.ID{3}, []string{"approval.*", "egress.*", "pay", "sandbox.*"})
	claim := a.boundSandbox(bot.token, node, key)

	request := func(action, host string, sandbox uint64) *cretov1.ApproveEgressRequest {
		return &cretov1.ApproveEgressRequest{
			Tenant: a.Tenant[:], Claim: claim, Action: action, Resource: host, Parameters: fmt.Sprintf(`{"host": %q, "port": 443, "sandbox": %d}`, host, sandbox),
		}
	}
	connect := request(kind.ActionConnect, "api.test", claim)
	ask := func(wantState string) uint64 {
		t.Helper()
		resp, err := cretov1.NewSandboxNodeServiceClient(node).ApproveEgress(t.Context(), connect)
		if err != nil || resp.GetState() != wantState || resp.GetApproved() != (wantState == "executed") {
			t.Fatalf("got %v, %v, want %s", resp, err, wantState)
		}
		return resp.GetRequestId()
	}
	refused := func(name string, cc *grpc.ClientConn, req *cretov1.ApproveEgressRequest, want codes.Code) {
		t.Helper()
		if _, err := cretov1.NewSandboxNodeServiceClient(cc).ApproveEgress(t.Context(), req); status.Code(err) != want {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	refused("another node", otherNode, connect, codes.NotFound)
	refused("the agent", a.dial(0, bot.token, false), connect, codes.PermissionDenied)
	refused("another action", node, request("pay", "api.test", claim), codes.InvalidArgument)
	refused("another sandbox", node, request(kind.ActionConnect, "api.test", claim+1), codes.InvalidArgument)
	refused("a host without a permit", node, request(kind.ActionConnect, "other.test", claim), codes.PermissionDenied)

	first := ask("pending")
	if again := ask("pending"); again != first {
		t.Errorf("a retry opened request %d after %d", again, first)
	}
	a.want(bot.token, fmt.Sprintf("GET /approvals/%d/detail", first), "", 200, "detail.action.resource=api.test", "detail.rules.0.id=first")
	a.approve(0, 0, first)
	if used := ask("executed"); used != first {
		t.Errorf("used request %d, want %d", used, first)
	}

	// An approval is used once, and a call waits for the next decision.
	second := ask("pending")
	connect.WaitMs = 25_000
	go a.approve(0, 0, second)
	if used := ask("executed"); used != second || second == first {
		t.Errorf("got requests %d and %d after %d, want one new request", second, used, first)
	}
	connect.WaitMs = 0

	// The erasure of a used request does not block the next one.
	a.byAuthority(registry.KindErase, &registry.EraseBody{Index: first})

	// A denial stands until the soft policies change.
	third := ask("pending")
	denial := &oversightkind.DecideBody{Choice: oversightkind.Deny, By: a.by(0)}
	if err := a.Servers()[0].newApprovalService().Current(t.Context(), a.Tenant, func(s *approvalapi.State) error {
		request, _ := oversight.GetApproval(s.View, third)
		denial.Ballots = []oversightkind.Ballot{request.Ballot()}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	a.relay(0, denial)
	ask("denied")
	ask("denied")
	publish("second")
	fourth := ask("pending")

	// A request outlasts a change of other rules, and one that is void gets a successor.
	publish("second", `@id("other") @oversight("ops") forbid (principal, action == Action::"pay", resource);`)
	if same := ask("pending"); same != fourth {
		t.Errorf("got request %d after another rule was added, want %d", same, fourth)
	}
	publish("renamed")
	if next := ask("pending"); next == fourth {
		t.Errorf("got the void request %d, want a new one", next)
	}
	eventually(t, "the void request to end", func() bool {
		return a.want(bot.token, fmt.Sprintf("GET /approvals/%d/detail", fourth), "", 200)["detail.outcome"] == "cancelled"
	})

	// The node's own token replaces the creator's, which a login or workload lets expire.
	text, err := registry.NewToken(rand.Reader, a.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	_, digest, _ := registry.ParseToken(text)
	reader := a.dial(0, a.ReadToken, false)
	info, err := cretov1.NewSandboxServiceClient(reader).GetSandbox(t.Context(), &cretov1.GetSandboxRequest{Tenant: a.Tenant[:], Claim: claim})
	if err != nil {
		t.Fatal(err)
	}
	issue := a.event(a.Tenant, nhi.ID(info.GetSandbox().GetNode()), kind.Token, &kind.TokenBody{Claim: claim, Token: digest, Actions: true})
	issue.Account = nhi.ID(info.GetSandbox().GetAccount())
	a.submit(node, key, issue)
	publish("third")
	opened, err := cretov1.NewSandboxNodeServiceClient(node).ApproveEgress(metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+text), connect)
	if err != nil {
		t.Fatal(err)
	}
	event, err := cretov1.NewEventServiceClient(reader).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: a.Tenant[:], Index: opened.GetRequestId()})
	if err != nil || !bytes.Contains(event.GetEvent().GetLeaf(), digest[:]) {
		t.Errorf("got %v, %v, want a request with the node's token", event, err)
	}

	end := a.event(a.Tenant, a.Authority, kind.Kill, &kind.KillBody{Claim: claim})
	a.submit(a.dial(0, a.ReadToken, false), a.AuthorityKey, end)
	refused("a sandbox that was killed", node, connect, codes.FailedPrecondition)
}
