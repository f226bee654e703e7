package sandbox

import (
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
)

func TestCloneURLDropsOnlyAUserName(t *testing.T) {
	for text, want := range map[string]string{
		"https://ada@bitbucket.test/acme/app.git": "https://bitbucket.test/acme/app.git",
		"https://ada:pw@git.test/acme/app.git":    "",
		"https://git.test/acme/app.git":           "https://git.test/acme/app.git",
	} {
		if got, err := cloneURL(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %q and the error %v, want %q", text, got, err, want)
		}
	}
}

func TestOnlyAJobsRunEndsWithoutItsCommand(t *testing.T) {
	for variable, want := range map[[2]string]bool{
		{"CI", "true"}: true, {"CRETO_IDENTITY_TOKEN_FILE", "jwt"}: true, {"CI", "false"}: false, {"TERM", "xterm"}: false,
	} {
		env := &cmdenv.Env{Getenv: func(name string) string { return map[string]string{variable[0]: variable[1]}[name] }}
		if got := isJob(env); got != want {
			t.Errorf("%q: got %t, want %t", variable, got, want)
		}
	}
}
