package hosts

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/nodeupdate"
	"github.com/creto-systems/creto/setup/recovery"
)

// A host must not need an update only because the last run had the recovery file, and this one has not.
func TestSettingsWithoutTheRecoveryFile(t *testing.T) {
	const provider = "providers: [{name: p, url: 'https://models.example.org/v1'}]\n"
	for _, lines := range []string{provider, provider + "node: {keks: [{file: own.kek}]}\n"} {
		f, keys := orPanic(load(t, lines)), orPanic(recovery.NewData(rand.Reader))
		keys.Admins, keys.KEK = []keyfile.Key{keys.Authority, keys.Authority}, []byte(rand.Text())
		for rotations := range 2 {
			keyless := &Set{Config: Config{File: f, Recovery: &recovery.File{Data: recovery.FromSummary(orPanic(keys.Summarize("none")), nil, nil)}}}
			got, want := orPanic(keyless.updateFiles(0)), orPanic(settingsOf(f, keys, 0))
			if got.sum() != want.sum() || orPanic(got.startup()) != orPanic(want.startup()) {
				t.Errorf("after %d rotations: got\n%s\nwant\n%s", rotations, got[datadir.ConfigFile], want[datadir.ConfigFile])
			}
			for name := range got {
				if strings.HasPrefix(name, datadir.KeysDir) && name != nodeupdate.RotationsFile {
					t.Errorf("after %d rotations: the update replaces the host's %s", rotations, name)
				}
			}
			orPanic(0, keys.ReplaceKeys("example.org", f.OwnsKEK()))
			keys.Rotation = nil
		}
	}
}
