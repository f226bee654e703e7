package egress

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const softRefs = `forbid (principal, action == Action::"egress.request", resource) when { context.effect == "move_ref" }`

func TestRunRecordsItsWrites(t *testing.T) {
	f := newFixture(t)
	ledger := f.makeRun()
	f.serveHTTP("git.test:443", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(must(strconv.Atoi(r.URL.RawQuery)))
	})
	const pulls = "https://git.test/api/v1/repos/acme/app/pulls"
	c := f.open(permitAll, softRefs).client(false)
	f.do(c, "POST "+pulls+"?201", 201, "")
	f.do(c, "PATCH "+pulls+"/2?404", 404, "")
	f.do(c, "POST "+pulls+"?502", 502, "")
	f.do(c, "POST "+pulls+"/2/merge?200", 403, "forbidden by policy")
	f.do(c, "GET "+pulls+"?200", 200, "") // the connection has now finished the earlier requests
	ledger.want(t, "executed failed claimed")
	got := ledger.actions[1]
	for _, want := range []string{`"method":"PATCH"`, `"path":"/api/v1/repos/acme/app/pulls/2"`} {
		if !strings.Contains(got.GetParameters(), want) || got.GetResource() != "git.test" || !got.GetErasable() {
			t.Errorf("got %v, want an erasable action on git.test with %s", got, want)
		}
	}

	ledger.mu.Lock()
	ledger.failure = status.Error(codes.Unavailable, "no leader")
	ledger.mu.Unlock()
	_, _, before := f.seen()
	f.do(c, "POST "+pulls+"?201", 403, "the ledger did not record it")
	if _, _, after := f.seen(); len(after) != len(before) {
		t.Error("the host got a write that the ledger lacks")
	}
}
