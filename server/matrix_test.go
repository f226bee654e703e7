package server

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var update = flag.Bool("update", false, "write golden files anew")

// flagged is a request that asks for more than its method.
type flagged struct {
	tenantOf
	payload, addenda bool
}

func (f flagged) GetWithPayload() bool { return f.payload }
func (f flagged) GetWithAddenda() bool { return f.addenda }

// Every method that the API's definition names has a rule whose action the policies know: by the descriptors, so that a method
// that somebody adds and forgets here is found without being served.
func TestEveryMethodHasARule(t *testing.T) {
	found := 0
	protoregistry.GlobalFiles.RangeFilesByPackage("creto.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			for k := range s.Methods().Len() {
				found++
				method := fmt.Sprintf("/%s/%s", s.FullName(), s.Methods().Get(k).Name())
				r, ok := methods[method]
				if !ok || r.action == "" {
					t.Errorf("%s has no rule", method)
				}
				if r.on != onCluster && s.Methods().Get(k).Input().Fields().ByName("tenant") == nil {
					t.Errorf("%s is about a tenant and names none", method)
				}
			}
		}
		return true
	})
	if found < 30 {
		t.Errorf("got %d methods in the descriptors, want all", found)
	}
	engine, err := roles.New()
	if err != nil {
		t.Fatal(err)
	}
	for method, r := range methods {
		if !slices.Contains(roles.Actions(), r.action) {
			t.Errorf("%s: action %q is none", method, r.action)
		}
		permitted := false
		for _, role := range roles.All() {
			for _, on := range []roles.Resource{roles.Cluster, roles.Spine, roles.System, roles.Tenant} {
				permitted = permitted || engine.Allows(roles.SetOf(role), r.action, on)
			}
		}
		if !permitted {
			t.Errorf("%s: action %s is permitted to nobody", method, r.action)
		}
	}
}

// Unlike the golden file, this cannot be regenerated: a new method that these roles can call must be
// added here on purpose.
func TestNarrowRolesReachOnlyTheirServices(t *testing.T) {
	engine, err := roles.New()
	if err != nil {
		t.Fatal(err)
	}
	for held, allowed := range map[roles.Set][]string{
		0: nil,
		roles.SetOf(roles.Inference): {
			"EventService/Submit", "SandboxNodeService/ApproveEgress", "SupervisionService/ReportUncheckedTool",
			// Identities.
			"IdentityService/", "NameService/", "GatewayService/ListTokens", "MessageService/GetMailboxKeys", "MessageService/GetMessageProof",
			"CredentialService/ListCredentials", "ExpiryService/ListExpiring", "WorkloadService/ListWorkloadBindings",
			// Usage.
			"InferenceService/", "GatewayService/GetDimensions", "MeterService/", "CatalogService/", "WatchService/", "BudgetService/GetBudget",
			// Prices.
			"BillingService/ListBooks", "BillingService/GetBook", "InvoiceService/GetBookText", "CostService/QueryCost", "CostService/StreamCost",
		},
	} {
		for method, r := range methods {
			listed := slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(method, "/creto.v1."+prefix) })
			if !listed && r.action != roles.Public && engine.Allows(held, r.action, roles.Tenant) {
				t.Errorf("%s is open to a caller with the roles %s", method, held)
			}
		}
	}
}

