//go:build linux

package company

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/internal/expect"
)

const printingPrices = `id: printing
currency: USD
effective: 2026-01-01
charges:
  - {id: plain, meter: prints, tiers: [{price: 1}]}
  - {id: glossy, meter: prints, where: {paper: [glossy]}, tiers: [{price: 10}]}
`

const noGoldInk = `
@id("no-gold") forbid (principal, action in Action::"usage", resource) when { context has dims.ink && context.dims.ink == "gold" };
`

// A printShop sends personal data with its usage and its requests, a new marker through each API.
type printShop struct {
	admin   *person
	service modelClient // with the token of the shop's service
	agent   modelClient // with the token of its agent
	grpc    *creto.Client
	tenant  nhi.ID
	markers map[string]string // by API
}

func (s *printShop) marker(api string) string {
	s.markers[api] = "person-" + rand.Text()
	return s.markers[api]
}

// properties returns what a meter, a price and a policy read, and a marker that nothing declares.
func (s *printShop) properties(api string) map[string]string {
	return map[string]string{"site": "north", "paper": "glossy", "ink": "black", "email": s.marker(api)}
}

func (s *printShop) dimFlags(api string) (flags []string) {
	for name, value := range s.properties(api) {
		flags = append(flags, "--dim", name+"="+value)
	}
	return flags
}

func printUsage(id string, n int, dims map[string]string) object {
	return object{"usage": []object{{"id": id, "quantities": []object{{"meter": "prints", "n": n}}, "dims": dims}}}
}

// suppliedData: a print shop puts its customers' addresses in usage and in approval requests. None
// reaches the permanent log, and the dimensions that a meter, a price and a policy read still work.
// The admin has only a login.
func suppliedData(t *testing.T, c *company) {
	admin, start := c.admin, time.Now().Format(time.RFC3339)
	admin.loginAs(t, "tenant-admin")
	admin.change(t, "meter define prints --unit print --kind print --aggregation count --group-by site")
	publishSellingPrices(t, c, c.hireInto(t, "pia", "fin"), "printing", printingPrices)
	admin.creto(t, "export", "-f", "without-ink")
	admin.creto(t, "export", "-f", "with-ink")
	admin.write(t, "with-ink/policy/hard.cedar", readFile(t, admin.path("with-ink/policy/hard.cedar"))+noGoldInk)
	admin.change(t, "policy publish --dir with-ink/policy", "no-gold")
	admin.change(t, "account create --type project --name hooli --parent engineering")
	admin.change(t, "customer create hooli --name Hooli --currency USD --external-id cus_9")
	admin.change(t, "identity create --type service --name print-shop --out print-shop.key --plain")
	admin.change(t, "token create --agent print-shop --out print-shop-token")
	admin.change(t, "agent create printer --scope usage,quota.reserve,quota.settle,quota.close,refund --quota prints=20/day")

	s := &printShop{admin: admin, markers: map[string]string{}}
	s.service = modelClient{transport: c.transport, url: c.url, key: strings.TrimSpace(readFile(t, admin.path("print-shop-token")))}
	s.agent = modelClient{transport: c.transport, url: c.url, key: strings.TrimSpace(admin.creto(t, "agent", "env", "printer", "--api", "-q"))}
	var err error
	s.tenant, err = nhi.ParseID(c.tenant)
	expect.NoError(t, err)
	s.grpc, err = creto.Dial(t.Context(), creto.Options{Addrs: []string{c.url}, CA: c.path("tls.crt"), Token: s.agent.key})
	expect.NoError(t, err)
	defer s.grpc.Close()

	retried := printUsage("retried", 1, s.properties("the usage route"))
	s.agent.post(t, "/v1/tenants/-/usage", retried).want(t, http.StatusOK, `"accepted"`)
	prints := 1 + s.sendEvents(t) + s.signUsage(t) + s.spendThroughSidecar(t)
	s.importHistory(t)
	s.requestApprovals(t)

	// Prices, policies, quotas and queries see the declared dimensions of every API.
	find(t, admin.creto(t, "usage", "cost", "--book", "printing"), fmt.Sprintf(`(?m)^%d\.00 USD$`, 10*prints))
	find(t, admin.creto(t, "meter", "query", "prints", "--group-by", "site", "--filter", "ink=black"), fmt.Sprintf(`site=north +%d +print`, prints+1))
	s.agent.post(t, "/v1/tenants/-/usage", printUsage("gold", 1, map[string]string{"ink": "gold"})).want(t, http.StatusForbidden, "no-gold")
	wantText(t, admin.try(t, "usage", "add", "prints=1", "--agent", "printer", "--dim", "ink=gold").stderr, "no-gold")
	s.agent.post(t, "/v1/tenants/-/usage", printUsage("many", 20, s.properties("refused usage"))).want(t, http.StatusForbidden, "quota_exhausted")

	// A query by an undeclared dimension names the fix.
	fix := "--group-by \"email\" to `creto meter define prints`"
	wantText(t, admin.try(t, "meter", "query", "prints", "--group-by", "email").stderr, fix)
	wantText(t, admin.try(t, "meter", "query", "prints", "--filter", "email=nobody").stderr, fix)
	admin.wantFailure(t, 9, "usage cost --book printing --group-by email", "(not declared)", fix)

	// A retry counts once, also after the declarations have changed.
	admin.change(t, "meter define prints --unit print --kind print --aggregation count --group-by site --group-by email")
	s.agent.post(t, "/v1/tenants/-/usage", retried).want(t, http.StatusOK, "STATE_DUPLICATE")
	wantText(t, admin.creto(t, "usage", "import", "history.json", "-o", "json"), `"duplicates": 2`)

	admin.creto(t, "ledger", "export", "--payloads", "--from", start, "--out", "supplied.creto-complete")
	log := readFile(t, admin.path("supplied.creto-complete"))
	wantText(t, log, "glossy", "order:grpc")
	var addenda string
	for _, kind := range []string{"usage", "usage.external", "usage.import", "approval.request"} {
		for index := range strings.FieldsSeq(admin.try(t, "event", "list", "--kind", kind, "--from", start, "-q").stdout) {
			addenda += admin.creto(t, "event", "get", index, "--addenda", "-o", "json")
		}
	}
	for api, marker := range s.markers {
		if strings.Contains(log, marker) {
			t.Errorf("the permanent log has the personal data from %s", api)
		}
		if !strings.Contains(addenda, marker) {
			t.Errorf("no addendum has the personal data from %s", api)
		}
	}
	admin.change(t, "policy publish --prune --dir without-ink/policy")
	admin.creto(t, "logout")
}

