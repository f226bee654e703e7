package audit

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
)

func TestDirectoryOfNewerRelease(t *testing.T) {
	for _, level := range []uint64{verify.MaxFeatureLevel, verify.MaxFeatureLevel + 1} {
		f := newFixture(t)
		f.ledger.Level = level
		f.request("invoice:2")
		dir, _ := f.build(population("approvals"))
		for _, c := range []struct {
			file, old, new string
			newer          bool
		}{
			{manifestFile, "/v4", "/v5", true},
			{manifestFile, "{", `{"future": 1,`, true},
			{manifestFile, `"approvals"`, `"payments"`, true},
			{manifestFile, `"to": "2026`, `"to": "2027`, false},
			{logFile, "invoice:2", "invoice:3", false},
			{"population.csv", "invoice:2", "invoice:2; future: 1", level > verify.MaxFeatureLevel},
		} {
			path, text := filepath.Join(dir, c.file), readText(dir, c.file)
			check(t, os.WriteFile(path, []byte(strings.Replace(text, c.old, c.new, 1)), 0o600))
			if err := f.verify(dir); err == nil || errors.Is(err, verify.ErrNewerVersion) != c.newer {
				t.Errorf("level %d, %s with %s: got %v, want a failure that needs a newer version: %t", level, c.file, c.new, err, c.newer)
			}
			check(t, os.WriteFile(path, []byte(text), 0o600))
		}
	}
}
