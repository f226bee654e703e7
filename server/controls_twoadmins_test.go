package server

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/admin/changepreview"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/evidence/controls"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/fakes/smtp"
	"github.com/creto-systems/creto/test/lane"
)

// adminsTest has the admins kim and lee, who have passkeys and addresses.
type adminsTest struct {
	*evidenceTest
	kim, lee *namedIdentity
}

func (e *evidenceTest) withAdmins() adminsTest {
	e.byAuthority(ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true})
	e.byAuthority(request.KindSettings, &request.SettingsBody{Enabled: true})
	admin := func(name string) *namedIdentity {
		who := e.identity(registry.Human, fmt.Sprintf(`{"name":%q,"email":"%[1]s@example.com"}`, name))
		e.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: who.id, Roles: []roles.Role{roles.TenantAdmin}})
		e.enroll(who)
		return who
	}
	return adminsTest{e, admin("kim"), admin("lee")}
}

// withMail adds an e-mail channel.
func (a adminsTest) withMail(t *testing.T) *controlTest {
	channels := &channelTest{approvalTest: &approvalTest{budgetTest: &budgetTest{cluster: a.cluster}}}
	c := &controlTest{channels, smtp.Start(t), make(map[*smtp.Server]int)}
	c.addEmail(c.relay.Addr)
	return c
}

func (a adminsTest) now() int64 { return a.Clock.Now().UnixNano() }

func (a adminsTest) view(fn func(*approvalapi.State)) {
	a.check(a.service.Current(a.t.Context(), a.Tenant, func(state *approvalapi.State) error {
		fn(state)
		return nil
	}))
}

func changeStep(kindName string, body any) change.Event {
	return change.Event{Kind: kindName, Body: canon.MustMarshal(body)}
}

func twoAdminsStep(on bool) change.Event {
	return changeStep(ledger.KindTenantTwoAdmins, &ledger.TenantTwoAdminsBody{Enabled: on})
}

// confirm signs some events with an admin's passkey, and commits the first.
func (a adminsTest) confirm(by *namedIdentity, steps ...change.Event) {
	bound := must((&change.Plan{Events: steps}).Bind(a.LedgerID, a.Tenant, by.id))
	index := a.act(by, kind.AssurancePasskey, &kind.ConfirmBody{Events: bound.Digests()})
	bound.Events = bound.Events[:1]
	a.check(bound.Commit(a.t.Context(), index, 0, a.service.RelayConfirmed))
}

// together has kim and then lee confirm a request, and returns it once the leader has committed it.
func (a adminsTest) together(reason string, steps ...change.Event) (r *request.Request) {
	var plan *changereview.Plan
	a.view(func(state *approvalapi.State) {
		plan = changereview.NewPlan(state, change.Requested{Events: steps}, state.NextIndex())
	})
	body := &request.Body{Sender: a.kim.id, Expires: a.now() + int64(time.Hour)}
	id := must(a.service.OpenChange(a.t.Context(), a.Tenant, body, canon.MustMarshal(plan)))
	var chain *change.Chain
	a.view(func(state *approvalapi.State) {
		r = request.Get(state.View, id)
		chain = must(changereview.Open(state, r)).Chain(state, r, a.kim.id)
	})
	accept := changeStep(request.KindAccept, &request.AcceptBody{Request: id, Sender: a.kim.id})
	text, _ := approvalapi.NewAddendum([]byte(reason))
	accept.Addenda = []nhi.Addendum{text}
	a.confirm(a.kim, accept, chain.Head())
	a.confirm(a.lee, changeStep(request.KindSecond, &request.SecondBody{Request: id, Head: chain.HeadDigest()}))
	eventually(a.t, "the end of the request", func() bool {
		a.view(func(state *approvalapi.State) { r = request.Get(state.View, id) })
		return r.State != request.Confirmed
	})
	return r
}

