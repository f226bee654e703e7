package server

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/change"
	changerequest "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/fakes/smtp"
	"github.com/creto-systems/creto/test/lane"
)

var invitationLink = regexp.MustCompile(`/console/invitation#(\w+\.\w+)`)

// smallCompany has two admins whom setup invited, and who have turned on the rule of two admins.
type smallCompany struct {
	*scimTest // its provider is nil without single sign-on
	ada, bob  *colleague
}

// colleague is a person who has a passkey and is signed in.
type colleague struct {
	id      nhi.ID
	browser *browser
	passkey *authenticator
}

func newSmallCompany(t *testing.T, sso bool) *smallCompany {
	c := new(smallCompany)
	if sso {
		c.scimTest = newSCIMTest(t)
	} else {
		c.scimTest = &scimTest{signInTest: newSignInTest(t, 3, nil)}
	}
	c.byAuthority(ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true})
	c.byAuthority(changerequest.KindSettings, &changerequest.SettingsBody{Enabled: true})
	admin := func(name string) *colleague {
		who := approvers.Newcomer{Name: name, Roles: roles.SetOf(roles.Member, roles.TenantAdmin).Roles()}
		who.Email = new(name + "@example.org")
		return c.redeem(must(approvers.SignedBy(c.api, c.authority).Add(t.Context(), who, time.Hour)).Link, name)
	}
	c.ada, c.bob = admin("ada"), admin("bob")

	c.confirmTogether(c.send(ledger.KindTenantTwoAdmins, must((&ledger.TenantTwoAdminsBody{Enabled: true}).Encode())))
	return c
}

// send opens a request with one event that ada's login may send, and returns its path.
func (c *smallCompany) send(name string, event []byte) string {
	var plan *changereview.Plan
	body, e := &changerequest.Body{Sender: c.ada.id}, change.Event{Kind: name, Body: event}
	c.read(func(state *approvalapi.State) {
		must(0, changereview.CheckEvent(state.View, e, false))
		plan = changereview.NewPlan(state, change.Requested{Events: []change.Event{e}}, state.NextIndex())
		body.Expires = state.Info.GetTimeNs() + int64(time.Hour)
	})
	return c.path("requests/%d", must(c.Servers()[0].newApprovalService().OpenChange(c.t.Context(), c.Tenant, body, canon.MustMarshal(plan))))
}

func (c *smallCompany) path(format string, args ...any) string {
	return "t/" + c.Tenant.String() + "/" + fmt.Sprintf(format, args...)
}

func (c *smallCompany) read(fn func(*approvalapi.State)) {
	must(0, c.Servers()[0].newApprovalService().Current(c.t.Context(), c.Tenant, func(state *approvalapi.State) error {
		fn(state)
		return nil
	}))
}

func (p *colleague) sees(path string) string {
	return html.UnescapeString(p.browser.want(200, path, nil))
}

func (p *colleague) confirms(path string, form url.Values) {
	p.browser.t.Helper()
	p.browser.want(303, path, p.browser.signed(path, p.passkey, form))
}

// redeem adds a passkey with the invitation in a text, and with the provider's account of a name.
func (c *smallCompany) redeem(text, name string) *colleague {
	c.t.Helper()
	link := invitationLink.FindStringSubmatch(text)
	if link == nil {
		c.t.Fatalf("got no invitation in:\n%s", text)
	}
	p := &colleague{browser: c.browser(), passkey: newAuthenticator(webauthn.ES256)}
	next := p.browser.want(303, "invitation", p.browser.credential("invitation", p.passkey, url.Values{"invitation": {link[1]}}))
	if c.provider != nil {
		c.fromProvider(p.browser, next, engineer(name, name+"@example.org"), 303)
	}
	c.read(func(state *approvalapi.State) {
		p.id, _ = people.Find(state.View, people.ByPasskey, people.PasskeyDigest(p.passkey.id))
	})
	return p
}

// request posts a protected form as ada, and returns the path of its request.
func (c *smallCompany) request(path string, form url.Values) string {
	c.t.Helper()
	form.Set("passkey", "prepare")
	return strings.TrimPrefix(c.ada.browser.want(303, path, form), "/console/")
}

func (c *smallCompany) requestNewcomer(name, email string) string {
	c.t.Helper()
	return c.request(c.path("people/new"), url.Values{"name": {name}, "email": {email}, "role": {"member"}})
}

