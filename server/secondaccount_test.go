package server

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/ops/doctor"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func engineer(name, email string) *scimAccount {
	a := newSCIMAccount("sub-"+name, name, "eng")
	a.Email = email
	return a
}

// doctorSays returns the findings of a check that are not ok, with their fixes.
func (s *signInTest) doctorSays(check string) (text string) {
	report := new(doctor.Report)
	report.CheckTenant(doctor.SurveyTenant(s.t.Context(), s.api, s.Tenant), true)
	for _, f := range report.Findings {
		if f.Check == check && f.Level != doctor.OK {
			text += f.Message + ": " + f.Fix + "\n"
		}
	}
	return text
}

func (s *signInTest) wantText(got string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			s.t.Errorf("got no %q in:\n%s", part, got)
		}
	}
}

func (s *signInTest) heldPeople() []*cretov1.Approver {
	return slices.DeleteFunc(must(approvers.List(s.t.Context(), s.api, s.Tenant)), func(p *cretov1.Approver) bool { return len(p.GetHeldFor()) == 0 })
}

// wantHeld requires that one person is held, for a match, and that a refusal and doctor have the command.
func (s *signInTest) wantHeld(refusal, match string) string {
	s.t.Helper()
	held := s.heldPeople()
	if len(held) != 1 || !slices.Equal(held[0].GetHeldFor(), []string{match}) {
		s.t.Fatalf("got the held people %v after %q, want one who is held for %s", held, refusal, match)
	}
	command := "creto identity join " + held[0].GetId() + " " + match
	s.wantText(refusal, "is held", command)
	s.wantText(s.doctorSays("people"), "is held", command)
	return held[0].GetId()
}

func (s *signInTest) join(a, b string, different bool) {
	s.t.Helper()
	s.byAuthority(kind.Join, level3Body{&kind.JoinBody{Human: must(nhi.ParseID(a)), Other: must(nhi.ParseID(b)), Different: different}})
}

// fromProvider follows a redirect to the provider, signs in there and returns the console's answer.
func (s *scimTest) fromProvider(b *browser, at string, a mockoidc.User, status int) string {
	s.t.Helper()
	s.provider.QueueUser(a)
	return b.want(status, b.want(302, at, nil), nil)
}

func TestSecondAccountIsHeld(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	person := func(a *scimAccount) string { return s.login(a, 200).Creto.Person }
	refusal := func(a *scimAccount) string { return s.login(a, http.StatusBadRequest).Description }

	// creto login, with the address in another case. A join keeps both identities.
	omar, second := person(engineer("omar", "omar@corp.test")), engineer("omar-adm", "Omar@CORP.test")
	held := s.wantHeld(refusal(second), omar)
	s.wantHeld(refusal(engineer("omar-adm", "other@corp.test")), omar)
	s.join(held, omar, false)
	s.wantSame(person(second), held)
	s.wantPerson(held, "active", "eng", roles.Member)

	// The console, with the address as the user name. Only a whole address matches a linked person.
	kim, b := person(engineer("kim", "kim@corp.test")), s.browser()
	person(engineer("kim2", "kim@other.test"))
	second = engineer("kim@corp.test", "")
	held = s.wantHeld(s.fromProvider(b, b.want(303, "oidc/"+s.Tenant.String()+"/signin", nil), second, 403), kim)
	s.join(held, kim, true)
	s.consoleSession(second)

	// An account that shows the address only later loses its access. The colleague keeps theirs.
	lee := person(engineer("lee", "lee@corp.test"))
	login, session := s.login(engineer("lee-adm", ""), 200), s.consoleSession(engineer("lee-adm", ""))
	second = engineer("lee-adm", "lee@corp.test")
	s.wantSame(s.wantHeld(refusal(second), lee), login.Creto.Person)
	s.wantToken(login, false)
	s.wantSame(person(engineer("lee", "lee@corp.test")), lee)
	s.join(login.Creto.Person, lee, false)
	s.wantToken(s.login(second, 200), true)
	s.wantSignedOut(session)

	// SCIM still manages a user who is held.
	first, other := s.addUser("ann", "sub-ann"), s.addUser("ann-adm", "sub-ann-adm")
	s.wantSame(person(engineer("ann", "ann@corp.test")), first)
	second = engineer("ann-adm", "ann@corp.test")
	s.wantSame(s.wantHeld(refusal(second), first), other)
	s.join(other, first, false)
	s.wantSame(person(second), other)

	// An invitation.
	pat := person(engineer("pat", "pat@corp.test"))
	invited, invitation := s.invite("night-shift", time.Hour)
	second, b = engineer("pat-adm", "pat@corp.test"), s.browser()
	page := s.fromProvider(b, b.want(303, "invitation", b.credential("invitation", newAuthenticator(webauthn.ES256), invitation())), second, 403)
	s.wantSame(s.wantHeld(page, pat), invited.String())
	s.join(invited.String(), pat, true)
	s.consoleSession(second)

	if got := s.doctorSays("people"); strings.Contains(got, "is held") || strings.Contains(got, "the same e-mail address") {
		t.Errorf("doctor reports resolved people:\n%s", got)
	}
}

