package server

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/creto-systems/creto/access/accessapi"
	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/ops/doctor"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

type signInRulesBody struct{ accesskind.Body }

func (b signInRulesBody) Encode() ([]byte, error) { return accesskind.Encode(b.Body) }

// An approver who also signs in must not be able to approve her own agent.
func TestOnePersonOneIdentity(t *testing.T) {
	lane.Integration(t)
	e, ctx := newEvidenceTest(t), t.Context()
	client := must(creto.Dial(ctx, creto.Options{Addrs: []string{e.Servers()[0].GRPCAddr()}, CA: e.AdminSVID.Bundle, Token: e.ReadToken}))
	defer client.Close()
	authority := must(creto.Connect(ctx, creto.AgentConfig{Client: client, Signer: e.AuthorityKey, ID: e.Authority, Tenant: e.Tenant}))
	team, budget := newID(t), accesskind.Budget{Meter: "cost_usd", Period: meterkind.Day, Limit: 1e9, Group: "eng"}
	must(authority.Do(ctx, meterkind.Account, must((&meterkind.AccountBody{ID: team, Type: "team"}).Encode())))
	must(authority.Do(ctx, meterkind.Set, must(budget.Quota(team).Encode()), creto.WithAccount(team)))
	e.byAuthority(accesskind.Rules, signInRulesBody{&accesskind.RulesBody{
		Budgets: []accesskind.Budget{budget},
		Rules:   []accesskind.Rule{{Group: "eng", Account: team, Actions: []string{"approval.claim", "approval.request", "one"}, Roles: []roles.Role{roles.Member}}},
	}})

	const issuer = "https://idp.example.com"
	access := e.Servers()[0].newAccessService()
	signIn := func(user, email string) (*accessapi.Grant, error) {
		return access.SignIn(ctx, e.Tenant, accessapi.Person{Issuer: issuer, Subject: user, Name: user, UserName: user, Email: email, Groups: []string{"eng"}})
	}
	findings := func() (text string) {
		report := new(doctor.Report)
		report.CheckTenant(doctor.SurveyTenant(ctx, e.admin, e.Tenant), true)
		for _, f := range report.Findings {
			if f.Check == "people" && f.Level != doctor.OK {
				text += f.Message + " " + f.Fix + "\n"
			}
		}
		return text
	}
	// held signs in twice, and returns the identity that is held for a match.
	held := func(user, email string, match nhi.ID) nhi.ID {
		t.Helper()
		_, first := signIn(user, email)
		_, second := signIn(user, email)
		people := must(approvers.List(ctx, e.admin, e.Tenant))
		i := slices.IndexFunc(people, func(p *cretov1.Approver) bool { return len(p.GetHeldFor()) > 0 })
		if i < 0 {
			t.Fatalf("got %v, want the sign-in of %s to be held", first, user)
		}
		for _, text := range []string{fmt.Sprint(first), fmt.Sprint(second), findings()} {
			e.contains(text, "is held", fmt.Sprintf("creto identity join %s %s", people[i].GetId(), match))
		}
		return must(nhi.ParseID(people[i].GetId()))
	}
	join := func(a, b nhi.ID, different bool) {
		t.Helper()
		e.signed(e.authority(), &kind.JoinBody{Human: a, Other: b, Different: different})
	}
	redeem := func(human nhi.ID, user string) *cretov1.Approver {
		body := &kind.EnrollBody{
			Human: human, Invitation: []byte(rand.Text()), Subject: kind.SubjectDigest(e.Tenant, issuer, user),
			Passkey: webauthntest.New(rand.Text(), "https://console.example.test").Credential,
		}
		e.signed(e.authority(), &kind.InviteBody{Human: human, Secret: sha256.Sum256(body.Invitation), Duration: int64(time.Hour)})
		must(e.service.Relay(ctx, e.Tenant, body))
		return must(approvers.Get(ctx, e.admin, e.Tenant, human))
	}

	// The account moves to the approver, who then cannot decide for her agent and is suspended with it.
	placeholder := held("Bob", "", e.bob.id)
	join(e.bob.id, placeholder, false)
	grant := must(signIn("Bob", ""))
	if got := must(approvers.Get(ctx, e.admin, e.Tenant, placeholder)).GetStatus(); grant.Person != e.bob.id || got != "revoked" {
		t.Errorf("got person %s and a placeholder that is %s, want bob and revoked", grant.Person, got)
	}
	action := evidenceAction("one")
	action.Resource = registry.AccountResource(grant.Account)
	opened := must(cretov1.NewApprovalServiceClient(e.dial(0, grant.Token, false)).RequestApproval(ctx,
		&cretov1.RequestApprovalRequest{Tenant: e.Tenant[:], Action: action, IdempotencyKey: rand.Text()}))
	vote, reason := e.decision(kind.Approve, opened.GetDetail().GetApproval().GetRequestId())
	_, err := e.tryAct(e.bob, kind.AssuranceSession, vote, reason)
	e.contains(fmt.Sprint(err), "delegation chain")
	e.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: e.bob.id})
	_, err = signIn("Bob", "")
	e.contains(fmt.Sprint(err), "suspended")
	e.byAuthority(registry.KindResume, &registry.StatusBody{ID: e.bob.id})

	// An invitation links a held account too. A namesake is released.
	held("c.young", "CY@example.test", e.cy.id)
	if redeem(e.cy.id, "c.young"); must(signIn("c.young", "")).Person != e.cy.id {
		t.Error("the invitation did not link the held account")
	}
	namesake := held("dee@example.test", "", e.dee.id)
	if join(namesake, e.dee.id, true); must(signIn("dee@example.test", "")).Person != namesake || findings() != "" {
		t.Errorf("the namesake was not released; doctor reports %q", findings())
	}

	// An identity that is created after the sign-in is found by doctor, and can enroll once it is joined.
	eve := must(signIn("eve", ""))
	second := e.identity(registry.Human, `{"name":"Eve Adams"}`)
	contact, digest := approvalapi.NewAddendum([]byte(`{"email":"eve@example.test"}`))
	e.signed(e.authority(), &kind.ApproverBody{Human: second.id, Contact: digest}, contact)
	e.contains(findings(), "count as two people", eve.Person.String(), second.id.String())
	join(eve.Person, second.id, false)
	if got := redeem(second.id, "eve"); len(got.GetPasskeys()) != 1 || !slices.Equal(got.GetSamePersonAs(), []string{eve.Person.String()}) ||
		must(signIn("eve", "")).Person != eve.Person || findings() != "" {
		t.Errorf("got %v and findings %q, want a joined person with a passkey", got, findings())
	}

	// Evidence has only the joins that concern it.
	claimed, approved := e.open("one"), e.open("one")
	e.decide(e.bob, kind.AssuranceSession, kind.Approve, claimed, approved)
	e.claim(claimed)
	if text := e.text(e.fetch(claimed)); strings.Contains(text, "same person") {
		t.Errorf("got an unrelated join in:\n%s", text)
	}
	join(e.ada.id, e.dee.id, false)
	join(e.dee.id, e.bob.id, false)
	e.expect(claimed, "claimed", "but a voter is the same person as a member of the delegation chain", "joined after the claim")
	e.expect(approved, "approved", "A voter is the same person as a member of the delegation chain.")
	_, err = e.agent.ClaimApproval(ctx, &cretov1.ClaimApprovalRequest{Tenant: e.Tenant[:], RequestId: approved, Action: evidenceAction("one"), ExecutionId: rand.Text()})
	e.contains(fmt.Sprint(err), "same person")

	// One person cannot both propose and activate a price book.
	for _, who := range []*namedIdentity{e.ada, e.bob} {
		e.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: who.id, Roles: []roles.Role{roles.Billing}})
	}
	book := &meterkind.BookBody{SHA256: nhi.Digest{1}, ID: "prices", Currency: "USD", Effective: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano()}
	e.send(e.ada, meterkind.BookPropose, book)
	bob := must(creto.Connect(ctx, creto.AgentConfig{Client: client, Signer: e.bob.key, ID: e.bob.id, Tenant: e.Tenant}))
	_, err = bob.Do(ctx, meterkind.BookActivate, must(book.Encode()))
	e.contains(fmt.Sprint(err), "self_approval")
}