// Who may call what, role by role, is what the golden file says: C on the cluster, P on the spine, S on the system log, T on the
// caller's tenant, own on its own data there; - is a refusal everywhere. Asked of the guard that serves calls.
func TestRoleMatrix(t *testing.T) {
	engine, err := roles.New()
	if err != nil {
		t.Fatal(err)
	}
	tenant, other := nhi.ID{1}, nhi.ID{2}
	system := func(r spiffe.Role) caller { return caller{principal: spiffe.SystemPrincipal("t", r, nhi.ID{7})} }
	member := caller{principal: spiffe.Principal{TrustDomain: "t", Tenant: tenant, Role: spiffe.RoleHuman, ID: nhi.ID{8}}}
	type column struct {
		name string
		by   caller
		held roles.Set // of an admin or a member
	}
	columns := []column{{"anybody", caller{}, 0}, {"admin socket", caller{local: true}, 0}}
	for _, r := range roles.All() {
		if r.OfCluster() {
			columns = append(columns, column{"cluster " + r.String(), system(spiffe.RoleAdmin), roles.SetOf(r)})
		}
	}
	columns = append(columns, column{"node", system(spiffe.RoleNode), 0}, column{"sandbox-node", system(spiffe.RoleSandbox), 0})
	columns = append(columns, column{"tenant, no role", member, 0})
	for _, r := range roles.All() {
		if r.OfTenant() {
			columns = append(columns, column{"tenant " + r.String(), member, roles.SetOf(r)})
		}
	}
	columns = append(columns, column{"read token", caller{token: []byte("x")}, roles.SetOf(roles.Reader)})
	columns = append(columns, column{"agent's token", caller{token: []byte("x")}, roles.SetOf(roles.Recorder)})

	var out strings.Builder
	line := func(name string, r rule, cell func(g *guard, by caller) string) {
		fmt.Fprintf(&out, "%-52s %-16s", name, r.action)
		for _, c := range columns {
			g := &guard{
				removed: func(nhi.ID) bool { return false },
				engine:  engine, current: func(context.Context) error { return nil }, serving: func() bool { return true },
				admin: func(nhi.ID) roles.Set { return c.held }, member: func(spiffe.Principal) roles.Set { return c.held },
				token: func(in nhi.ID, _ []byte) roles.Set {
					if in == tenant {
						return c.held
					}
					return 0
				},
				voter: func(nhi.ID) bool { return true }, sandbox: func(nhi.ID) bool { return true },
				serves: func(in, _ nhi.ID) bool { return in == tenant }, exists: func(nhi.ID) bool { return true },
			}
			fmt.Fprintf(&out, " %-*s", max(len(c.name), 3), cell(g, c.by))
		}
		out.WriteString("\n")
	}
	asked := func(g *guard, by caller, method string, req func(tenant string) any) string {
		if g.allow(t.Context(), by, method) != nil {
			return "-"
		}
		if methods[method].on == onCluster {
			return "C"
		}
		cell := ""
		for _, x := range []struct{ letter, tenant string }{{"P", ""}, {"S", string(make([]byte, 16))}, {"T", string(tenant[:])}} {
			if x.letter == "P" && methods[method].on != onLog {
				continue
			}
			if h, _, err := g.allowRequest(t.Context(), by, method, req(x.tenant)); err == nil && h.ownOnly {
				cell += "own"
			} else if err == nil {
				cell += x.letter
			}
		}
		// What holds in one tenant holds in no other, but for those who run the cluster.
		if _, _, err := g.allowRequest(t.Context(), by, method, req(string(other[:]))); err == nil && !by.local && !by.principal.System {
			t.Errorf("%s is open to %v in another tenant", method, by)
		}
		if cell == "" {
			return "-"
		}
		return cell
	}
	with := func(payload, addenda bool) func(string) any {
		return func(tenant string) any { return flagged{tenantOf(tenant), payload, addenda} }
	}
	fmt.Fprintf(&out, "%-69s", "")
	for _, c := range columns {
		fmt.Fprintf(&out, " %-*s", max(len(c.name), 3), c.name)
	}
	out.WriteString("\n")
	for _, m := range slices.Sorted(maps.Keys(methods)) {
		line(m, methods[m], func(g *guard, by caller) string { return asked(g, by, m, with(false, false)) })
	}
	const list = "/creto.v1.EventService/ListEvents"
	line("  with_payload", rule{action: roles.EventPayload}, func(g *guard, by caller) string { return asked(g, by, list, with(true, false)) })
	line("  with_addenda", rule{action: roles.EventAddenda}, func(g *guard, by caller) string { return asked(g, by, list, with(false, true)) })
	line("  group_by", rule{action: roles.MeterSplit}, func(g *guard, by caller) string {
		return asked(g, by, cretov1.CatalogService_QueryMeter_FullMethodName, func(tenant string) any {
			return &cretov1.QueryMeterRequest{Tenant: []byte(tenant), GroupBy: []string{"model"}}
		})
	})

	lines := strings.Split(out.String(), "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	got := strings.Join(lines, "\n")
	golden := filepath.Join("testdata", "roles.golden")
	if *update {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("got\n%s\nwant\n%s\n(go test -run TestRoleMatrix -update writes it anew)", got, want)
	}
}
