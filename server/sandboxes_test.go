package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/test/lane"
)

var testTemplate = &kind.TemplateBody{Name: "python", Image: "host", Digest: nhi.Digest{1}, Class: kind.UserspaceKernel, Resources: kind.DefaultResources()}

// The test plays the sandbox node, and answers each relayed call with the path of its request.
func TestSandboxAPI(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 1)
	bot, other := a.holder(registry.Agent, nhi.ID{3}, []string{"sandbox.*"}), a.holder(registry.Agent, nhi.ID{4}, []string{"sandbox.*"})
	service, _ := a.register(a.dial(0, a.ReadToken, false), registry.Service)
	a.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: service, Roles: []roles.Role{roles.TenantAdmin}})
	admin := a.agentToken(service, "sandbox.*")

	const create = `{"template": "python"}`
	template := `{"template": {"name": "python", "image": "host", "digest": "sha256:01` + strings.Repeat("0", 62) + `"}}`
	a.want(bot.token, "POST /sandboxes", create, 404, "kind=no_template")
	a.want(bot.token, "POST /sandbox-templates", template, 403)
	a.want(admin, "POST /sandbox-templates", template, 200, "template.isolation=userspace-kernel")
	a.want(a.bot.token, "POST /sandboxes", create, 403, "kind=denied")
	a.want(bot.token, "POST /sandboxes", create, 429, "kind=no_capacity")

	node, key := a.offeringNode(testTemplate.ID())
	a.want(admin, "GET /sandbox-templates", "", 200, "pools.0.nodes=1")
	a.want(bot.token, "POST /sandboxes", `{"template": "python", "isolation": "vm"}`, 400, "kind=isolation_unavailable")
	claim := a.boundSandbox(bot.token, node, key)
	url := fmt.Sprintf("/sandboxes/%d", claim)
	name := strings.Repeat("a", 26) // looks like an ID
	a.want(bot.token, "GET "+url+"/files", "", 503)

	stream := must(cretov1.NewSandboxNodeServiceClient(node).Attach(t.Context()))
	if err := stream.Send(&cretov1.AttachRequest{Message: &cretov1.AttachRequest_Tenant{Tenant: a.Tenant[:]}}); err != nil {
		t.Fatal(err)
	}
	first := must(stream.Recv()).GetState()
	if len(first.GetSandboxes()) != 1 || !first.GetSandboxes()[0].GetBound() || first.GetSandboxes()[0].GetRootHuman() == "" {
		t.Fatalf("got state %v, want the bound sandbox and its human", first)
	}
	stops := make(chan string, 1)
	go func() {
		defer close(stops)
		for m, err := stream.Recv(); err == nil; m, err = stream.Recv() {
			if s := m.GetState().GetSandboxes(); len(s) > 0 && s[0].GetStop() != "" {
				stops <- s[0].GetStop()
				return
			}
			if call := m.GetCall(); call != nil {
				var req cretov1.ListSandboxFilesRequest
				_ = proto.Unmarshal(call.GetRequest(), &req)
				reply := must(proto.Marshal(&cretov1.ListSandboxFilesResponse{Files: []*cretov1.SandboxFile{{Name: req.GetPath()}}}))
				_ = stream.Send(&cretov1.AttachRequest{Message: &cretov1.AttachRequest_Reply{Reply: &cretov1.RelayedReply{Id: call.GetId(), Response: reply}}})
			}
		}
	}()
	a.want(bot.token, "GET "+url+"/files?path="+name, "", 200, "files.0.name="+name)
	for _, stranger := range []string{other.token, admin} {
		a.want(stranger, "GET "+url+"/files", "", 404, "kind=no_sandbox")
		a.want(stranger, "POST "+url+"/extend", `{"timeout_seconds": 5}`, 404, "kind=no_sandbox")
	}
	a.want(admin, "GET "+url, "", 200, "sandbox.template=python")
	a.want(admin, "GET "+url+"/samples", "", 403)
	a.want(other.token, "GET "+url, "", 403)
	a.want(other.token, "POST "+url+"/kill", "{}", 404, "kind=no_sandbox")
	a.want(bot.token, "POST "+url+"/extend", `{"timeout_seconds": 3000}`, 200, "sandbox.state=running")

	// A repeated request returns its sandbox even if no node takes new ones.
	offer := &kind.OfferBody{Classes: []kind.Class{kind.UserspaceKernel}, TTL: kind.MaxNodeTTL, Lease: kind.MaxLease}
	assigned := must(kind.DecodeAssignment(first.GetSandboxes()[0].GetAssignment()))
	a.submit(node, key, a.event(a.Tenant, assigned.Node, kind.Offer, offer))
	a.want(bot.token, "POST /sandboxes", `{"template": "python", "idempotency_key": "bound"}`, 200, fmt.Sprint("sandbox.claim=", claim))

	a.byAuthority(registry.KindRevokeLink, &registry.RevokeLinkBody{Link: bot.link})
	if got := <-stops; got != string(kind.EndRevoked) {
		t.Errorf("got stop %q, want revoked", got)
	}
	a.want(bot.token, "GET "+url+"/files", "", 400, "kind=revoked")
	final := a.event(a.Tenant, assigned.Node, kind.Sample, &kind.SampleBody{Claim: claim, Sequence: 1, Used: kind.Counters{Wall: 5}, End: kind.EndRevoked})
	final.Account = assigned.Account
	a.submit(node, key, final)
	a.want(bot.token, "POST "+url+"/kill", "{}", 200, "sandbox.state=killed", "sandbox.session.end_reason=revoked")

	samples := must(cretov1.NewSandboxSessionServiceClient(a.dial(0, a.ReadToken, false)).ListSandboxSamples(t.Context(),
		&cretov1.ListSandboxSamplesRequest{Tenant: a.Tenant[:], Claim: claim}))
	asOfWhen(t, "samples", samples.GetRead(), true)
	if got := samples.GetSamples(); len(got) != 1 || got[0].GetUsage()[0].GetN() != 5 {
		t.Errorf("got samples %v, want the final one", got)
	}
	for range 2 {
		a.want(admin, "DELETE /sandbox-templates/python", "", 200)
	}
}

func TestSandboxNamesItsExpiredToken(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 1)
	bot := a.holder(registry.Agent, nhi.ID{3}, []string{"sandbox.*"})
	a.byAuthority(kind.SetTemplate, testTemplate)
	node, key := a.offeringNode(testTemplate.ID())
	brief := a.newToken(registry.TokenCreateBody{
		Agent: bot.id, Link: bot.link, Account: bot.account, Actions: []string{"sandbox.*"}, Expires: a.Clock.Now().Add(5 * time.Minute).UnixNano(),
	})
	claim := a.boundSandbox(brief, node, key)
	a.Clock.Advance(6 * time.Minute)
	request := &cretov1.ListSandboxFilesRequest{Tenant: a.Tenant[:], Claim: claim}
	_, err := cretov1.NewSandboxProcessServiceClient(a.dial(0, bot.token, false)).ListSandboxFiles(t.Context(), request)
	if err == nil || !strings.Contains(err.Error(), "the token that created it expired") {
		t.Errorf("got %v, want the expiry as the cause", err)
	}
}
