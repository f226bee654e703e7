package server

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/accessapi"
	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// newSCIMTeamTest has a sign-in rule for the group eng.
func newSCIMTeamTest(t *testing.T, edits ...func(*datadir.OIDCConfig)) *scimTest {
	s, team := newSCIMTest(t, edits...), nhi.ID{0xe}
	s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"})
	s.byAuthority(meterkind.Set, accesskind.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: 100}.Quota(team))
	s.byAuthority(accesskind.Rules, cborBody{&accesskind.RulesBody{Rules: []accesskind.Rule{
		{Group: "eng", Account: team, Actions: []string{"inference.*"}, Roles: []roles.Role{roles.Member}},
	}}})
	return s
}

func (s *scimTest) addGroup(name string, users ...string) string {
	s.t.Helper()
	group := s.do("POST /Groups", fmt.Sprintf(`{%s"displayName":%q}`, scimGroup, name), 201)
	for _, user := range users {
		s.changeMember("add", group, user)
	}
	return group
}

func (s *scimTest) consoleSession(a *scimAccount) *browser {
	s.t.Helper()
	b := s.browser()
	s.provider.QueueUser(a)
	b.want(303, b.want(302, b.want(303, "oidc/"+s.Tenant.String()+"/signin", nil), nil), nil)
	b.want(200, s.account, nil)
	return b
}

func (s *scimTest) wantSame(got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Fatalf("got the person %s, want %s", got, want)
	}
}

func TestSCIMFindsARenamedPerson(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	kim := s.login(newSCIMAccount("pairwise", "kim", "eng"), 200).Creto.Person
	s.addUser("other", "object-0") // builds the index of names before the rename
	login := s.login(newSCIMAccount("pairwise", "kim.lee", "eng"), 200)
	if s.addUser("kim", "object-1") == kim {
		t.Fatal("a new user with her former name adopted her")
	}
	if s.entry(must(nhi.ParseID(kim))).GetScim() {
		t.Error("the directory says that SCIM manages her, before it does")
	}
	s.wantSame(s.addUser("kim.lee", "object-2"), kim)
	if !s.entry(must(nhi.ParseID(kim))).GetScim() {
		t.Error("the directory says that SCIM does not manage her")
	}
	s.setActive(kim, false)
	s.wantToken(login, false)
}

func TestRenameIsRecordedWhileSCIMIsOff(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t, func(c *datadir.OIDCConfig) { c.SCIMTokenFile = "" })
	s.do("GET /Users", "", 401)
	profileAfter := func(name string) (index uint64) {
		kim := must(nhi.ParseID(s.login(newSCIMAccount("pairwise", name, "eng"), 200).Creto.Person))
		s.state(func(v ledger.View) {
			provision.GetProfile(v, kim, func(at uint64, _ nhi.Digest) []byte {
				index = at
				return nil
			})
		})
		return index
	}
	got := []uint64{profileAfter("kim"), profileAfter("Kim"), profileAfter("kim.lee"), profileAfter("kim.lee")}
	if got[0] != 0 || got[1] != 0 || got[2] == 0 || got[3] != got[2] {
		t.Errorf("got profiles at %v, want one, from the third sign-in on", got)
	}
}

func TestSCIMNamedAccountWins(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	cfo, ceo := s.addUser("cfo", "sub-cfo"), s.addUser("ceo", "sub-ceo")
	s.addGroup("eng", cfo, ceo)
	// Nothing shows yet that this provider's external IDs are subjects.
	namesake := newSCIMAccount("sub-other", "cfo")
	login, session := s.login(namesake, 200), s.consoleSession(namesake)
	s.login(newSCIMAccount("sub-third", "ceo"), 200)

	own := s.login(newSCIMAccount("sub-cfo", "cfo"), 200)
	s.wantSame(own.Creto.Person, cfo)
	s.wantToken(own, true)
	s.wantToken(login, false)
	s.wantSignedOut(session)
	s.login(namesake, http.StatusBadRequest)

	// The SCIM token cannot move a person to another account.
	s.do("PATCH /Users/"+ceo, patchBody(`{"op":"replace","path":"externalId","value":"sub-thief"}`), 200)
	s.login(newSCIMAccount("sub-thief", "thief", "eng"), http.StatusBadRequest)
}

