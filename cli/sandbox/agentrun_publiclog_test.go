package sandbox

import (
	"os"
	"path/filepath"
	"testing"
)

func TestLogIsPublicUnlessTheJobsRepositoryIsPrivate(t *testing.T) {
	github := func(event string) map[string]string {
		file := filepath.Join(t.TempDir(), "event.json")
		if err := os.WriteFile(file, []byte(event), 0o600); err != nil {
			t.Fatal(err)
		}
		return map[string]string{"GITHUB_ACTIONS": "true", "GITHUB_EVENT_PATH": file}
	}
	for name, c := range map[string]struct {
		env  map[string]string
		want bool
	}{
		"no job":            {nil, false},
		"private":           {github(`{"repository": {"private": true, "visibility": "private"}}`), false},
		"private on Gitea":  {github(`{"repository": {"private": true, "permissions": {"push": true}}}`), false},
		"internal":          {github(`{"repository": {"private": true, "visibility": "internal"}}`), true},
		"public":            {github(`{"repository": {"private": false}}`), true},
		"no repository":     {github(`{}`), true},
		"no event":          {map[string]string{"GITHUB_ACTIONS": "true"}, true},
		"private on GitLab": {map[string]string{"GITLAB_CI": "true", "CI_PROJECT_VISIBILITY": "private"}, false},
		"other on GitLab":   {map[string]string{"GITLAB_CI": "true", "CI_PROJECT_VISIBILITY": "internal"}, true},
	} {
		if got := hasPublicLog(func(name string) string { return c.env[name] }); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
