package spec

import (
	"os"
	"regexp"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// --strict refuses a file for which Load has a warning.
func TestHandbookFileHasNoWarning(t *testing.T) {
	lane.Reads(t, "docs/handbook")
	page := orPanic(os.ReadFile("../../docs/handbook/deploy.md"))
	m := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindSubmatch(page)
	if m == nil {
		t.Fatal("the handbook has no set-up file")
	}
	dir := t.TempDir()
	for _, name := range []string{"tls.crt", "tls.key", "oidc.secret", "anthropic.key"} {
		writeTestFile(dir, name, "secret")
	}
	f, err := Load(writeTestFile(dir, "creto.yaml", string(m[1])))
	if err != nil {
		t.Fatal(err)
	}
	if !f.WantsTwoAdmins() || len(f.Warnings) > 0 {
		t.Errorf("got two_admins: %t and the warnings %q, want true and none", f.WantsTwoAdmins(), f.Warnings)
	}
}