// sendEvents sends prints that a node signs, and returns their number.
func (s *printShop) sendEvents(t *testing.T) int {
	event := func(api string) object {
		return object{"specversion": "1.0", "source": "shop", "id": api, "type": "print", "subject": "cus_9", "data": s.properties(api)}
	}
	s.service.post(t, "/v1/events", event("CloudEvents")).want(t, http.StatusOK, `"accepted"`)
	s.service.post(t, "/openmeter/api/v1/events", event("OpenMeter")).want(t, http.StatusNoContent)
	s.agent.post(t, "/lago/api/v1/events", object{"event": object{
		"transaction_id": "lago", "external_subscription_id": "sub_9", "code": "print", "properties": s.properties("Lago"),
	}}).want(t, http.StatusOK)

	one := []*cretov1.Quantity{{Meter: "prints", N: 1}}
	resp, err := cretov1.NewGatewayServiceClient(s.grpc).Record(t.Context(), &cretov1.RecordRequest{Tenant: s.tenant[:], Usage: []*cretov1.Usage{
		{Id: "grpc-1", Quantities: one, Dims: s.properties("a gRPC batch")}, {Id: "grpc-2", Quantities: one, Dims: s.properties("the end of a gRPC batch")},
	}})
	expect.NoError(t, err)
	return 3 + len(resp.GetResults())
}

// signUsage records a print with the agent's key.
func (s *printShop) signUsage(t *testing.T) int {
	s.admin.creto(t, append([]string{"usage", "add", "prints=1", "--agent", "printer"}, s.dimFlags("the CLI")...)...)
	return 1
}

// spendThroughSidecar records a print under a lease, and a report without one.
func (s *printShop) spendThroughSidecar(t *testing.T) int {
	dir, err := os.MkdirTemp("", "sidecar") // the path of a socket is short
	expect.NoError(t, err)
	defer os.RemoveAll(dir)
	cmd := s.admin.command(t.Context(), "enforce", "--agent", "printer", "--dir", dir)
	expect.NoError(t, cmd.Start())
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", dir+"/enforcer.sock")
	}
	expect.Eventually(t, "the sidecar", func() error {
		conn, err := dial(t.Context(), "", "")
		if err != nil {
			return err
		}
		return conn.Close()
	})
	sidecar := modelClient{transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, url: "http://creto"}
	for _, call := range []string{"report", "spend"} {
		request := object{"meter": "prints", "n": 1, "wait_ms": 60_000, "dims": s.properties("the sidecar's " + call)}
		sidecar.post(t, "/v1/"+call, request).want(t, http.StatusOK)
	}
	expect.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	expect.NoError(t, waitOrKill(cmd))
	return 2
}

func (s *printShop) importHistory(t *testing.T) {
	event := func(source, id string, data any) object {
		return object{
			"specversion": "1.0", "source": source, "id": id, "type": "print", "subject": "cus_9",
			"time": time.Now().AddDate(0, -2, 0).Format(time.RFC3339), "data": data,
		}
	}
	// The second event was received live.
	s.admin.write(t, "history.json", string(marshal(t, []object{event("old-shop", "1", s.properties("an import")), event("shop", "CloudEvents", object{})})))
	find(t, s.admin.change(t, "usage import history.json"), `(?s)imported +1\n.*duplicates +1\b`)
}

// requestApprovals asks about refunds, without any option.
func (s *printShop) requestApprovals(t *testing.T) {
	parameters := func(api string) string { return fmt.Sprintf(`{"iban":%q}`, s.marker(api)) }
	s.agent.post(t, "/v1/tenants/-/approvals", object{
		"idempotency_key": "http", "action": object{"operation": "refund", "resource": "order:http", "parameters": parameters("a request over HTTP")},
	}).want(t, http.StatusOK)
	_, err := cretov1.NewApprovalServiceClient(s.grpc).RequestApproval(t.Context(), &cretov1.RequestApprovalRequest{
		Tenant: s.tenant[:], IdempotencyKey: "grpc",
		Action: &cretov1.ApprovalAction{Operation: "refund", Resource: "order:grpc", Parameters: parameters("a request over gRPC")},
	})
	expect.NoError(t, err)
	signed := s.admin.try(t, "approval", "request", "refund", "order:cli", "--agent", "printer", "--params", parameters("a signed request"))
	wantText(t, signed.stderr, "no approval is needed")
}