// inEmergency signs an event with the authority's key, as a setup that kim runs with a reason.
func (a adminsTest) inEmergency(reason, kindName string, body interface{ Encode() ([]byte, error) }) {
	instance := [8]byte([]byte(rand.Text()))
	claim := canon.MustMarshal(&setuprun.OperatorBody{Human: a.kim.id, Instance: instance})
	must(a.Servers()[0].submitAsNode(a.t.Context(), a.Tenant, setuprun.OperatorKind, claim, nil))
	text, digest := approvalapi.NewAddendum([]byte(reason))
	declared := a.event(a.Tenant, a.Authority, setuprun.EmergencyKind, &setuprun.EmergencyBody{Reason: digest})
	declared.Addenda = []nhi.Digest{digest}
	for i, ev := range []*nhi.Event{declared, a.event(a.Tenant, a.Authority, kindName, body)} {
		ev.Seq = nhi.Seq{Instance: instance, N: uint64(i + 1)}
		envelope := a.sign(a.AuthorityKey, ev)
		if ev == declared {
			envelope.Addenda = []*cretov1.Addenda{{Items: []*cretov1.Addendum{{Salt: text.Salt[:], Data: text.Data}}}}
		}
		r, err := cretov1.NewEventServiceClient(a.admin).Submit(a.t.Context(), &cretov1.SubmitRequest{Tenant: a.Tenant[:], Envelopes: []*cretov1.Envelope{envelope}})
		if err != nil || r.GetResults()[0].GetOutcome() != "accepted" {
			a.t.Fatalf("%s: got %v, %v, want it accepted", ev.Kind, r, err)
		}
	}
}

// takeMails returns each recipient's new mails, once there are n.
func (c *controlTest) takeMails(n int) map[string]string {
	c.t.Helper()
	eventually(c.t, fmt.Sprint(n, " mails"), func() bool { return len(c.relay.Mails()) >= c.seen[c.relay]+n })
	c.drain()
	texts := make(map[string]string)
	for _, m := range c.relay.Mails()[c.seen[c.relay]:] {
		c.seen[c.relay]++
		texts[strings.TrimSuffix(m.To[1:], "@example.com>")] += m.Subject + "\n" + m.Body
	}
	return texts
}

func TestRecordProvesTwoAdmins(t *testing.T) {
	lane.Integration(t)
	a := newEvidenceTest(t).withAdmins()
	hold := &ledger.HoldBody{ID: nhi.ID{9}}
	a.byAuthority(ledger.KindHoldSet, hold)
	c := a.withMail(t)
	from := a.now()
	a.contains(strings.Join(a.controlRecord(controls.Request{}).Lines()[:2], "\n"), "one admin was enough since the tenant was set up at ")
	a.contains(a.controlRecord(controls.Request{From: from - 1, To: from}).AdminText(), "one admin was enough for the whole period")
	early := a.controlRecord(controls.Request{From: 1, To: 2})
	a.contains(early.AdminText(), "the tenant was not set up yet")
	early.want(controls.TwoAdminsFile, "from")

	on := a.together("the board asked", twoAdminsStep(true))
	c.closeBatch()
	a.contains(c.takeMails(2)["kim"], "Control changed: kim turned the rule of two admins on", `Second admin: lee.`, `Reason: "the board asked"`)
	began := a.now()

	const hostile = "=1+1 <b>\nhttps://evil.test"
	leaver := a.together(hostile, changeStep(ledger.KindHoldRelease, hold), changeStep(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: a.dee.id}))
	c.takeMails(0)
	a.inEmergency(hostile, registry.KindErase, &registry.EraseBody{Index: on.First.Index})
	c.closeBatch()
	mails := c.takeMails(2)
	a.contains(mails["lee"], "Control exception: kim (with the authority's key) erased the personal data of event", "the key took the place of two admins")
	if strings.Contains(mails["lee"], "https://evil") {
		t.Errorf("got a link in the mail:\n%s", mails["lee"])
	}

	c.set("tickets", channel.Email, channel.Config{Settings: channel.Settings{SMTP: smtp.Start(t).Addr, From: "creto@example.com"}})
	c.closeBatch()
	c.wantMails(c.relay, "kim lee", "the authority's key set the channel tickets", "Reason: no reason given")
	ended := a.now()

	a.view(func(state *approvalapi.State) {
		retention := changeStep(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 400}}})
		cfg := changepreview.Config{View: state.View, Kind: a.Servers()[0].ledger.Kind, Name: nhi.ID.String, Admin: a.kim.id, Now: a.now()}
		effects := must(changepreview.Run(t.Context(), cfg, []change.Event{retention, twoAdminsStep(false)}))
		a.contains(fmt.Sprint(effects.Changes), "to 400 days", "turned the rule of two admins off ["+control.OneAdminEnough)
	})
	a.byAuthority(ledger.KindTenantTwoAdmins, &ledger.TenantTwoAdminsBody{})
	c.closeBatch()
	c.wantMails(c.relay, "kim lee", "Control weakened: the authority's key turned the rule of two admins off", "Reason: no reason given")

	const guarded = `'=1+1 <b>\nhttps://evil.test`
	r := a.controlRecord(controls.Request{From: from})
	r.want(controls.TwoAdminsFile, "two_admins set_by", "off|", "on|kim", "off|the authority's key")
	r.want(controls.ChangesFile, "kind author second_admin request reason weakens",
		"change.accept|kim||||",
		fmt.Sprintf("admin.tenant.two_admins|kim|lee|%d|erased or withheld|", on.ID),
		"change.accept|kim||||",
		fmt.Sprintf("admin.hold.release|kim|lee|%d|%s|", leaver.ID, guarded),
		fmt.Sprintf("admin.erase.subject|kim|lee|%d|%s|", leaver.ID, guarded),
		"identity.erase|kim (with the authority's key)|||"+guarded+"|",
		"channel.set|the authority's key|||no reason given|",
		"admin.tenant.two_admins|the authority's key|||no reason given|made one admin enough")
	r.want(controls.ExceptionsFile, "type person reason", "key|kim|"+guarded, "key||no reason given", "key||no reason given")
	a.contains(string(r.read(controls.ChangesFile)), `"admin.erase.subject","`+a.kim.id.String()+`","`+a.dee.id.String(), "lifted the legal hold "+hold.ID.String())
	a.contains(strings.Join(r.Lines()[:3], "\n"), "one admin was enough from ", "3 uses of the authority's key")
	a.contains(string(r.read(controls.ReportFile)), "Second admin: lee", "Reason: =1&#43;1 &lt;b&gt;")
	a.contains(string(must(r.Body())), "organization key in place of two admins: 3")

	r = a.controlRecord(controls.Request{From: began, To: ended, WithoutNames: true})
	a.contains(r.AdminText(), "needed two admins for the whole period")
	r.want(controls.ExceptionsFile, "reason", "erased or withheld", "no reason given")
}