func TestSCIMNameDoesNotTakeANamedAccount(t *testing.T) {
	lane.Integration(t)
	for _, configured := range []bool{true, false} {
		t.Run(fmt.Sprint("configured=", configured), func(t *testing.T) {
			s := newSCIMTeamTest(t, func(c *datadir.OIDCConfig) { c.SCIMExternalIDIsSubject = configured })
			if !configured {
				s.addUser("first", "sub-first")
				s.login(newSCIMAccount("sub-first", "first", "eng"), 200)
			}
			cfo := s.addUser("cfo", "sub-cfo")
			s.addGroup("eng", cfo)
			s.login(newSCIMAccount("sub-other", "cfo"), http.StatusBadRequest)
			s.wantSame(s.login(newSCIMAccount("sub-cfo", "cfo"), 200).Creto.Person, cfo)

			early := s.login(newSCIMAccount("sub-early", "ceo", "eng"), 200).Creto.Person
			if s.addUser("ceo", "sub-ceo") == early {
				t.Error("a user adopted an account that has only their name")
			}

			noID := s.addUser("ann", "")
			s.wantSame(s.login(newSCIMAccount("sub-ann", "ann", "eng"), 200).Creto.Person, noID)
		})
	}
}

func TestSCIMReactivation(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	s.byAuthority(accesskind.GroupRoles, cborBody{&accesskind.GroupRolesBody{
		Groups: []accesskind.GroupRole{{Group: "audit", Roles: []roles.Role{roles.Auditor}}},
	}})
	lee, account := s.addUser("lee", "sub-lee"), newSCIMAccount("sub-lee", "lee", "eng")
	login, session := s.login(account, 200), s.consoleSession(account)
	s.setActive(lee, false)
	status := &registry.StatusBody{ID: must(nhi.ParseID(lee)), Reason: "incident"}
	s.byAuthority(registry.KindSuspend, status)
	s.setActive(lee, true)
	s.wantPerson(lee, "suspended", "eng", roles.Member)

	s.byAuthority(registry.KindResume, status)
	s.wantToken(login, false)
	s.wantSignedOut(session)
	s.wantToken(s.login(account, 200), true)
	s.consoleSession(account)

	fay := s.addUser("fay", "sub-fay")
	token := s.login(newSCIMAccount("sub-fay", "fay", "audit"), 200).AccessToken
	valid := func() bool { return must(s.Servers()[0].tokens.Authenticate(t.Context(), s.Tenant, token)) }
	before := valid()
	s.setActive(fay, false)
	s.setActive(fay, true)
	if !before || valid() {
		t.Errorf("a role token: got valid %t before and %t after, want true and false", before, valid())
	}
}

func TestResumingDoesNotHideADeactivation(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	lee, account := s.addUser("lee", "sub-lee"), newSCIMAccount("sub-lee", "lee", "eng")
	id, admin := must(nhi.ParseID(lee)), s.addUser("admin", "sub-admin")
	session := s.consoleSession(newSCIMAccount("sub-admin", "admin", "eng"))
	s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: must(nhi.ParseID(admin)), Roles: []roles.Role{roles.TenantAdmin}})
	check := func(step string, want bool) {
		t.Helper()
		r := must(cretov1.NewIdentityServiceClient(s.api).GetIdentity(t.Context(), &cretov1.GetIdentityRequest{Tenant: s.Tenant[:], Id: id[:]}))
		if got := must(accessapi.Deactivated(t.Context(), s.api, s.Tenant, r.GetIdentity(), 0)); got != want {
			t.Errorf("%s: got deactivated %t, want %t", step, got, want)
		}
		page := session.want(200, "t/"+s.Tenant.String()+"/people/"+lee, nil)
		if got := strings.Contains(page, "still has this person deactivated"); got != want {
			t.Errorf("%s: the console says deactivated: %t, want %t", step, got, want)
		}
	}
	resume := func() { s.byAuthority(registry.KindResume, &registry.StatusBody{ID: id, Reason: "unspecified"}) }
	s.login(account, 200)
	check("new", false)
	s.setActive(lee, false)
	resume()
	s.addUser("other", "sub-other")
	s.login(account, http.StatusBadRequest)
	check("resumed", true)
	s.setActive(lee, true)
	check("reactivated", false)
	s.do("DELETE /Users/"+lee, "", 204)
	resume()
	check("deleted and resumed", true)
}

