package server

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// migration is a tenant that serves Lago and OpenMeter clients. Its account belongs to a customer
// with the external ID acme and the subscription sub_1.
type migration struct {
	*shop
	customer nhi.ID
	key      string // records and reads
}

func startMigration(t *testing.T, meters ...meterkind.MeterBody) *migration {
	m := &migration{shop: openShop(t, DevConfig{Nodes: 1}), customer: nhi.ID{1}}
	m.key = m.agentToken(m.service, "usage", "usage.external") + ":" + m.ReadToken
	m.addCustomer(m.customer, m.account, "acme")
	m.byAuthority(meterkind.PlanSet, &meterkind.PlanBody{Name: "basic", Version: 1, Currency: "EUR", Months: 1, Fees: []meterkind.Fee{{Name: "base", Amount: 900}}})
	m.byAuthority(meterkind.SubscriptionSet, &meterkind.SubscriptionBody{
		ID: nhi.ID{2}, Customer: m.customer, Plan: "basic", Anchor: 1, Change: meterkind.ChangeNow,
		External: meterkind.External(m.Tenant, meterkind.ExternalSubscription, "sub_1"),
	})
	for _, meter := range meters {
		meter.Version, meter.Unit = 1, "unit"
		m.byAuthority(meterkind.MeterDefine, &meter)
	}
	return m
}

func (m *migration) addCustomer(id, account nhi.ID, externalID string) {
	m.byAuthority(meterkind.CustomerSet, &meterkind.CustomerBody{
		ID: id, Account: account, Currency: "EUR", Externals: []nhi.Digest{meterkind.External(m.Tenant, meterkind.ExternalCustomer, externalID)},
	})
}

// approvePrices stores and activates a price book with the given charges.
func (m *migration) approvePrices(charges string) {
	m.t.Helper()
	book, err := price.ParseBook([]byte(`{"id": "prices", "currency": "EUR", "effective": "1970-01-01T00:00:00Z", "charges": [` + charges + `]}`))
	if err != nil {
		m.t.Fatal(err)
	}
	text := book.Canonical()
	body := &meterkind.BookBody{SHA256: sha256.Sum256(text), ID: book.ID, Currency: book.Currency}
	approver, key := m.register(m.dial(0, m.ReadToken, false), registry.Human)
	m.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: approver, Roles: []roles.Role{roles.Billing}})
	m.byAuthority(meterkind.BookPropose, body)
	m.byAuthority(meterkind.BookStore, &meterkind.BookTextBody{SHA256: body.SHA256, Parts: 1, Text: text})
	if err := m.Dev.submit(m.t.Context(), m.Servers()[0], m.Tenant, key, approver, meterkind.BookActivate, body); err != nil {
		m.t.Fatal(err)
	}
}

// expect sends a request in the format of exchange and checks that the response contains each text.
func (m *migration) expect(request string, want ...string) string {
	m.t.Helper()
	line, rest, _ := strings.Cut(request, "\n")
	got := exchange(m.t, m.Servers()[0].APIURL(), strings.TrimSpace(line+"\nAuthorization: Bearer "+m.key+"\nContent-Type: application/json\n"+rest))
	for _, text := range want {
		if !strings.Contains(got, text) {
			m.t.Errorf("%.300s\ngot %.1000s\nwant %s", request, got, text)
		}
	}
	return got
}

func cloudEvent(id any, eventType, subject, data string) string {
	return fmt.Sprintf(`{"specversion": "1.0", "id": "%v", "source": "test", "type": %q, "subject": %q, "data": %s}`, id, eventType, subject, data)
}

