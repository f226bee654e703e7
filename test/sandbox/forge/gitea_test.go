// Package forge tests the node's client of git hosts against a real Gitea.
package forge

import (
	"context"
	"net/url"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/internal/gitea"
	"github.com/creto-systems/creto/test/lane"
)

func TestRepositoryWithPublicAccessIsNotPrivate(t *testing.T) {
	lane.System(t)
	s := gitea.Start(t)
	token := s.AddUser("bot")
	s.Call(gitea.Admin, "POST /user/repos", map[string]any{"name": "app", "private": true, "auto_init": true}, nil)
	s.Call(gitea.Admin, "PUT /repos/admin/app/collaborators/bot", map[string]any{"permission": "write"}, nil)
	clone, err := url.Parse(s.TLS.URL + "/admin/app.git")
	expect.NoError(t, err)
	client, err := forge.New(forge.Gitea, clone, s.TLS.Client().Transport, "git-token", func(context.Context) ([]byte, error) { return []byte(token), nil })
	expect.NoError(t, err)
	for access, want := range map[string]bool{"not-set": true, "anonymous-read": false, "everyone-read": false} {
		s.SetCodeAccess("admin/app", access)
		repository, err := client.Repository(t.Context())
		expect.NoError(t, err)
		if got := repository.IsPrivate(); got != want {
			t.Errorf("%s: got private %t, want %t", access, got, want)
		}
	}
}
