package remote

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	fake "github.com/creto-systems/creto/test/fakes/stripe"
	"github.com/creto-systems/creto/test/lane"
)

// startMock runs stripe-mock, which holds each request against the description of the API that Stripe publishes.
func startMock(t *testing.T) (url string) {
	t.Helper()
	root := filepath.Join("..", "..", "..")
	binary, err := filepath.Abs(filepath.Join(root, "bin", "tools", "stripe-mock"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(binary); err != nil {
		lane.Missing(t, "stripe-mock is not installed; run make system-tools")
	}
	cmd := exec.CommandContext(t.Context(), binary, "-http-addr", "127.0.0.1:0")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // killed by its context
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if _, port, ok := strings.Cut(lines.Text(), "HTTP at address: 127.0.0.1:"); ok {
			return "http://127.0.0.1:" + port
		}
	}
	t.Fatal("stripe-mock does not say where it listens")
	return ""
}

// recorder keeps the fields of the last answer.
type recorder struct{ fields []string }

func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(b))
	var v any
	if err == nil {
		err = json.Unmarshal(b, &v)
	}
	r.fields = fieldsOf("", v)
	return resp, err
}

// fieldsOf returns the paths of all fields, sorted; of a list, those of its first item.
func fieldsOf(path string, v any) (out []string) {
	switch v := v.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			out = append(out, path+name)
			out = append(out, fieldsOf(path+name+".", v[name])...)
		}
	case []any:
		if len(v) > 0 {
			out = fieldsOf(path, v[0])
		}
	}
	return out
}

// Stripe's own description of the API takes what is sent, and the Stripe that other tests rely on answers in the same shapes.
func TestShapes(t *testing.T) {
	lane.System(t)
	lane.Race(t)
	own := fake.New(t, time.Now)
	own.Entitle(cus, "pro")
	line := &kind.StripeLine{Customer: ledgertest.ID("acme"), Stripe: cus, Event: input, Time: time.Now().Unix(), Value: -7}
	answers := make(map[string][2][]string)
	own.CreateMeter(fake.Meter{Event: input})
	own.Subscribe(cus, fake.Subscription{Start: time.Now(), Period: time.Hour})
	own.SetCard(cus, fake.CardVisa)
	form := (&payment{courier: New(Config{}), number: "INV-000001", amount: 2380, invoice: &billing.Invoice{
		Body: kind.InvoiceBody{Currency: "EUR"}, Payment: &billing.Payment{Customer: cus},
	}}).form()
	for i, url := range []string{startMock(t), own.URL} {
		r := new(recorder)
		c := NewClient(url, func() (string, error) { return fake.Key, nil })
		c.http.Transport = r
		var id string // of a PaymentIntent
		for _, call := range []struct {
			name string
			do   func() error
		}{
			{"record", func() error { return c.Record(t.Context(), "creto:1:2:3", line) }},
			{"cancel", func() error { return c.Cancel(t.Context(), input, "creto:1:2:3", "once") }},
			{"entitlements", func() error { _, err := c.Entitlements(t.Context(), cus); return err }},
			{"meters", func() error { _, err := c.activeMeters(t.Context()); return err }},
			{"subscriptions", func() error { _, err := c.periodStart(t.Context(), cus); return err }},
			{"customer", func() error { _, err := c.defaultMethod(t.Context(), cus); return err }},
			{"payment methods", func() error { _, err := c.onlyMethod(t.Context(), cus); return err }},
			{"create intent", func() (err error) { id, err = c.createIntent(t.Context(), form, "create"); return err }},
			{"confirm intent", func() error { return c.confirmIntent(t.Context(), id, fake.CardVisa, "confirm") }},
			{"get intent", func() error { _, err := c.getIntent(t.Context(), id); return err }},
			{"list intents", func() error { _, err := c.listIntents(t.Context(), cus, (*intent).open); return err }},
			{"cancel intent", func() error { _, err := c.cancelIntent(t.Context(), id); return err }},
			{"disputes", func() error {
				if url == own.URL {
					if err := c.call(t.Context(), http.MethodPost, "/fake/"+id+"/dispute", nil, "", new(struct{})); err != nil {
						return err
					}
				}
				_, err := c.listDisputes(t.Context(), id)
				return err
			}},
		} {
			if err := call.do(); err != nil {
				t.Errorf("%s at %s: %v", call.name, url, err)
			}
			a := answers[call.name]
			a[i] = slices.DeleteFunc(r.fields, func(field string) bool { return strings.Contains(field, "metadata.") })
			answers[call.name] = a
		}
	}
	for name, a := range answers {
		if name != "record" && name != "cancel" && name != "entitlements" { // the fake has only the fields that matter
			a[0] = slices.DeleteFunc(a[0], func(field string) bool { return !slices.Contains(a[1], field) })
		}
		if diff := cmp.Diff(a[0], a[1]); diff != "" || len(a[0]) == 0 {
			t.Errorf("%s: fields of stripe-mock's answer and of ours (-theirs +ours):\n%s", name, diff)
		}
	}
}
