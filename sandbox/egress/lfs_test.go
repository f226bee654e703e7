package egress

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/secrets"
)

func TestLFSBatchReplyHasNoCredential(t *testing.T) {
	const (
		batch = "POST https://git.test/acme/app.git/info/lfs/objects/batch "
		token = "Basic bmV3LXRva2Vu"
	)
	oid := strings.Repeat("a", 64)
	f := newFixture(t)
	f.makeRun()
	f.addSecret(secrets.Item{Hosts: []string{"git.test"}, Git: true})
	f.serveHTTP("git.test:443", func(w http.ResponseWriter, r *http.Request) {
		request := string(must(io.ReadAll(r.Body)))
		_, reply, _ := strings.Cut(request, `"reply":`) // each request has the reply that it wants
		io.WriteString(w, strings.TrimSuffix(reply, "}"))
	})
	f.open(permitAll, permitSecret)
	client := f.client(false)
	ask := func(reply string, status int, part string) string {
		t.Helper()
		return f.do(client, batch+`{"operation":"download","reply":`+reply+"}", status, part, "Content-Type", "application/vnd.git-lfs+json").text
	}
	for href, stays := range map[string]bool{
		"https://git.test/acme/app.git/gitlab-lfs/objects/" + oid + "/12":     false,
		"https://primary.test/acme/app.git/gitlab-lfs/objects/" + oid + "/12": false,
		"https://GIT.test:443/acme/app.git/info/lfs/objects/" + oid:           false,
		"https://git.test/acme/app.git/info/lfs/verify":                       false,
		"/acme/app.git/info/lfs/objects/" + oid:                               false,
		"https://bucket.test/" + oid + "?signature=1":                         true,
		"https://git.test/storage/" + oid:                                     true, // the node adds no secret there
	} {
		reply := fmt.Sprintf(`{"objects":[{"size":9007199254740993,"actions":{"upload":{"href":%q,"header":{"authorization":%q,"X-Kept":"1"}}}}]}`, href, token)
		got := ask(reply, http.StatusOK, `"size":9007199254740993`)
		if strings.Contains(got, token) != stays {
			t.Errorf("got %s, want the token: %t", got, stays)
		}
		if !strings.Contains(got, `"X-Kept":"1"`) || !strings.Contains(got, href) {
			t.Errorf("got %s, want the URL and the other header", got)
		}
	}
	ask(`{"message":"`+secretValue+`"}`, http.StatusOK, "****")
	ask(`"`+token+`"`, http.StatusBadGateway, "cannot be checked for credentials")
}