func (c *smallCompany) confirmTogether(request string) {
	c.t.Helper()
	c.ada.confirms(request+"/confirm", url.Values{"reason": {"day one"}})
	c.confirmSecond(request)
}

func (c *smallCompany) confirmSecond(request string) {
	c.t.Helper()
	c.bob.confirms(request+"/confirm", url.Values{})
	eventually(c.t, "the request's steps", func() bool { return strings.Contains(c.ada.sees(request), "steps were made") })
}

// ask returns the page of a new approval request from an agent of an owner, which asks some people.
func (c *smallCompany) ask(owner *colleague, asked ...nhi.ID) (id uint64, page string) {
	c.t.Helper()
	step := kind.Step{Eligible: kind.Union(asked[:1], asked[1:]), Approve: 1, Deny: 1, Timeout: int64(time.Hour)}
	c.byAuthority(kind.Publish, &kind.PublishBody{
		Hard:   `@id("all") permit (principal, action, resource);`,
		Soft:   `@id("rule") @oversight("one") forbid (principal, action == Action::"mcp.one", resource);`,
		Chains: must(kind.EncodeChains([]kind.Chain{{Name: "one", Steps: []kind.Step{step}}})),
	})
	_, token := c.assignAgent(owner.id)
	action := evidenceAction("mcp.one")
	opened := must(cretov1.NewApprovalServiceClient(c.dial(0, token, false)).RequestApproval(c.t.Context(),
		&cretov1.RequestApprovalRequest{Tenant: c.Tenant[:], Action: action, IdempotencyKey: rand.Text()}))
	id = opened.GetDetail().GetApproval().GetRequestId()
	return id, c.path("approvals/%d", id)
}

func (c *smallCompany) approve(by *colleague, id uint64, page string) {
	c.t.Helper()
	ballot := regexp.MustCompile(`name="ballot" value="([^"]+)"`).FindStringSubmatch(by.sees(page))
	if ballot == nil {
		c.t.Fatalf("got no form to vote in:\n%s", by.sees(page))
	}
	by.confirms(page+"/decide", url.Values{"ballot": {ballot[1]}, "choice": {"approve"}})
	c.read(func(state *approvalapi.State) {
		if got, _ := oversight.StateOf(state.View, id); got != kind.StateApproved {
			c.t.Errorf("got a request that is %s, want approved", got)
		}
	})
}

// addMail sets an e-mail channel that has a fixed recipient.
func (c *smallCompany) addMail() *smtp.Server {
	relay := smtp.Start(c.t)
	config := channel.Config{Settings: channel.Settings{SMTP: relay.Addr, From: "creto@example.org", To: []string{"list@example.org"}}}
	must(0, channel.Prepare("mail", channel.Email, &config))
	addendum, digest := approvalapi.NewAddendum(must(json.Marshal(config)))
	body := must(outbox.Encode(&outbox.SetBody{Name: "mail", Type: channel.Email, Config: digest}))
	must(0, change.SignedBy(c.authority).Submit(c.t.Context(), change.Event{Kind: outbox.KindSet, Body: body, Addenda: []nhi.Addendum{addendum}}))
	return relay
}

func mailsWithALink(relay *smtp.Server) []smtp.Mail {
	return slices.DeleteFunc(relay.Mails(), func(m smtp.Mail) bool { return !invitationLink.MatchString(m.Body) })
}

// logged returns the bodies and addenda of all the tenant's events.
func (c *smallCompany) logged() (text string) {
	c.read(func(state *approvalapi.State) {
		for index := range state.NextIndex() {
			leaf, _ := state.Leaf(index)
			text += string(leaf.Event)
			for _, digest := range leaf.Addenda {
				text += string(state.Addendum(index, digest))
			}
		}
	})
	return text
}