func TestALargeRequestAddsFewLinks(t *testing.T) {
	lane.Integration(t)
	a := newEvidenceTest(t).withAdmins()
	a.together("the board asked", twoAdminsStep(true))
	from := a.now()
	var steps []change.Event
	for i := range 260 {
		steps = append(steps, changeStep(registry.KindRegister, &registry.RegisterBody{ID: nhi.ID{1, byte(i), byte(i >> 8)}, Type: registry.Human}))
	}
	a.together("new staff", append(steps, changeStep(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: a.dee.id}))...)

	rows := a.controlRecord(controls.Request{From: from}).Changes.Shown
	if len(rows) != 1+257+1 {
		t.Fatalf("got %d changes, want the acceptance, 257 registrations and the erasure", len(rows))
	}
	a.contains(rows[257].Text, "up to 999 later events of this kind")
	a.contains(fmt.Sprint(rows[258]), "erased the personal data", "lee", "new staff")
}

func TestTakingOverAnIdentityIsMarkedAndMailed(t *testing.T) {
	lane.Integration(t)
	a := newEvidenceTest(t).withAdmins()
	noor := a.identity(registry.Human, `{"name":"noor","email":"noor@example.com"}`)
	c := a.withMail(t)
	redeem := func(account byte) {
		body := &kind.EnrollBody{
			Human: noor.id, Invitation: []byte(rand.Text()), Subject: nhi.Digest{account}, Passkey: webauthntest.New(rand.Text(), "https://a.test").Credential,
		}
		a.signed(a.kim, &kind.InviteBody{Human: noor.id, Secret: sha256.Sum256(body.Invitation), Duration: int64(time.Hour)})
		must(a.service.Relay(t.Context(), a.Tenant, body))
	}
	from := a.now()

	t.Log("A newcomer's enrollment is routine, and so is one through their own account.")
	redeem(1)
	redeem(1)
	c.closeBatch()
	c.wantMails(c.relay, "")

	contact, digest := approvalapi.NewAddendum([]byte(`{"email":"elsewhere@example.com"}`))
	a.signed(a.kim, &kind.ApproverBody{Human: noor.id, Contact: digest}, contact)
	c.closeBatch()
	closed := a.Clock.Now().UnixNano()
	eventually(t, "the batch's timer, so that the next change starts another", func() bool {
		snap := must(a.Servers()[0].ledger.Read())
		defer snap.Close()
		due, ok, err := snap.NextTimer()
		return err == nil && (!ok || due > closed)
	})
	redeem(2)
	c.wantMails(c.relay, "elsewhere noor", "A new way to sign in as you", "with an invitation from kim")
	c.closeBatch()
	c.wantMails(c.relay, "kim lee", "Control weakened: somebody enrolled a new passkey or account for the existing person noor, with an invitation from kim")

	r := a.controlRecord(controls.Request{From: from})
	routine := "|" + noor.id.String()
	r.want(controls.ChangesFile, "weakens subject_id", routine, routine, routine, routine, routine, "took over an identity"+routine)
}

