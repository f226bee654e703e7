package server

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/google/go-cmp/cmp"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc/codes"

	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/calltoken"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

type tokenClaims struct {
	jwt.Claims
	Type       string              `json:"sub_type"`
	Email      string              `json:"email"`
	Actor      *calltoken.Actor    `json:"act"`
	Delegation string              `json:"delegation"`
	Scope      string              `json:"scope"`
	Details    []map[string]any    `json:"authorization_details"`
	Approval   *calltoken.Approval `json:"approval"`
	LogIndex   uint64              `json:"log_index"`
}

// verified checks a token against the keys and the issuer that the last node publishes.
func (a *approvalTest) verified(token, audience string) (c tokenClaims) {
	a.t.Helper()
	token = strings.ReplaceAll(token, " ", "") // as an MCP server has echoed it
	servers := a.Servers()
	resp := must(a.client.Get(servers[len(servers)-1].APIURL() + "/oauth/tenants/" + a.Tenant.String() + "/jwks"))
	defer resp.Body.Close()
	var published struct {
		Issuer string
		Keys   []jose.JSONWebKey
	}
	if err := json.NewDecoder(resp.Body).Decode(&published); err != nil {
		a.t.Fatal(err)
	}
	parsed, err := jwt.ParseSigned(token, []jose.SignatureAlgorithm{jose.ES256})
	if err == nil {
		err = parsed.Claims(jose.JSONWebKeySet{Keys: published.Keys}, &c)
	}
	if err != nil || c.Issuer != published.Issuer || !c.Audience.Contains(audience) || *c.Expiry-*c.IssuedAt != 60 {
		a.t.Fatalf("got %+v, %v, want a token of %s for %s that lasts a minute", c, err, published.Issuer, audience)
	}
	return c
}