// TestPythonClients runs both products' quickstart flows with their official Python clients.
// CRETO_PYTHON_CLIENTS names the directory with the packages, which `make` fills.
func TestPythonClients(t *testing.T) {
	lane.System(t)
	packages := os.Getenv("CRETO_PYTHON_CLIENTS")
	if _, err := os.Stat(filepath.Join(packages, "openmeter")); packages == "" || err != nil {
		lane.Missing(t, "CRETO_PYTHON_CLIENTS names no directory with the OpenMeter and Lago clients")
	}
	m := startMigration(t,
		meterkind.MeterBody{Name: "api_requests_total", Kind: "request", Aggregation: meterkind.Count, GroupBy: []string{"method", "route"}},
		meterkind.MeterBody{Name: "api_requests_duration", Kind: "request", Aggregation: meterkind.Sum, Property: "duration_ms"},
		meterkind.MeterBody{Name: "tokens_total", Kind: "prompt", Aggregation: meterkind.Sum, Property: "usage.totalTokens", GroupBy: []string{"model"}},
		meterkind.MeterBody{Name: "storage", Kind: "storage", Aggregation: meterkind.Sum, Property: "gb", Scale: 3, Negative: true, Rounding: meterkind.RoundNearest},
	)
	m.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: m.account, Meter: "tokens_total", Period: meterkind.Total, Limit: 1000, Mode: meterkind.Block})
	m.approvePrices(`{"id": "storage", "meter": "storage", "unit": "unit", "tiers": [{"price": "0.5"}]}`)
	cmd := exec.CommandContext(t.Context(), "python3", "-S", "-B", "testdata/pyclients/quickstart.py", m.Servers()[0].APIURL(), m.key)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+packages, "no_proxy=*")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestEventsFromOtherSystems(t *testing.T) {
	lane.Volume(t)
	m := startMigration(t,
		meterkind.MeterBody{Name: "calls", Kind: "call", Aggregation: meterkind.Sum, Property: "n", GroupBy: []string{"cost centre", "tool"}},
		meterkind.MeterBody{Name: "crates", Kind: "crate", Aggregation: meterkind.Sum, Property: "n", Negative: true},
		meterkind.MeterBody{Name: "seats", Kind: "seat", Aggregation: meterkind.Latest, Property: "n", EventTime: true},
		meterkind.MeterBody{Name: "gauge", Kind: "gauge", Aggregation: meterkind.Latest, Property: "n"},
	)
	other := nhi.ID{3}
	m.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: nhi.ID{4}, Type: "org"})
	m.addCustomer(other, nhi.ID{4}, "globex")

	// An invalid event does not block the others, and its ID stays free.
	batch := []string{
		cloudEvent(1, "call", "acme", `{"n": 40, "tool": "=1+1", "cost centre": "north", "größe": "L"}`), cloudEvent(2, "call", "globex", `{"n": -1}`),
		cloudEvent(3, "call", strings.Repeat("x", 513), `{"n": 1}`), cloudEvent(4, "call", "acme", `{"n": 2, "tool": "=1+1"}`),
	}
	_, body, _ := strings.Cut(m.expect("POST /v1/events\n["+strings.Join(batch, ",")+"]", "< 400", "--negative"), "\n")
	var response struct{ Results []struct{ State string } }
	if err := json.Unmarshal([]byte(body), &response); err != nil || fmt.Sprint(response.Results) != "[{sequenced} {invalid} {invalid} {sequenced}]" {
		t.Errorf("got %v, %v, want only the second and third event to be invalid", response.Results, err)
	}
	m.expect("POST /v1/events\nce-specversion: 1.0\nce-id: 2\nce-source: test\nce-type: call\nce-subject: globex\n"+`{"n": 5}`, `"sequenced"`)
	m.expect("POST /v1/events\n"+cloudEvent(2, "call", "globex", `{"n": 5}`), `"duplicate"`)

	const query = "GET /openmeter/api/v1/meters/calls/query?to=2100-01-01T00:00:00Z&"
	row := func(value int, customer nhi.ID) string {
		return fmt.Sprintf(`{"value":%d,"windowStart":"1970-01-01T00:00:00Z","windowEnd":"2100-01-01T00:00:00Z","subject":null,"customerId":"%s","groupBy":{}}`, value, customer)
	}
	m.expect(query+"filterCustomerId="+m.customer.String()+"&filterCustomerId="+other.String(), row(42, m.customer), row(5, other))
	m.expect(query+"groupBy=customer_id", row(42, m.customer), row(5, other))
	m.expect(query+"filterGroupBy[cost+centre]=north", `"value":40,`)
	m.expect(query+"groupBy=tool\nAccept: text/csv", ",'=1+1,42")

	lago := func(id any, code string, n, timestamp int) string {
		return fmt.Sprintf(`{"transaction_id": %v, "external_subscription_id": "sub_1", "code": %q, "properties": {"n": %d}, "timestamp": %d}`, id, code, n, timestamp)
	}
	batch = []string{lago(1, "crates", 9, 2000), lago(2, "crates", -2, 2000), lago(3, "seats", 30, 2000), lago(4, "seats", 8, 1000)}
	m.expect("POST /lago/api/v1/events/batch\n"+`{"events": [`+strings.Join(batch, ",")+"]}", "< 200")
	m.expect("GET /openmeter/api/v1/meters/crates/query", `"value":7,`)
	m.expect("GET /openmeter/api/v1/meters/seats/query", `"value":30,`)
	m.expect("GET /lago/api/v1/events/2", `"properties":{"n":-2}`, `"timestamp":"1970-01-01T00:33:20.000Z"`)
	m.expect("GET /lago/api/v1/events/5", `"code":"event_not_found"`)

	// A batch that needs many envelopes commits in order, even with an event too large to store.
	batch = []string{cloudEvent("large", "gauge", "acme", `{"n": 0, "text": "`+strings.Repeat("x", 200<<10)+`"}`)}
	for n := 1; n < 1000; n++ {
		batch = append(batch, cloudEvent(fmt.Sprint("g", n), "gauge", "acme", fmt.Sprintf(`{"n": %d, "text": "%s"}`, n, strings.Repeat("x", 500))))
	}
	m.expect("POST /openmeter/api/v1/events\n["+strings.Join(batch, ",")+"]", "< 204")
	m.expect("GET /openmeter/api/v1/meters/gauge/query", `"value":999,`)
	m.expect("GET /openmeter/api/v1/events?id=large", `"data":{"n":0}`, "stored copy is incomplete")
	m.expect("GET /openmeter/api/v1/events?limit=1&customerId="+other.String(), `"id":"2"`, `"subject":"globex"`)

	m.byAuthority(meterkind.Set, &meterkind.QuotaBody{Account: m.account, Meter: "gpu_seconds", Period: meterkind.Total, Limit: 2000, Mode: meterkind.Block})
	m.expect("POST /v1/events\n"+cloudEvent(5, "gpu_seconds", "acme", `{"value": 0.5}`), "< 200")
	for _, subject := range []string{"acme", m.customer.String(), m.account.String()} {
		m.expect("GET /openmeter/api/v1/subjects/"+subject+"/entitlements/gpu_seconds/value", `{"hasAccess":true,"balance":1.5,"usage":0.5,"overage":0}`)
	}
	m.expect("GET /openmeter/api/v1/subjects/acme/entitlements/gpu_seconds/value?time=2020-01-01T00:00:00Z", "< 400")
	m.expect("GET /openmeter/api/v1/customers/globex/access", `{"entitlements":{}}`)
	m.expect("GET /openmeter/api/v1/customers/nobody/access", "< 404")
	m.expect("GET /openmeter/api/v1/meters?order=DESC&pageSize=1", `[{"id":"seats"`)
	m.expect("GET /openmeter/api/v1/meters/calls", `"valueProperty":"$.n"`)
	m.expect("GET /lago/api/v1/billable_metrics?per_page=3", `"next_page":2`)
	m.expect("GET /lago/api/v1/billable_metrics/none", `"code":"billable_metric_not_found"`)
	m.expect("GET /openmeter/api/v1/events\nAuthorization: Bearer "+m.token, "< 403", "needs a read token")
	m.expect("GET /openmeter/api/v1/events\nAuthorization: Bearer "+m.token+":creto-read-wrong", "< 401")
	m.expect("POST /api/v1/events", "< 404", "ends in a slash")
}