func TestLoginSendsAnApproverToTheConsole(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	s.byAuthority(kind.SetTeam, &kind.TeamBody{Account: nhi.ID{0xe}, Supervision: "off", Groups: []string{"leads"}})
	got := s.login(newSCIMAccount("sub-lou", "lou", "leads"), http.StatusBadRequest).Description
	if want := "console at https://" + consoleHost + "/console/"; !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want it to end in %q", got, want)
	}
}

func TestSCIMNamesakeWithADomain(t *testing.T) {
	lane.Integration(t)
	for subjects, status := range map[bool]int{false: 409, true: 201} {
		s := newSCIMTeamTest(t, func(c *datadir.OIDCConfig) { c.SCIMExternalIDIsSubject = subjects })
		s.login(newSCIMAccount("sub-mia", "mia", "eng"), 200)
		s.do("POST /Users", `{`+scimUser+`"userName":"mia@example.org","externalId":"unrelated"}`, status)
	}
}

func TestSCIMUserReturns(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	create := func(name, externalID string) string {
		return fmt.Sprintf(`{%s"userName":%q,"externalId":%q}`, scimUser, name, externalID)
	}
	lee := s.addUser("lee", "00u1")
	eng := s.addGroup("eng", lee)
	s.do("POST /Users", create("lee", "00u1"), 409)
	s.setActive(lee, false)
	s.do("POST /Users", create("lee", "00u2"), 409)
	s.do("GET /Groups/"+eng, "", 200, lee)
	s.wantSame(s.addUser("lee", "00u1"), lee)
	s.wantPerson(lee, "active", "")
	s.do("GET /Groups/"+eng, "", 200, "!"+lee)

	s.login(newSCIMAccount("00u1", "lee", "eng"), 200)
	s.setActive(lee, false)
	s.wantSame(s.addUser("lee.park", "00u1"), lee)
	s.wantSame(s.login(newSCIMAccount("00u1", "lee.park", "eng"), 200).Creto.Person, lee)
}

func TestSCIMRemovesAMemberDespiteOtherMembers(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTeamTest(t)
	ada, bob := s.addUser("ada", ""), s.addUser("bob", "")
	eng, nested := s.addGroup("eng", ada, bob), s.addGroup("backend")
	const swap = `{"op":"Add","path":"members","value":[{"value":%q}]},{"op":"Remove","path":"members","value":[{"value":%q}]}`
	s.do("PATCH /Groups/"+eng, patchBody(fmt.Sprintf(swap, nested, ada)), 204)
	s.do("GET /Groups/"+eng, "", 200, bob, "!"+ada, "!"+nested)
	s.do("PATCH /Groups/"+eng, patchBody(fmt.Sprintf(swap, "missing", bob)), 400, "is not a user")
	s.do("GET /Groups/"+eng, "", 200, "!"+bob)

	s.do("POST /Groups", `{`+scimGroup+`"displayName":"new","members":[{"value":"missing"}]}`, 400)
	s.do("POST /Groups", `{`+scimGroup+`"displayName":"new","members":[{"value":"`+nested+`"},{"value":"`+ada+`"}]}`, 201, ada)
}
