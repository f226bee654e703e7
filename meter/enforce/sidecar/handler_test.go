package sidecar

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// till grants one lease of 100 units, and then nothing.
type till struct{ given bool }

func (l *till) Sign(events []enforce.Event) ([]byte, error) { return canon.Marshal(events) }

func (l *till) Send(_ context.Context, b []byte) ([]enforce.Result, error) {
	var events []enforce.Event
	if err := canon.Unmarshal(b, &events); err != nil {
		return nil, err
	}
	out := make([]enforce.Result, len(events))
	for i, ev := range events {
		switch {
		case ev.Kind != kind.Reserve:
			out[i] = enforce.Result{Outcome: verify.OutcomeAccepted}
		case l.given:
			r := kind.Refusal{Account: nhi.ID{9}, Meter: "tok", Limit: 100, Period: kind.Day, Hint: "wait"}
			out[i] = enforce.Result{Outcome: verify.OutcomeQuotaExhausted, Detail: r.Encode()}
		default:
			l.given = true
			out[i] = enforce.Result{Outcome: verify.OutcomeAccepted, Detail: (&kind.Grant{Lease: 1, Granted: 100, Expires: 1e12}).Encode()}
		}
	}
	return out, nil
}

func TestCalls(t *testing.T) {
	e, err := enforce.New(enforce.Config{Ledger: new(till), Journal: filepath.Join(t.TempDir(), "journal")})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- e.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	open, guarded := New(Config{Enforcer: e, Account: nhi.ID{1}}), New(Config{Enforcer: e, Account: nhi.ID{1}, Token: "secret"})
	call := func(h http.Handler, host, token, path, body string) (int, *Answer) {
		r := httptest.NewRequest(http.MethodPost, "http://"+host+path, strings.NewReader(body))
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		a := new(Answer)
		if err := json.Unmarshal(w.Body.Bytes(), a); err != nil {
			t.Fatalf("%s: %v in %q", path, err, w.Body)
		}
		return w.Code, a
	}
	_, held := call(open, "creto", "", "/v1/hold", `{"meter":"tok","n":90}`)
	for _, tt := range []struct {
		name, host, token, path, body string
		h                             http.Handler
		code                          int
		decision                      string
	}{
		{"no token", "127.0.0.1:1", "", "/v1/spend", `{"meter":"tok","n":1}`, guarded, 401, ""},
		{"wrong token", "127.0.0.1:1", "secre", "/v1/spend", `{"meter":"tok","n":1}`, guarded, 401, ""},
		{"foreign host", "evil.example:1", "secret", "/v1/spend", `{"meter":"tok","n":1}`, guarded, 403, ""},
		{"token", "localhost:1", "secret", "/v1/spend", `{"meter":"tok","n":1}`, guarded, 200, "allow"},
		{"v6", "[::1]:1", "secret", "/v1/spend", `{"meter":"tok","n":1}`, guarded, 200, "allow"},
		{"nothing", "creto", "", "/v1/spend", `{"meter":"tok"}`, open, 400, ""},
		{"no meter", "creto", "", "/v1/spend", `{"meter":"Tok ","n":1}`, open, 400, ""},
		{"fraction", "creto", "", "/v1/spend", `{"meter":"tok","n":1.5}`, open, 400, ""},
		{"two values", "creto", "", "/v1/spend", `{"meter":"tok","n":1} {}`, open, 400, ""},
		{"too long", "creto", "", "/v1/spend", `{"meter":"` + strings.Repeat("a", MaxBody) + `","n":1}`, open, 400, ""},
		{"no authority known", "creto", "", "/v1/allow", `{"operation":"pay"}`, open, 503, ""},
		{"fraction in context", "creto", "", "/v1/allow", `{"operation":"pay","context":{"x":0.1}}`, open, 400, ""},
		{"too much", "creto", "", "/v1/spend", `{"meter":"tok","n":9}`, open, 200, "deny"},
		{"report what no lease has", "creto", "", "/v1/report", `{"meter":"tok","n":9}`, open, 200, "allow"},
		{"report nothing", "creto", "", "/v1/report", `{"meter":"tok"}`, open, 400, ""},
		{"settle without a word of what was spent", "creto", "", "/v1/settle", `{"hold":"` + held.Hold + `"}`, open, 400, ""},
		{"settle", "creto", "", "/v1/settle", `{"hold":"` + held.Hold + `","spent":10}`, open, 200, "allow"},
		{"settle again", "creto", "", "/v1/settle", `{"hold":"` + held.Hold + `","spent":10}`, open, 400, ""},
	} {
		code, a := call(tt.h, tt.host, tt.token, tt.path, tt.body)
		if code != tt.code || a.Decision != tt.decision {
			t.Errorf("%s: got %d %+v, want %d %q", tt.name, code, a, tt.code, tt.decision)
		}
		if tt.name == "too much" && (a.Quota == nil || a.Quota.Limit != 100 || a.Quota.Account != (nhi.ID{9}).String()) {
			t.Errorf("got %+v, want the quota that has no room", a)
		}
	}
	get := func(h http.Handler, path string) (int, string) {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1:1"+path, nil))
		return w.Code, w.Body.String()
	}
	for path, want := range map[string]string{"/v1/status": `"reports":`, "/metrics": "creto_enforcer_oldest_report_seconds 0"} {
		if code, text := get(guarded, path); code != http.StatusUnauthorized {
			t.Errorf("%s without a token: got %d %q, want it refused", path, code, text)
		}
		deadline := time.Now().Add(time.Minute)
		for {
			code, text := get(open, path)
			if code == http.StatusOK && strings.Contains(text, want) {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: got %d %q, want %q in it", path, code, text, want)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	if _, err := (&handler{c: Config{Enforcer: new(enforce.Enforcer)}}).answer(errors.New("x")); err == nil {
		t.Error("an unknown error became a decision")
	}
}