func TestInvitationOfAJoinedPerson(t *testing.T) {
	lane.Integration(t)
	provider := must(mockoidc.Run()) // on loopback
	t.Cleanup(func() { provider.Shutdown() })
	secretFile := filepath.Join(t.TempDir(), "secret")
	must(0, os.WriteFile(secretFile, []byte(provider.ClientSecret), 0o600))
	s := newSignInTest(t, 3, &datadir.OIDCConfig{Issuer: provider.Issuer(), ClientID: provider.ClientID, ClientSecretFile: secretFile, Scopes: []string{"email"}})
	// redeem accepts an invitation with the same account at the provider each time.
	redeem := func(status int, invitation url.Values, passkey *authenticator) string {
		t.Helper()
		b := s.browser()
		provider.QueueUser(&mockoidc.MockUser{Subject: "ada"})
		return b.want(status, b.want(302, b.want(303, "invitation", b.credential("invitation", passkey, invitation)), nil), nil)
	}
	linked, invitation := s.invite("ada", time.Hour)
	redeem(303, invitation(), newAuthenticator(webauthn.ES256))

	second, invitation := s.invite("lovelace", time.Hour)
	passkey := newAuthenticator(webauthn.EdDSA)
	if page, want := redeem(409, invitation(), passkey), fmt.Sprintf("creto identity join %s %s", linked, second); !strings.Contains(page, want) {
		t.Errorf("got no %q in:\n%s", want, page)
	}
	s.byAuthority(kind.Join, level3Body{&kind.JoinBody{Human: linked, Other: second}})
	redeem(303, invitation(), passkey)
	b := s.browser()
	b.want(303, "signin/passkey", b.credential("signin/passkey", passkey, url.Values{}))
	if page := b.want(200, fmt.Sprintf("t/%s/people/%s", s.Tenant, second), nil); !strings.Contains(page, "same person as") || !s.entry(linked).GetSso() {
		t.Errorf("got entry %v and page\n%s\nwant the account to stay, and the join to be shown", s.entry(linked), page)
	}
}