func TestUndeclaredPropertiesAreErasable(t *testing.T) {
	lane.Integration(t)
	m := startMigration(t, meterkind.MeterBody{Name: "logins", Kind: "login", Aggregation: meterkind.Count, GroupBy: []string{"method"}})
	const email = "ada@example.org"
	login := func(id string) string {
		return "POST /v1/events\n" + cloudEvent(id, "login", m.account.String(), `{"method": "passkey", "email": "`+email+`"}`)
	}
	// newest returns the signed payload and the addenda of the newest usage event.
	newest := func() (payload []byte, addenda string) {
		events := cretov1.NewEventServiceClient(m.dial(0, m.ReadToken, false))
		page, err := events.ListEvents(t.Context(), &cretov1.ListEventsRequest{Tenant: m.Tenant[:], NewestFirst: true, Filter: &cretov1.EventFilter{Kind: meterkind.Usage}})
		if err != nil {
			t.Fatal(err)
		}
		resp, err := events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: m.Tenant[:], Index: page.GetEvents()[0].GetIndex(), WithAddenda: true})
		if err != nil {
			t.Fatal(err)
		}
		return resp.GetEvent().GetPayload(), fmt.Sprint(resp.GetEvent().GetAddenda())
	}

	m.expect(login("before"), `"sequenced"`)
	m.expect(login("after"), `"sequenced"`)
	payload, addenda := newest()
	if bytes.Contains(payload, []byte("email")) || bytes.Contains(payload, []byte(email)) || !bytes.Contains(payload, []byte("passkey")) || !strings.Contains(addenda, email) {
		t.Errorf("got payload %q and addenda %s, want the method in the payload and the email only in an addendum", payload, addenda)
	}
	m.expect("GET /openmeter/api/v1/meters/logins/query?groupBy=email", "< 400", "--group-by")

	m.byAuthority(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: m.account})
	eventually(t, "the addenda are erased", func() bool {
		_, addenda := newest()
		return !strings.Contains(addenda, email)
	})
	m.expect("GET /openmeter/api/v1/events", "application/json\n[]")
	m.expect(login("after"), `"duplicate"`)
	m.expect("GET /openmeter/api/v1/meters/logins/query?groupBy=method", `"value":2,`)
}

