package doctor

import (
	"strings"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestVaultTokens(t *testing.T) {
	for _, c := range []struct {
		token *cretov1.VaultTokenStatus
		level Level
		text  string
	}{
		{&cretov1.VaultTokenStatus{ExpiresNs: in(time.Hour)}, OK, "no known end"},
		{&cretov1.VaultTokenStatus{ExpiresNs: in(time.Hour), EndNs: in(20 * day)}, OK, "within 20 days"},
		{&cretov1.VaultTokenStatus{ExpiresNs: in(time.Hour), EndNs: in(3 * day), Ending: true}, Warning, "expires in 3 days"},
		{&cretov1.VaultTokenStatus{Error: "status 403"}, Warning, "status 403"},
		{&cretov1.VaultTokenStatus{ExpiresNs: in(-time.Hour), Error: "status 403"}, Failure, "expired on"},
	} {
		r := &Report{Now: now}
		r.checkHost(Node{Status: &cretov1.StatusResponse{VaultTokens: []*cretov1.VaultTokenStatus{c.token}}}, nil)
		var got Finding
		for _, f := range r.Findings {
			if f.Check == "vault" {
				got = f
			}
		}
		if got.Level != c.level || !strings.Contains(got.Message, c.text) {
			t.Errorf("%v: got %+v, want %s with %q", c.token, got, c.level, c.text)
		}
	}
}
