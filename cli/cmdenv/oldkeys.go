package cmdenv

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/edge"
)

// OldKeyFiles returns the files that `creto key rotate` kept beside the keys that the command read.
func (env *Env) OldKeyFiles() (files []string) {
	for key := range env.keysRead.Range {
		path, err := filepath.EvalSymlinks(key.(string))
		if err != nil {
			continue
		}
		dir, name := filepath.Split(path)
		entries, _ := os.ReadDir(filepath.Clean(dir)) // only for a hint
		for _, e := range entries {
			if rest, ok := strings.CutPrefix(e.Name(), name+"."); ok && strings.HasSuffix(rest, ".old") {
				files = append(files, dir+e.Name())
			}
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}

// OldKeyHint points to the earlier keys if the cluster does not know the key that signed.
func (env *Env) OldKeyHint(err error) string {
	if !strings.Contains(err.Error(), edge.ErrUnauthenticated.Error()) {
		return ""
	}
	files := env.OldKeyFiles()
	if len(files) == 0 {
		return ""
	}
	return "a cluster restored from a backup knows only the keys of that time; try the earlier key in " + strings.Join(files, " or ")
}