func TestCallTokens(t *testing.T) {
	lane.Integration(t)
	a := newApprovalTest(t, 3)
	bot, account := a.bot.token, "account:"+a.bot.account.String()
	second := *a.budgetTest
	second.url = a.Servers()[1].APIURL() + "/v1/tenants/-"
	claim := func(arguments, execution string) string {
		return fmt.Sprintf(`{"action": {"operation": "pay", "parameters": %q, "erasable": true}, "with_call_token": true, "execution_id": "execution number %s"}`,
			arguments, execution)
	}
	request := func(arguments, execution, more string) string {
		return strings.TrimSuffix(claim(arguments, execution), "}") + `, "idempotency_key": "` + execution + `"` + more + "}"
	}
	wantArguments := func(c tokenClaims, canonical string) {
		t.Helper()
		want := []map[string]any{{
			"type": "creto_action", "actions": []any{"pay"}, "identifier": account, "arguments_sha256": fmt.Sprintf("%x", sha256.Sum256([]byte(canonical))),
		}}
		if diff := cmp.Diff(want, c.Details); diff != "" {
			t.Errorf("authorization_details (-want +got):\n%s", diff)
		}
	}
	stop := func(resume bool) { a.relay(0, &kind.StopBody{Agent: a.bot.id, Resume: resume, By: a.by(0)}) }

	// An allowed action.
	small := request(`{"note": null, "amount": 5, "rate": 0.50}`, "a", "")
	got := a.want(bot, "POST /approvals", small, 200, "allowed=true")
	path, allowed := "/approvals/"+got["detail.approval.request_id"], a.verified(got["claim.call_token"], account)
	wantArguments(allowed, `{"amount":5,"note":null,"rate":0.5}`)
	a.want(bot, "GET "+path+"/detail", "", 200, "detail.delegation.0="+allowed.Subject, fmt.Sprint("detail.claim_index=", allowed.LogIndex))
	if allowed.Type != "human" || allowed.Actor.ID != a.bot.id.String() || allowed.Actor.Prior != nil || allowed.Approval != nil {
		t.Errorf("got %+v, want a person, the bot and no approval", allowed)
	}
	if diff := cmp.Diff(allowed, a.verified(second.want(bot, "POST /approvals", small, 200)["claim.call_token"], account)); diff != "" {
		t.Errorf("a retry at another node (-first +retry):\n%s", diff)
	}
	stop(false)
	second.want(bot, "POST /approvals", small, 403, "kind=stopped")
	stop(true)
	a.want(bot, "POST "+path+"/report", `{"result": "executed", "fencing_token": "`+got["claim.fencing_token"]+`"}`, 200)
	second.want(bot, "POST /approvals", small, 409, "kind=over")
	a.want(bot, "POST /approvals", request(`{"amount": 5000}`, "b", ""), 403, "kind=denied")
	a.want(bot, "POST /approvals", request(`{"amount": 5, "to": 9007199254740993}`, "c", ""), 400)
	a.want(bot, "POST /approvals", a.payment("5", `"idempotency_key": "d", "execution_id": "execution number d"`), 200, "claim.call_token=")

	// An action that one approver edits, and two approve.
	open := func(body string) (uint64, string) {
		text := a.want(bot, "POST /approvals", body, 200, "detail.outcome=pending", "claim.call_token=")["detail.approval.request_id"]
		return must(strconv.ParseUint(text, 10, 64)), "POST /approvals/" + text + "/claim"
	}
	const edited = `{"amount":400}`
	first, _ := open(request(`{"amount": 500}`, "e", ""))
	suggestion, digest := approvalapi.NewAddendum([]byte(edited))
	edit := &kind.DecideBody{Choice: kind.Edit, Arguments: digest, By: a.by(2)}
	if err := a.Servers()[0].newApprovalService().Current(t.Context(), a.Tenant, func(s *approvalapi.State) error {
		found, _ := oversight.GetApproval(s.View, first)
		edit.Ballots = []kind.Ballot{found.Ballot()}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	a.relay(0, edit, suggestion)
	id, route := open(request(edited, "f", fmt.Sprintf(`, "supersedes": "%d"`, first)))
	a.want(bot, route, claim(edited, "g"), 403)
	a.approve(0, 0, id)
	a.approve(0, 1, id)
	a.want(bot, route, claim(`{"amount": 500}`, "h"), 409, "kind=digest_mismatch")
	a.want(bot, route, strings.Replace(claim(edited, "i"), "{", `{"prompted": true, `, 1), 400)
	approved := a.verified(a.want(bot, route, claim(edited, "j"), 200)["call_token"], account)
	wantArguments(approved, edited)
	want := &calltoken.Approval{Request: id}
	for _, human := range a.approvers[:2] {
		want.Approvers = append(want.Approvers, calltoken.Approver{Identity: calltoken.Identity{ID: human.String(), Type: "human"}, Assurance: "session"})
	}
	if diff := cmp.Diff(want, approved.Approval); diff != "" || approved.ID == allowed.ID || approved.LogIndex <= id {
		t.Errorf("got jti %s and log index %d, want those of the new claim; approval (-want +got):\n%s", approved.ID, approved.LogIndex, diff)
	}
	if diff := cmp.Diff(approved, a.verified(second.want(bot, route, claim(edited, "j"), 200)["call_token"], account)); diff != "" {
		t.Errorf("a retried claim at another node (-first +retry):\n%s", diff)
	}
	second.want(bot, route, claim(edited, "k"), 409, "kind=already_claimed")
	stop(false)
	second.want(bot, route, claim(edited, "j"), 403, "kind=stopped")
	stop(true)

	// Plain parameters have no null, so approvers did not see this one. The refusal keeps the grant.
	id, plainPath := a.open(`"idempotency_key": "plain"`)
	a.approve(0, 0, id)
	a.approve(0, 1, id)
	a.want(bot, "POST "+plainPath+"/claim", claim(`{"amount": 500, "limit": null}`, "l"), 409, "kind=digest_mismatch")
	wantArguments(a.verified(a.want(bot, "POST "+plainPath+"/claim", claim(`{"amount": 500}`, "m"), 200)["call_token"], account), `{"amount":500}`)

	// An identity token.
	coder := a.holder(registry.Agent, nhi.ID{3}, []string{"approval.*", "mcp.*", meterkind.Usage})
	a.byAuthority(kind.Publish, &kind.PublishBody{Chains: must(kind.EncodeChains(nil)), Hard: `@id("all") permit (principal, action, resource);
@id("never") forbid (principal, action == Action::"mcp.git.prompts/get", resource);`})
	tools := cretov1.NewToolServiceClient(a.dial(0, coder.token, false))
	filter := &cretov1.FilterOperationsRequest{Tenant: a.Tenant[:], IdentityTokenServer: "git", Operations: []string{
		"mcp.git.resources/read", "mcp.git.prompts/get", "mcp.git.push", "mcp.gitlab.resources/read", "mcp.git.a/b mcp.git.prompts/get",
	}}
	resp := must(tools.FilterOperations(t.Context(), filter))
	if c := a.verified(resp.GetIdentityToken(), "mcp.git"); c.Scope != "mcp.git.resources/read" || c.Details != nil || c.Subject != resp.GetPerson() || c.Actor.ID != resp.GetAgent() {
		t.Errorf("got %+v, want the person, the agent, one method and no action", c)
	}
	call := strings.Replace(request("{}", "n", ""), `"pay"`, `"mcp.git.push"`, 1)
	a.verified(a.want(coder.token, "POST /approvals", call, 200)["claim.call_token"], "mcp.git/call")
	a.relay(0, &kind.StopBody{Agent: coder.id, By: a.by(0)})
	_, stopped := tools.FilterOperations(t.Context(), filter)
	a.wantCode("a stopped agent", stopped, codes.PermissionDenied)
	for name, bad := range map[string]*cretov1.FilterOperationsRequest{
		"a server name with a dot": {Tenant: a.Tenant[:], IdentityTokenServer: "git.push"},
		"another resource":         {Tenant: a.Tenant[:], IdentityTokenServer: "git", Resource: account},
	} {
		_, err := tools.FilterOperations(t.Context(), bad)
		a.wantCode(name, err, codes.InvalidArgument)
	}
	_, err := cretov1.NewToolServiceClient(a.dial(0, a.tokenOf(coder, meterkind.Usage), false)).FilterOperations(t.Context(),
		&cretov1.FilterOperationsRequest{Tenant: a.Tenant[:], IdentityTokenServer: "git"})
	a.wantCode("a token that cannot call tools", err, codes.PermissionDenied)

	// A sub-agent of a person with an address, and a service without a delegation.
	cc := a.dial(0, a.ReadToken, false)
	human, humanKey := a.register(cc, registry.Human)
	parent, parentKey := a.register(cc, registry.Agent)
	child, childKey := a.register(cc, registry.Agent)
	service, _ := a.register(cc, registry.Service)
	(&channelTest{approvalTest: a}).withAddendum(kind.SetApprover, kind.Contact{Email: "ada@example.com"}, func(d nhi.Digest) ([]byte, error) {
		return kind.EncodeBody(&kind.ApproverBody{Human: human, Contact: d})
	})
	link := registry.Link{
		Issuer: human, Subject: parent, SubjectKey: parentKey.Public().ID(), Redelegate: true, MaxDepth: 1,
		Scopes: []registry.Scope{{Actions: []string{"approval.*", registry.KindRegisterLink, "mcp.*"}, Resource: "*"}},
	}
	below := link
	below.Parent = a.registerLink(cc, humanKey, &link)
	below.Issuer, below.Subject, below.SubjectKey, below.Depth, below.Expires, below.Redelegate = parent, child, childKey.Public().ID(), 1, link.Expires, false
	below.Ledger, below.Tenant, below.NotBefore = link.Ledger, link.Tenant, link.NotBefore
	body, signature, childLink, err := registry.SignLink(parentKey, &below)
	if err != nil {
		t.Fatal(err)
	}
	delegation := a.event(a.Tenant, parent, registry.KindRegisterLink, &registry.RegisterLinkBody{
		Body: body, Signature: signature, Countersignature: []byte{}, Evidence: registry.Evidence{Kind: registry.CompositeKey, Bytes: []byte{}},
	})
	delegation.Link = below.Parent
	a.submit(cc, parentKey, delegation)
	identityOf := func(token string) tokenClaims {
		return a.verified(must(cretov1.NewToolServiceClient(a.dial(0, token, false)).FilterOperations(t.Context(), filter)).GetIdentityToken(), "mcp.git")
	}
	c := identityOf(a.newToken(registry.TokenCreateBody{Agent: child, Link: childLink, Actions: []string{"approval.*"}}))
	if c.Subject != human.String() || c.Email != "ada@example.com" || c.Actor.ID != child.String() || c.Actor.Prior.ID != parent.String() {
		t.Errorf("got %+v, want the person with their address, and the sub-agent outside its parent", c)
	}
	if c = identityOf(a.agentToken(service, "approval.*")); c.Type != "service" || c.Subject != service.String() || c.Actor.ID != c.Subject {
		t.Errorf("got %+v, want the service as subject and actor", c)
	}

	// A late retry gets no fresh token.
	a.Clock.Advance(calltoken.Lifetime)
	if code, values := second.call(bot, route, claim(edited, "j")); code == 200 || !strings.Contains(values["detail"], "over a minute ago") {
		t.Errorf("a retry after a minute: got %d %v, want a refusal", code, values)
	}
}

func TestIdentityTokenNeedsAUseAtItsServer(t *testing.T) {
	lane.Integration(t)
	a := newMCPTest(t, 1, mcp.NewServer(&mcp.Implementation{Name: "bank"}, nil), "")
	a.byAuthority(kind.Publish, &kind.PublishBody{Chains: must(kind.EncodeChains(nil)), Hard: `@id("all") permit (principal, action, resource);
@id("closed") forbid (principal, action in Action::"mcp.closed", resource);
@id("listed") forbid (principal, action in Action::"mcp.listed", resource) unless { action == Action::"mcp.listed.read" };`})
	agent := a.holder(registry.Agent, nhi.ID{3}, []string{"approval.*", "mcp.closed.*", "mcp.listed.*", "mcp.one.read", "mcp.wiki.*"})
	tools := cretov1.NewToolServiceClient(a.dial(0, agent.token, false))
	for server, want := range map[string]codes.Code{
		"wiki": codes.OK, "one": codes.OK, "listed": codes.OK, "closed": codes.PermissionDenied, "payments": codes.PermissionDenied, "wik": codes.PermissionDenied,
	} {
		_, err := tools.FilterOperations(t.Context(), &cretov1.FilterOperationsRequest{Tenant: a.Tenant[:], IdentityTokenServer: server})
		a.wantCode(server, err, want)
	}
}