func TestDoctorListsPeopleWithOneAddress(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	omar := s.login(engineer("omar", "o.haddad@corp.test"), 200).Creto.Person
	admin := s.login(engineer("root", ""), 200).Creto.Person
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: must(nhi.ParseID(admin)), Roles: roles.SetOf(roles.Member, roles.TenantAdmin).Roles()})
	s.login(engineer("root", "O.Haddad@corp.test"), 200) // a new address never locks out an admin
	s.wantText(s.doctorSays("people"), "have the same e-mail address", fmt.Sprintf("creto identity join %s %s", omar, admin))
	s.join(omar, admin, true)
	if got := s.doctorSays("people"); got != "" {
		t.Errorf("doctor reports a resolved pair: %s", got)
	}
}

func TestOneOfRacingFirstSignInsSucceeds(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	for round := range 5 {
		var wg sync.WaitGroup
		results := make([]error, 3)
		for i := range results {
			access, name := s.Servers()[i%len(s.Servers())].newAccessService(), fmt.Sprintf("user-%d-%d", round, i)
			wg.Go(func() {
				_, results[i] = access.Enroll(t.Context(), s.Tenant, accessapi.Person{
					Issuer: s.provider.Issuer(), Subject: name, Name: name, Email: fmt.Sprintf("same%d@corp.test", round), Groups: []string{"eng"},
				})
			})
		}
		wg.Wait()
		refused := 0
		for _, err := range results {
			if _, ok := errors.AsType[*accessapi.Refusal](err); ok && strings.Contains(err.Error(), "is held") {
				refused++
			}
		}
		if held := len(s.heldPeople()); refused != 2 || !slices.Contains(results, nil) || held != 2*(round+1) {
			t.Fatalf("round %d: got %v and %d held people, want one success and two more held people", round, results, held)
		}
	}
}

func TestTwoAdminsResolveAHoldWithoutAKey(t *testing.T) {
	lane.Integration(t)
	c := newSmallCompany(t, true)
	for name, different := range map[string]bool{"ada": false, "bob": true} {
		match := map[string]nhi.ID{"ada": c.ada.id, "bob": c.bob.id}[name]
		c.addUser(name+"-adm", "sub-"+name+"-adm")
		second := engineer(name+"-adm", name+"@example.org")
		held := c.wantHeld(c.login(second, http.StatusBadRequest).Description, match.String())
		c.wantText(c.ada.sees(c.path("people/%s", held)), fmt.Sprintf("creto identity join %s %s", held, match))
		join := &kind.JoinBody{Human: must(nhi.ParseID(held)), Other: match, Different: different}
		c.confirmTogether(c.send(kind.Join, must(kind.EncodeBody(join))))
		if left := c.heldPeople(); len(left) > 0 {
			t.Fatalf("different=%v: got the held people %v, want none", different, left)
		}
	}
}