func TestSmallCompanyApprovesOnDayOne(t *testing.T) {
	lane.Integration(t)
	for _, sso := range []bool{false, true} {
		t.Run(fmt.Sprint("sso=", sso), func(t *testing.T) {
			c := newSmallCompany(t, sso)
			if got := c.doctorSays("admins"); got != "" {
				t.Errorf("doctor warns about two separate admins: %s", got)
			}

			// There is no e-mail channel yet, so ada sees the link.
			request := c.requestNewcomer("cy", "cy@example.org")
			page := c.ada.sees(request)
			c.wantText(page, "cy cannot approve your requests", "The sender sees the invitation link")
			c.confirmTogether(request)
			cy := c.redeem(page, "cy")
			_, holders, _ := strings.Cut(c.bob.sees(c.path("people/%s", cy.id)), `id="holders"`)
			holders, _, _ = strings.Cut(holders, "</p>")
			c.wantText(holders, "ada")

			id, approval := c.ask(c.ada, c.bob.id, cy.id)
			c.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: cy.id, Roles: roles.SetOf(roles.Member, roles.TenantAdmin).Roles()})
			page = cy.sees(approval)
			c.wantText(page, "because an admin saw an invitation's link. Another person must decide.")
			if strings.Contains(page, `name="ballot"`) {
				t.Error("the page offers cy a vote on ada's request")
			}
			c.approve(c.bob, id, approval)

			c.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: c.bob.id})
			c.wantText(c.doctorSays("admins"), "the 2 admins with a passkey count as one person", "--emergency")
			c.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: cy.id})
			c.wantText(c.doctorSays("admins"), "active admins with a passkey: 1")
		})
	}
}

func TestColleagueWhoHasSignedInAddsAPasskeyWithoutMail(t *testing.T) {
	lane.Integration(t)
	c := newSmallCompany(t, true)
	c.addUser("cy", "sub-cy")
	c.consoleSession(engineer("cy", "cy@example.org"))
	var id nhi.ID
	c.read(func(state *approvalapi.State) {
		id, _ = people.Find(state.View, people.BySubject, kind.SubjectDigest(c.Tenant, c.provider.Issuer(), "sub-cy"))
	})
	c.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: id, Roles: []roles.Role{roles.Member}})
	request := c.request(c.path("people/%s/invite", id), url.Values{})
	page := c.ada.sees(request)
	c.confirmTogether(request)
	cy := c.redeem(page, "cy")
	approval, path := c.ask(c.ada, cy.id)
	c.approve(cy, approval, path)
}

func TestInvitationGoesOnlyToThePersonsMail(t *testing.T) {
	lane.Integration(t)
	c := newSmallCompany(t, false)
	relay := c.addMail()
	receive := func(count int, to string) string {
		t.Helper()
		eventually(t, "the invitation's mail", func() bool { return len(mailsWithALink(relay)) >= count })
		mails := mailsWithALink(relay)
		if len(mails) != count || mails[count-1].To != "<"+to+">" {
			t.Fatalf("got the invitations %v, want %d, the last to %s", mails, count, to)
		}
		return mails[count-1].Body
	}

	request := c.requestNewcomer("cy", "cy@example.org")
	for _, admin := range []*colleague{c.ada, c.bob} {
		page := admin.sees(request)
		c.wantText(page, `mail its link only to "cy@example.org"`)
		if invitationLink.MatchString(page) || strings.Contains(page, "The sender sees") {
			t.Errorf("the page of a mailed invitation has its link:\n%s", page)
		}
	}
	c.confirmTogether(request)
	mail := receive(1, "cy@example.org")
	_, secret, _ := strings.Cut(invitationLink.FindStringSubmatch(mail)[1], ".")
	if logged := c.logged(); strings.Contains(logged, secret) || !strings.Contains(logged, `"mail_to":"cy@example.org"`) {
		t.Error("want the invitation's address in the log, and not its secret")
	}
	cy := c.redeem(mail, "cy")
	id, approval := c.ask(c.ada, cy.id)
	c.approve(cy, id, approval)

	// A later change of the address does not redirect the mail.
	request = c.request(c.path("people/%s/invite", cy.id), url.Values{})
	c.ada.confirms(request+"/confirm", url.Values{"reason": {"lost passkey"}})
	must(0, approvers.SignedBy(c.api, c.authority).Set(t.Context(), cy.id, approvers.Change{Email: new("elsewhere@example.org")}))
	c.confirmSecond(request)
	if again := receive(2, "cy@example.org"); strings.Contains(again, secret) {
		t.Error("two invitations have the same secret")
	}

	// Without an address of the person's own, the sender gets the link and counts as a holder.
	for name, email := range map[string]string{"dee": "", "eve": "ADA@example.org"} {
		c.wantText(c.ada.sees(c.requestNewcomer(name, email)), "/console/invitation#", name+" cannot approve your requests")
	}
}
