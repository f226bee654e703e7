package tenant

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// wantAccess checks whether a token can read spend, and the arguments of tool calls.
func (r *tenantRig) wantAccess(token string, spend, arguments bool) {
	r.Helper()
	conn := orPanic(creto.Dial(r.Context(), creto.Options{Addrs: r.cfg.Cluster.Addrs, CA: r.cfg.Cluster.CA, Token: token}))
	defer conn.Close()
	tenant := r.cfg.Recovery.Tenant[:]
	_, spendErr := cretov1.NewMeterServiceClient(conn).ListAccounts(r.Context(), &cretov1.ListAccountsRequest{Tenant: tenant})
	_, argumentsErr := cretov1.NewEventServiceClient(conn).GetEvent(r.Context(), &cretov1.GetEventRequest{Tenant: tenant, Index: 1, WithAddenda: true})
	for err, want := range map[*error]bool{&spendErr: spend, &argumentsErr: arguments} {
		refused := status.Code(*err) == codes.PermissionDenied || status.Code(*err) == codes.NotFound
		if want && *err != nil || !want && !refused {
			r.Errorf("got %v and %v, want access to spend %t and to arguments %t", spendErr, argumentsErr, spend, arguments)
		}
	}
}

func TestRolesOfGroups(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", testTeams("5000USD/month", "record"))
	r.apply("create the tenant")
	fay, bob := r.person("fay", "fin"), r.person("bob", "engineering")
	bob.user.Groups = append(bob.user.Groups, "fin")
	fay.login(400)

	r.cfg.File.Roles = map[string][]string{"finance": {"fin"}}
	r.apply("set the roles of groups: fin has finance")
	r.apply()
	token := fay.login(200).Token
	r.wantAccess(token, true, false)
	fay.signIn()
	fay.visit(200, "~/spend", nil)

	// Bob's agent can use his login, so only the console has his role.
	r.wantAccess(bob.login(200).Token, false, false)
	bob.signIn()
	bob.visit(200, "~/spend?format=csv&table=statement", nil)

	// A token neither keeps a role that has ended nor gains a new one.
	r.cfg.File.Roles = map[string][]string{"investigator": {"fin"}}
	r.apply("set the roles of groups: fin has investigator")
	r.wantAccess(token, false, false)
	token = fay.login(200).Token
	r.wantAccess(token, true, true)

	fay.user.Groups = []string{"other"}
	fay.login(400)
	r.wantAccess(token, false, false)
	fay.visit(403, "~/spend", nil)

	r.cfg.File.Roles = nil
	r.apply("set the roles of groups: none")
	r.apply()
}

// refresh does what a login does when its token is due.
func (p *person) refresh(status int, login loginAnswer) (answer loginAnswer) {
	p.r.Helper()
	text, _ := p.visit(status, "/oauth/tenants/"+p.r.cfg.Recovery.Tenant.String()+"/token",
		url.Values{"grant_type": {"refresh_token"}, "refresh_token": {login.Refresh}})
	orPanic(0, json.Unmarshal([]byte(text), &answer))
	return answer
}

func TestLoginsWithRoles(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	r.describe("ada", testTeams("5000USD/month", "record"))
	r.cfg.File.Roles = map[string][]string{"finance": {"fin"}, "auditor": {"audit"}}
	r.apply("create the tenant")
	fay, audrey, bob := r.person("fay", "fin"), r.person("audrey", "audit"), r.person("bob", "engineering")

	record := func(token string, logSize uint64) (*cretov1.RecordReconciliationResponse, error) {
		conn := orPanic(creto.Dial(t.Context(), creto.Options{Addrs: r.cfg.Cluster.Addrs, CA: r.cfg.Cluster.CA, Token: token}))
		defer conn.Close()
		body := orPanic(kind.ReconcileBody{To: 1, LogSize: logSize, Files: 1, Digests: []nhi.Digest{{1}}}.Encode())
		req := &cretov1.RecordReconciliationRequest{Tenant: r.cfg.Recovery.Tenant[:], Body: body}
		return cretov1.NewReconciliationServiceClient(conn).RecordReconciliation(t.Context(), req)
	}
	login := fay.login(200)
	first := orPanic(record(login.Token, 1))
	login = fay.refresh(200, login)
	if again := orPanic(record(login.Token, 1)); again.GetIndex() != first.GetIndex() || nhi.ID(again.GetPerson()).String() != login.Creto.Person {
		t.Errorf("got %v, want entry %d by Fay", again, first.GetIndex())
	}
	if _, err := record(login.Token, 1<<40); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("entries that do not exist: got %v, want the ledger's refusal", err)
	}
	for _, p := range []*person{audrey, bob} {
		if _, err := record(p.login(200).Token, 1); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want permission denied", p.user.PreferredUsername, err)
		}
	}
	r.callModel(login.Token, provider.Small, 403)

	// No refresh turns a login with roles into an agent's, or the reverse.
	fay.user.Groups = []string{"engineering", "fin"}
	if got := fay.refresh(400, login).Problem; !strings.Contains(got, "you have joined a team") {
		t.Errorf("got %q, want a refusal because of her team", got)
	}
	login = fay.login(200)
	r.wantAccess(login.Token, false, false)
	fay.user.Groups = []string{"fin"}
	fay.refresh(400, login)

	token := audrey.login(200).Token
	r.wantAccess(token, true, true)
	audrey.visit(200, "/oauth/tenants/"+r.cfg.Recovery.Tenant.String()+"/revoke", url.Values{"token": {token}})
	r.wantAccess(token, false, false)
}

func TestRetention(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	wantPeriods := func(want string) {
		t.Helper()
		if !strings.Contains(r.printed, "Retention: "+want+"\n") {
			t.Errorf("got %q, want the periods %q", r.printed, want)
		}
	}
	r.describe("ada", "")
	r.cfg.File.Retention = map[string]string{"usage": "4000d"}
	r.apply("create the tenant, with its prices, gateway, teams and admins, and this retention: usage 4000d")
	wantPeriods("usage 4000d, approvals forever, activity forever, arguments 90d")

	r.cfg.File.Retention = map[string]string{"usage": "3000d", "arguments": "400d"}
	r.apply("change the retention of usage from 4000d to 3000d; older data is erased", "change the retention of arguments from 90d to 400d")
	r.cfg.File.Retention = nil
	r.apply()
	wantPeriods("usage 3000d, approvals forever, activity forever, arguments 400d")

	// A period from the CLI stays, and conflicts with another in the file.
	orPanic(0, r.reader().submit(t.Context(), ledger.KindRetentionSet, spec.Periods{ledger.RetainArguments: 30}.Body()))
	r.cfg.File.Retention = map[string]string{"arguments": "400d"}
	r.apply()
	wantPeriods("usage forever, approvals forever, activity forever, arguments 30d")
	r.cfg.File.Retention = map[string]string{"arguments": "500d"}
	r.wantRefusal("both this file and the console or CLI changed the retention of arguments")
	r.cfg.File.Retention = map[string]string{"approvals": "1d"}
	r.wantRefusal("the cluster keeps this class for at least")
}
