//go:build linux

package company

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/internal/gitea"
	"github.com/creto-systems/creto/test/lane"
)

// Each person writes an issue. Ben can write, the visitor's team can only read, the admin owns the
// organization, and the stranger is a collaborator who can read.
var issueAuthors = []string{"ben", "visitor", gitea.Admin, "stranger"}

// verdicts says how a token's client treats each of issueAuthors.
func (s *shop) verdicts(t *testing.T, token string) string {
	t.Helper()
	clone, err := url.Parse(s.TLS.URL + "/Acme/Shop.git")
	expect.NoError(t, err)
	client, err := forge.New(forge.Gitea, clone, s.TLS.Client().Transport, "git-token", func(context.Context) ([]byte, error) { return []byte(token), nil })
	expect.NoError(t, err)
	repository, err := client.Repository(t.Context())
	expect.NoError(t, err)
	_, err = client.RequiredApprovals(t.Context(), repository.DefaultBranch)
	expect.NoError(t, err)
	if repository.ReadOnly {
		t.Error("the token counts as read-only")
	}
	var verdicts []string
	for i := range issueAuthors {
		switch _, err := client.Issue(t.Context(), repository, int64(i+1)); {
		case err == nil:
			verdicts = append(verdicts, "writer")
		case strings.Contains(err.Error(), "read:user"): // it says how to tell
			verdicts = append(verdicts, "outsider?")
		default:
			wantText(t, err.Error(), "has no write access")
			verdicts = append(verdicts, "outsider")
		}
	}
	return strings.Join(verdicts, " ")
}

func TestRunTellsWritersFromReadersOnGitea(t *testing.T) {
	lane.System(t)
	s := startShop(t)
	s.AddUser("stranger")
	s.Call(gitea.Admin, "PUT "+shopAPI+"/collaborators/stranger", object{"permission": "read"}, nil)
	for _, login := range issueAuthors {
		s.Call(login, "POST "+shopAPI+"/issues", object{"title": "Totals are wrong", "body": "Fix them."}, nil)
	}
	type team struct {
		ID   int
		Name string
	}
	route := func(name string) string {
		var teams []team
		s.Call(gitea.Admin, "GET /orgs/acme/teams", nil, &teams)
		return fmt.Sprint("/teams/", teams[slices.IndexFunc(teams, func(t team) bool { return t.Name == name })].ID)
	}
	want := func(what, token, verdicts string) {
		t.Helper()
		if got := s.verdicts(t, token); got != verdicts {
			t.Errorf("%s: got %q for %q, want %q", what, got, issueAuthors, verdicts)
		}
	}
	released := s.AddToken("bot", "write:repository", "read:issue") // as release 0.7 asked
	onlyTeams := s.AddToken("bot", "write:repository", "read:issue", "read:organization")

	s.Call(gitea.Admin, "PUT "+route("read")+"/members/"+gitea.Admin, nil, nil)
	want("a token of release 0.7", released, "outsider? outsider? outsider? outsider")
	want("the guide's token", s.token, "writer outsider writer outsider")
	want("without read:user", onlyTeams, "writer outsider? outsider? outsider")

	s.Call(gitea.Admin, "DELETE "+route("read")+"/members/bot", nil, nil)
	want("outside the read-only team", s.token, "writer outsider writer outsider")

	s.Call(gitea.Admin, "PUT "+shopAPI+"/collaborators/visitor", object{"permission": "write"}, nil)
	want("with a collaborator in the read-only team", s.token, "writer outsider? writer outsider")
	s.Call(gitea.Admin, "DELETE "+shopAPI+"/collaborators/visitor", nil, nil)

	s.Call(gitea.Admin, "PUT "+shopAPI+"/collaborators/bot", object{"permission": "write"}, nil)
	s.Call(gitea.Admin, "PUT "+route("read")+"/members/bot", nil, nil)
	s.Call(gitea.Admin, "DELETE "+route("write")+"/members/bot", nil, nil)
	want("outside the writers' team", s.token, "outsider? outsider? outsider? outsider")

	s.Call(gitea.Admin, "DELETE "+route("read"), nil, nil)
	want("without a read-only team", released, "writer outsider writer outsider")
}
