package sandbox

import "testing"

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
