package server

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/creto-systems/creto/nhi"
)

func TestBodiesAreChargedToTokenOrAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := limitBodies(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				<-t.Context().Done()
			}
		}), func(token []byte) (tenant nhi.ID) {
			if string(token) == "known" {
				tenant[0] = 1
			}
			return tenant
		})
		post := func(path, address string, size int64, header http.Header) *httptest.ResponseRecorder {
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, nil)
			r.RemoteAddr, r.ContentLength, r.Header = address, size, header
			h.ServeHTTP(w, r)
			return w
		}
		const flooder = "[2001:db8::1]:1"
		for range apiBodies / 2 / maxAPIBody {
			go post("/slow", flooder, maxAPIBody, nil)
		}
		synctest.Wait()
		for name, c := range map[string]struct {
			path, address string
			size          int64
			header        http.Header
			refusal       string
		}{
			"same network":   {"/console/", "[2001:db8::2]:2", 1 << 20, nil, "whole share"},
			"invented token": {"/scim/v2/Users", flooder, 1 << 20, http.Header{"Authorization": {"Bearer new"}}, `"status":"429"`},
			"OAuth":          {"/oauth/", flooder, 64 << 10, nil, `"error":"temporarily_unavailable"`},
			"small body":     {"/oauth/", flooder, 1 << 10, nil, ""},
			"other address":  {"/console/", "192.0.2.1:1", maxAPIBody, nil, ""},
			"known token":    {"/console/", flooder, maxAPIBody, http.Header{"Authorization": {"Bearer known"}}, ""},
			"known session":  {"/console/", flooder, maxAPIBody, http.Header{"Cookie": {"creto-session=known"}}, ""},
			"JSON API":       {"/v1/events", flooder, 1 << 20, nil, ""},
		} {
			w := post(c.path, c.address, c.size, c.header)
			refused := w.Code == http.StatusTooManyRequests && w.Header().Get("Retry-After") != ""
			if refused != (c.refusal != "") || !strings.Contains(w.Body.String(), c.refusal) {
				t.Errorf("%s: got %d %s, want the refusal %q", name, w.Code, w.Body, c.refusal)
			}
		}
	})
}
