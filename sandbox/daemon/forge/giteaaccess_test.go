package forge

import "testing"

func TestPublicAccessOnGitea(t *testing.T) {
	const header = `<div class="repo-header"><span class="ui basic label not-mobile">Private</span>`
	for page, want := range map[string]bool{
		header: true,
		header + `<span class="ui basic orange label">Public Access</span>`: false,
		"Sign in": false,
	} {
		c := connect(t, Gitea, "https://git.test/code/a/b.git", "good", &mockHost{answers: map[string]string{
			"GET git.test/code/api/v1/repos/a/b":  `{"private": true}`,
			"GET git.test/code/a/b" + missingFile: page,
		}})
		r, err := c.Repository(t.Context())
		wantEqual(t, r.IsPrivate(), want, err)
	}
}
