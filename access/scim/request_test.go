package scim

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/creto-systems/creto/nhi"
)

// newServerWithoutLedger has one tenant for each token. It appends the tenants that it reads to read,
// and answers each read with status 501.
func newServerWithoutLedger(t testing.TB, read *[]nhi.ID, tokens ...string) *Server {
	cfg := Config{Providers: make(map[nhi.ID]Provider), Logger: slog.New(slog.DiscardHandler)}
	cfg.Read = func(_ context.Context, tenant nhi.ID, _ func(State) error) error {
		*read = append(*read, tenant)
		return fail(http.StatusNotImplemented, "", "no ledger")
	}
	for i, token := range tokens {
		cfg.Providers[nhi.ID{byte(i + 1)}] = Provider{Token: func() (string, error) { return token, nil }}
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func serve(s *Server, token string, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	s.ServeHTTP(w, r)
	return w
}

func TestTokenSelectsTenant(t *testing.T) {
	var read []nhi.ID
	first, second, shared := strings.Repeat("a", minToken), strings.Repeat("b", minToken), strings.Repeat("c", minToken)
	s := newServerWithoutLedger(t, &read, first, second, shared, shared, first[1:], "")
	for _, token := range []string{shared, first[1:], "", "unknown"} {
		// Reading this body would give status 400.
		r := httptest.NewRequest("POST", Prefix+"Users", iotest.ErrReader(context.Canceled))
		if got := serve(s, token, r).Code; got != 401 {
			t.Errorf("token %q: got status %d, want 401", token, got)
		}
	}
	w := serve(s, second, httptest.NewRequest("GET", Prefix+"Users", nil))
	if len(read) != 1 || read[0] != (nhi.ID{2}) || w.Code != 501 || !strings.Contains(w.Body.String(), "no ledger") {
		t.Errorf("got reads of %v and %d %s, want the second tenant and 501", read, w.Code, w.Body)
	}
}

func FuzzPatch(f *testing.F) {
	for _, op := range []string{
		`{"op":"Replace","path":"active","value":"False"}`, `{"op":"replace","value":{"name.givenName":"A","displayName":"B"}}`,
		`{"op":"remove","path":"members[value eq \"1\"]"}`, `{"op":"remove","path":"members.value"}`, `{"op":"remove"}`,
		`{"op":"add","value":{"":1}}`, `{"op":"add","path":"members","value":{"value":1}}`, `null`,
	} {
		f.Add(op)
	}
	token := strings.Repeat("a", minToken)
	f.Fuzz(func(t *testing.T, op string) {
		s := newServerWithoutLedger(t, new([]nhi.ID), token)
		for _, path := range []string{"Users/1", "Groups/1"} {
			body := `{"schemas":["urn:ietf:params:scim:api:messages:2.0:PatchOp"],"Operations":[` + op + `]}`
			w := serve(s, token, httptest.NewRequest("PATCH", Prefix+path, strings.NewReader(body)))
			if w.Code != 400 && w.Code != 501 || !json.Valid(w.Body.Bytes()) {
				t.Errorf("%s: got %d %s, want a SCIM error with status 400 or 501", path, w.Code, w.Body)
			}
		}
	})
}

func TestLimitsApplyBeforeParsing(t *testing.T) {
	token := strings.Repeat("a", minToken)
	s := newServerWithoutLedger(t, new([]nhi.ID), token)
	patch := func(n int, op string) string {
		return `{"schemas":["urn:ietf:params:scim:api:messages:2.0:PatchOp"],"Operations":[` + strings.Repeat(op+",", n-1) + op + `]}`
	}
	const remove = `{"op":"remove","path":"members[value eq \"1\"]"}`
	nested := strings.Repeat("(", maxFilter)
	for _, c := range []struct {
		method, path, body string
		status             int
		want               string
	}{
		{"PATCH", "Groups/1", patch(maxOperations, remove), 501, "no ledger"}, // reaches the handler
		{"PATCH", "Groups/1", patch(maxOperations+1, remove), 413, "5000 operations"},
		{"PATCH", "Groups/1", patch(85_000, remove), 413, "more than"},
		{"PATCH", "Users/1", patch(maxOperations/2+1, `{"op":"add","value":{"active":true,"displayName":"a"}}`), 413, "operations"},
		{"PATCH", "Groups/1", patch(1, `{"op":"remove","path":"members[`+nested+`"}`), 400, "path is longer"},
		{"POST", "Groups", `{"members":[` + strings.Repeat("{},", maxValues) + `{}]}`, 413, "JSON values"},
		{"GET", "Users?filter=(" + nested, "", 400, "filter is longer"},
		{"POST", "Users/.search", `{"filter":"` + nested + `"}`, 413, "4096 bytes"},
	} {
		w := serve(s, token, httptest.NewRequest(c.method, Prefix+c.path, strings.NewReader(c.body)))
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s %.30s with %d bytes: got %d %.200s, want %d and %q", c.method, c.path, len(c.body), w.Code, w.Body, c.status, c.want)
		}
	}
}