// The prices select by a dimension that no meter declares, in a strict tenant.
func TestLagoCurrentUsage(t *testing.T) {
	lane.Integration(t)
	m := startMigration(t, meterkind.MeterBody{Name: "calls", Kind: "call", Aggregation: meterkind.Count})
	m.byAuthority(ledger.KindTenantStrict, &ledger.TenantStrictBody{Strict: true})
	const usage = "GET /lago/api/v1/customers/acme/current_usage?external_subscription_id=sub_1"
	m.expect(usage, "< 422", "no approved price book")
	m.approvePrices(`{"id": "eu", "meter": "calls", "where": {"geo.region": ["eu"]}, "tiers": [{"price": "2"}]},
		{"id": "us", "meter": "calls", "where": {"geo.region": ["us"]}, "tiers": [{"price": "0.125"}]},
		{"id": "gpu", "meter": "gpu_seconds", "tiers": [{"price": "0.001"}]}`)
	m.expect(usage, `"total_amount_cents":0,`)

	for i, data := range []string{`{"geo": {"region": "eu"}, "email": "a@example.org"}`, `{"geo": {"region": "eu"}}`, `{"geo": {"region": "us"}}`} {
		m.expect("POST /v1/events\n"+cloudEvent(i, "call", "acme", data), "< 200")
	}
	m.expect("POST /v1/events\n"+cloudEvent("gpu", "gpu_seconds", "acme", `{"value": 1.5}`), "< 200")
	m.expect("POST /v1/events\n"+cloudEvent("free", "messages", "acme", `{"value": 1}`), "< 200")
	start, end := invoice.Month(m.Clock.Now().UTC())
	m.expect(usage, `"total_amount_cents":563,`,
		`"from_datetime":"`+start.Format(time.RFC3339)+`","to_datetime":"`+end.Add(-time.Second).Format(time.RFC3339),
		`"units":"2","total_aggregated_units":"2","events_count":2,"amount_cents":400,`,
		`"units":"1.5","total_aggregated_units":"1.5","events_count":1,"amount_cents":150,`)

	m.expect(usage+"&charge_code=eu", "< 400", "charge_code")
	m.expect("GET /lago/api/v1/customers/nobody/current_usage?external_subscription_id=sub_1", "customer_not_found")
	m.expect("GET /lago/api/v1/customers/acme/current_usage?external_subscription_id=other", "no_active_subscription")
	m.expect("POST /v1/events\n"+cloudEvent("unpriced", "call", "acme", `{"geo": {"region": "mars"}}`), "< 200")
	m.expect(usage, "< 422", "matches some usage of meter calls")
	m.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: nhi.ID{8}, Parent: m.account, Type: "project"})
	m.byAuthority(meterkind.SubscriptionSet, &meterkind.SubscriptionBody{ID: nhi.ID{9}, Customer: m.customer, Account: nhi.ID{8}, Plan: "basic", Change: meterkind.ChangeNow})
	m.expect(usage, "< 422", "several subscriptions")
}
