package server

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// refundTest has an agent whose refunds wait for a group once they exceed 1,000 USD in 24 hours.
type refundTest struct {
	*scimTest
	agent cretov1.ApprovalServiceClient
}

func newRefundTest(t *testing.T) *refundTest {
	s := &refundTest{scimTest: newSCIMTest(t)}
	conn := s.dial(0, s.ReadToken, false)
	owner, ownerKey := s.register(conn, registry.Human)
	bot, botKey := s.register(conn, registry.Agent)
	link := s.delegate(conn, owner, ownerKey, bot, botKey)
	token := s.newToken(registry.TokenCreateBody{Agent: bot, Link: link, Account: s.Tenant, Actions: []string{"approval.*"}})
	s.agent = cretov1.NewApprovalServiceClient(s.dial(0, token, false))
	return s
}

// publish makes a group approve refunds. The group legal approves contracts.
func (s *refundTest) publish(group string) {
	chain := func(name, group string) kind.Chain {
		return kind.Chain{Name: name, Steps: []kind.Step{{Groups: []string{group}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}}}
	}
	s.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`,
		Soft: `@id("daily") @oversight("finance") @amount("amount: USD, scale 2")
			forbid (principal, action == Action::"refund", resource) when { context.totals.refunded > 100000 };
			@id("contract") @oversight("legal") forbid (principal, action == Action::"sign", resource);`,
		Chains: must(kind.EncodeChains([]kind.Chain{chain("finance", group), chain("legal", "legal")})),
		Totals: must(policy.EncodeTotals("- {name: refunded, operations: [refund], amount: amount, group_by: [customer], scope: agent, window: 24h}")),
	})
}

func (s *refundTest) request(operation string, cents int) *cretov1.ApprovalDetail {
	s.t.Helper()
	action := &cretov1.ApprovalAction{Operation: operation, Resource: "order:7", Erasable: true, Parameters: fmt.Sprintf(`{"amount":%d,"customer":"acme"}`, cents)}
	return must(s.agent.RequestApproval(s.t.Context(), &cretov1.RequestApprovalRequest{Tenant: s.Tenant[:], Action: action, IdempotencyKey: rand.Text()})).GetDetail()
}

func (s *refundTest) page(d *cretov1.ApprovalDetail) string {
	return fmt.Sprintf("t/%s/approvals/%d", s.Tenant, d.GetApproval().GetRequestId())
}

// visitProvider follows a redirect to the provider, and returns the console's answer to the callback.
func (s *refundTest) visitProvider(b *browser, a *scimAccount, target string, status int) string {
	s.t.Helper()
	s.provider.QueueUser(a)
	return b.want(status, b.want(http.StatusFound, target, nil), nil)
}

func (s *refundTest) wantRefused(a *scimAccount) {
	s.t.Helper()
	b := s.browser()
	s.visitProvider(b, a, b.want(http.StatusSeeOther, "oidc/"+s.Tenant.String()+"/signin", nil), http.StatusForbidden)
}

func (s *refundTest) find(page, pattern string) string {
	s.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(page)
	if match == nil {
		s.t.Fatalf("got no %s in:\n%s", pattern, page)
	}
	return match[len(match)-1]
}

// personOf returns the ID in the address that the account page tells a person to send to an admin.
func (s *refundTest) personOf(b *browser) string {
	return s.find(b.want(http.StatusOK, s.account, nil), `id="own-page">https://`+consoleHost+`/console/t/\w+/people/(\w+)<`)
}

// approveAsNewcomer has a member of the chain's group sign in, get a passkey and approve a refund. It
// returns the evidence.
func (s *refundTest) approveAsNewcomer() (file []byte) {
	fay := newSCIMAccount("sub-fay", "fay", "finance-approvers")
	s.wantRefused(fay)
	s.publish("finance-approvers")
	s.wantRefused(newSCIMAccount("sub-sam", "sam", "sales"))
	b := s.consoleSession(fay)
	person := s.personOf(b)
	s.wantPerson(person, "active", "finance-approvers", roles.Member)
	s.find(s.login(fay, http.StatusBadRequest).Description, "sign in to the console")
	s.state(func(v ledger.View) {
		if p := signin.GetPerson(v, must(nhi.ParseID(person))); !p.Agent.IsZero() || !p.Account.IsZero() {
			s.t.Errorf("got %+v, want no agent and no account", p)
		}
	})
	s.consoleSession(newSCIMAccount("sub-lee", "lee", "legal"))
	b.want(http.StatusNotFound, s.page(s.request("sign", 1)), nil)

	s.request("refund", 89100)
	refund := s.request("refund", 60000)
	page := b.want(http.StatusOK, s.page(refund), nil)
	s.find(page, `<strong>1,491.00 USD</strong> in 24h, for this agent, with the same customer\.`)
	s.find(page, "This decision needs a passkey")

	invitation := must(approvers.SignedBy(s.api, s.authority).Invite(s.t.Context(), person, approvers.Change{}, time.Hour))
	passkey := newAuthenticator(webauthn.ES256)
	form := b.credential("invitation", passkey, url.Values{"invitation": {s.find(invitation.Link, "#(.+)")}})
	s.visitProvider(b, fay, b.want(http.StatusSeeOther, "invitation", form), http.StatusSeeOther)
	ballot := s.find(b.want(http.StatusOK, s.page(refund), nil), `name="ballot" value="([^"]+)"`)
	decide := s.page(refund) + "/decide"
	b.want(http.StatusSeeOther, decide, b.signed(decide, passkey, url.Values{"choice": {"approve"}, "ballot": {ballot}}))

	id := refund.GetApproval().GetRequestId()
	must(s.agent.ClaimApproval(s.t.Context(), &cretov1.ClaimApprovalRequest{Tenant: s.Tenant[:], RequestId: id, Action: refund.GetAction(), ExecutionId: rand.Text()}))
	return must(approval.Fetch(s.t.Context(), s.dial(0, s.ReadToken, false), s.Tenant, id, approval.FetchOptions{}))
}