func TestMovingAnAccountToAPersonIsATakeover(t *testing.T) {
	lane.Integration(t)
	a := newEvidenceTest(t).withAdmins()
	team := recordedTest{a.evidenceTest}.newTeam("labs", callerteam.Enforce)
	a.byAuthority(meterkind.Set, access.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: 5}.Quota(team))
	a.byAuthority(access.Rules, signInRulesBody{&access.RulesBody{Rules: []access.Rule{signinrule.New("labs", team, nil, true)}}})
	c := a.withMail(t)
	twin := accessapi.Person{Issuer: "https://idp.example.com", Subject: "7", Name: "lee2", UserName: "lee2", Email: "lee@example.com", Groups: []string{"labs"}}
	_, err := a.Servers()[0].newAccessService().SignIn(t.Context(), a.Tenant, twin)
	a.contains(fmt.Sprint(err), "is held")
	var held nhi.ID
	a.view(func(state *approvalapi.State) {
		held, _ = people.Find(state.View, people.BySubject, kind.SubjectDigest(a.Tenant, twin.Issuer, twin.Subject))
	})
	from := a.now()

	a.signed(a.kim, &kind.JoinBody{Human: held, Other: a.lee.id})
	c.closeBatch()
	mails := c.takeMails(3)
	a.contains(mails["lee"], "was linked to you by kim")
	a.contains(mails["kim"], "Control weakened: kim moved the provider's account")
	a.controlRecord(controls.Request{From: from}).want(controls.ChangesFile, "author weakens subject_id", "kim|took over an identity|"+a.lee.id.String())
}

func TestApprovalsBetweenJoinedIdentitiesAreExceptions(t *testing.T) {
	lane.Integration(t)
	e := newEvidenceTest(t)
	e.enforceShell()
	approved := e.approvedPush()
	e.decide(e.bob, kind.AssuranceSession, kind.Deny, e.shell(pushCommand))
	to := e.Clock.Now().UnixNano()
	e.signed(e.authority(), &kind.JoinBody{Human: e.ada.id, Other: e.cy.id})
	e.signed(e.authority(), &kind.JoinBody{Human: e.bob.id, Other: e.ada.id, Different: true})
	e.controlRecord(controls.Request{}).want(controls.ExceptionsFile, "type")

	join := e.signed(e.authority(), &kind.JoinBody{Human: e.cy.id, Other: e.bob.id})
	e.signed(e.authority(), &kind.JoinBody{Human: e.dee.id, Other: e.bob.id})
	for _, end := range []int64{0, to} {
		r := e.controlRecord(controls.Request{To: end})
		r.want(controls.ExceptionsFile, "type request person other_id", fmt.Sprintf("joined-identities|%d|bob|%s", approved, e.ada.id))
		e.contains(strings.Join(r.Lines(), "\n"), "1 approval between identities", fmt.Sprintf("which ada caused; event %d joined them", join))
		if listed := strings.Contains(string(r.read(controls.ChangesFile)), kind.Join); listed != (end == 0) {
			t.Errorf("until %d: got joins among the changes: %t", end, listed)
		}
	}
}
