package remote

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/kind"
	fake "github.com/creto-systems/creto/test/fakes/stripe"
)

func TestVerify(t *testing.T) {
	now, body := time.Unix(1_700_000_000, 0), []byte(`{"id":"evt_1"}`)
	good := fake.Sign(fake.Secret, now, body)
	_, mac, _ := strings.Cut(good, ",")
	for name, c := range map[string]struct {
		header string
		body   string
		now    time.Time
		ok     bool
	}{
		"as Stripe signs":        {good, string(body), now, true},
		"while a secret changes": {strings.Replace(good, ",", ",v1="+strings.Repeat("0", 64)+",", 1), string(body), now, true},
		"at the last moment":     {good, string(body), now.Add(Tolerance), true},
		"too late":               {good, string(body), now.Add(Tolerance + time.Second), false},
		"from the future":        {good, string(body), now.Add(-Tolerance - time.Second), false},
		"another byte":           {good, `{"id": "evt_1"}`, now, false},
		"another secret":         {fake.Sign("whsec_x", now, body), string(body), now, false},
		"another time":           {"t=1700000001," + mac, string(body), now, false},
		"a time behind the time": {good + ",t=1", string(body), now, true},
		"no time":                {mac, string(body), now, false},
		"only an old scheme":     {strings.Replace(good, "v1=", "v0=", 1), string(body), now, false},
		"nothing":                {"", string(body), now, false},
	} {
		if err := Verify([]string{"whsec_of_another", fake.Secret}, c.header, []byte(c.body), c.now); (err == nil) != c.ok {
			t.Errorf("%s: got %v, want %t", name, err, c.ok)
		}
	}
	if Verify([]string{""}, fake.Sign("", now, body), body, now) == nil {
		t.Error("an empty secret opens the door")
	}
}

func FuzzVerify(f *testing.F) {
	now, body := time.Unix(1_700_000_000, 0), []byte("{}")
	f.Add(fake.Sign(fake.Secret, now, body))
	f.Add("t=1,v1=00,v1=zz,,=")
	f.Fuzz(func(t *testing.T, header string) {
		if Verify([]string{"another secret"}, header, body, now) == nil {
			t.Errorf("%q holds for a secret that nobody has signed with", header)
		}
	})
}

func TestHook(t *testing.T) {
	now := func() time.Time { return time.Unix(1_700_000_000, 0) }
	s := fake.New(t, now)
	var notices []*kind.StripeNoticeBody
	var refuses error
	h := &Hook{
		Secrets: func() ([]string, error) { return []string{fake.Secret}, nil }, API: NewClient(s.URL, func() (string, error) { return fake.Key, nil }), Now: now,
		Record: func(_ context.Context, n *kind.StripeNoticeBody) error {
			if _, err := n.Encode(); err != nil {
				return err
			}
			notices = append(notices, n)
			return refuses
		},
		Logger: slog.New(slog.DiscardHandler),
	}
	post := func(what string, body []byte, want int) {
		t.Helper()
		r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(body))
		r.Header.Set("Stripe-Signature", fake.Sign(fake.Secret, now(), body))
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s: got %d %s, want %d", what, w.Code, w.Body, want)
		}
	}
	post("entitlements", s.Changed("evt_1", cus), http.StatusOK)
	post("usage that was refused", s.Refused("evt_2", "creto:1:2:3", "meter_event_customer_not_found"), http.StatusOK)
	post("something else", []byte(`{"id":"evt_3","type":"invoice.paid"}`), http.StatusOK)
	post("a report that is not there yet", []byte(`{"id":"evt_4","type":"v1.billing.meter.error_report_triggered"}`), http.StatusServiceUnavailable)
	post("no JSON", []byte(`{`), http.StatusServiceUnavailable)
	evidence := `{"evidence":{"uncategorized_text":"` + strings.Repeat(`\ud83d\ude00`, 150_000) + `"}}`
	post("the largest dispute", []byte(`{"id":"evt_6","type":"charge.dispute.updated","data":{"object":`+evidence+`,"previous_attributes":`+evidence+`}}`), http.StatusOK)
	post("too much", bytes.Repeat([]byte(" "), maxNotice+1), http.StatusBadRequest)
	want := []*kind.StripeNoticeBody{
		{ID: "evt_1", Customer: cus},
		{ID: "evt_2", Problems: []kind.StripeProblem{{Reason: "meter_event_customer_not_found: Customer was not found.", Identifier: "creto:1:2:3", Events: 1}}},
	}
	if diff := cmp.Diff(want, notices); diff != "" {
		t.Errorf("notices (-want +got):\n%s", diff)
	}
	refuses = errors.New("no leader")
	post("no leader", s.Changed("evt_5", cus), http.StatusServiceUnavailable)
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("{}"))
	w := httptest.NewRecorder()
	if h.ServeHTTP(w, r); w.Code != http.StatusBadRequest {
		t.Errorf("without a signature: got %d", w.Code)
	}
}
