package sandbox

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
)

func TestLogIsPublicUnlessTheJobsRepositoryIsPrivate(t *testing.T) {
	github := func(event string) map[string]string {
		file := filepath.Join(t.TempDir(), "event.json")
		if err := os.WriteFile(file, []byte(event), 0o600); err != nil {
			t.Fatal(err)
		}
		return map[string]string{"GITHUB_ACTIONS": "true", "GITHUB_EVENT_PATH": file}
	}
	gitea := github(`{"repository": {"private": true, "permissions": {"push": true}}}`)
	gitea["GITEA_ACTIONS"] = "true"
	for name, c := range map[string]struct {
		env  map[string]string
		want bool
	}{
		"another system":    {map[string]string{"CI": "true"}, true},
		"no job":            {nil, false},
		"private":           {github(`{"repository": {"private": true, "visibility": "private"}}`), false},
		"private on Gitea":  {gitea, true},
		"internal":          {github(`{"repository": {"private": true, "visibility": "internal"}}`), true},
		"public":            {github(`{"repository": {"private": false}}`), true},
		"no repository":     {github(`{}`), true},
		"no event":          {map[string]string{"GITHUB_ACTIONS": "true"}, true},
		"private on GitLab": {map[string]string{"GITLAB_CI": "true", "CI_PROJECT_VISIBILITY": "private"}, false},
		"other on GitLab":   {map[string]string{"GITLAB_CI": "true", "CI_PROJECT_VISIBILITY": "internal"}, true},
	} {
		getenv := func(name string) string { return c.env[name] }
		if got := hasPublicLog(getenv, false); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
		hostKnows := !slices.Contains([]string{"private on Gitea", "another system"}, name)
		if got := hasPublicLog(getenv, true); got != (c.want && hostKnows) {
			t.Errorf("%s with --private-log: got %t", name, got)
		}
	}
}

func TestPublicLogGetsOnlyErrorsAboutTheJob(t *testing.T) {
	for _, c := range []struct {
		code           int
		started, shown bool
	}{{exit.Local, false, true}, {exit.NotFound, false, true}, {exit.Refused, false, false}, {exit.Quota, false, false}, {exit.Local, true, false}} {
		got := cmdenv.Explain(publicError(&exit.Failure{Code: c.code, Err: errors.New("MARKER"), Hints: []string{"MARKER"}}, c.started, "failed"))
		if got.Code != c.code || strings.Contains(got.Text(), "MARKER") != c.shown {
			t.Errorf("%+v: got %q and the code %d", c, got.Text(), got.Code)
		}
	}
}