func TestGroupOfAChainApproves(t *testing.T) {
	lane.Integration(t)
	s := newRefundTest(t)
	file, trust := s.approveAsNewcomer(), s.trust(s.dial(0, s.ReadToken, false))
	result := must(evidence.VerifyStream(t.Context(), bytes.NewReader(file), trust, evidence.Options{}))
	report := evidence.NewReport("test", &evidence.Trust{Trust: trust}, verify.Options{})
	report.Add("file", result)
	s.find(report.Files[0].Text(), `in group "finance-approvers"`)
}

func TestPythonVerifiesAChainsApprover(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "sdk/python")
	python, s, dir := lane.Python(t), newRefundTest(t), t.TempDir()
	must(0, os.WriteFile(filepath.Join(dir, "refund.creto-approval"), s.approveAsNewcomer(), 0o600))
	must(0, os.WriteFile(filepath.Join(dir, "trust.txt"), s.trust(s.dial(0, s.ReadToken, false)).Format(), 0o600))
	cmd := exec.CommandContext(t.Context(), python, "-B", "-m", "creto_verify", "--trust", "trust.txt", "refund.creto-approval")
	cmd.Dir = dir
	cmd.Env = []string{"PYTHONPATH=" + must(filepath.Abs("../sdk/python"))}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "fay") {
		t.Errorf("got %v, want a pass that names fay:\n%s", err, out)
	}
}

func TestChainRoleFollowsSCIMAndThePolicy(t *testing.T) {
	lane.Integration(t)
	s := newRefundTest(t)
	s.byAuthority(accesskind.GroupRoles, cborBody{&accesskind.GroupRolesBody{Groups: []accesskind.GroupRole{{Group: "books", Roles: []roles.Role{roles.Finance}}}}})
	fay := s.addUser("fay", "sub-fay")
	group := s.addGroup("finance-approvers", fay)
	b := s.consoleSession(newSCIMAccount("sub-fay", "fay", "books"))
	s.wantPerson(fay, "active", "books finance-approvers")

	s.publish("finance-approvers")
	s.wantPerson(fay, "active", "books finance-approvers", roles.Member)
	refund := s.page(s.request("refund", 200000))
	b.want(http.StatusOK, refund, nil)

	s.changeMember("remove", group, fay)
	s.wantPerson(fay, "active", "books")
	b.want(http.StatusForbidden, refund, nil)
	s.changeMember("add", group, fay)
	s.wantPerson(fay, "active", "books finance-approvers", roles.Member)

	gil := s.addUser("gil", "sub-gil")
	s.changeMember("add", group, gil)
	s.consoleSession(newSCIMAccount("sub-gil", "gil"))
	s.wantPerson(gil, "active", "finance-approvers", roles.Member)

	s.publish("controllers")
	s.wantPerson(gil, "active", "finance-approvers")
	b.want(http.StatusForbidden, refund, nil)
}

// The edge must open the voided request's arguments to find that it is void.
func TestVoidedRefundLeavesTheTotal(t *testing.T) {
	lane.Integration(t)
	s := newRefundTest(t)
	s.publish("finance-approvers")
	b := s.consoleSession(newSCIMAccount("sub-fay", "fay", "finance-approvers", "controllers"))
	s.request("refund", 89100)
	voided := s.request("refund", 60000)
	s.publish("controllers")
	s.find(b.want(http.StatusOK, s.page(voided), nil), "A policy change voided this request")

	if got := s.request("refund", 10000).GetApproval().GetState(); got == "pending" {
		t.Error("a refund that brings the total to 991 USD waits")
	}
	s.find(b.want(http.StatusOK, s.page(s.request("refund", 60000)), nil), `<strong>1,591.00 USD</strong>`)
}
