package devcluster

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/creto-systems/creto/server/readyfile"
)

func TestCleanUp(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs permission bits and symbolic links")
	}
	for name, tt := range map[string]struct {
		persistent       bool
		change           func(c *Claim, dir string) error
		ignored, deleted bool
	}{
		"temporary":           {deleted: true},
		"started with --dir":  {persistent: true},
		"reused with --dir":   {change: func(_ *Claim, dir string) error { return Keep(dir) }},
		"--dir inside it":     {change: func(_ *Claim, dir string) error { return Keep(filepath.Join(dir, "a", "b")) }},
		"writable directory":  {change: func(_ *Claim, dir string) error { return os.Chmod(dir, 0o777) }},
		"writable record":     {ignored: true, change: func(c *Claim, _ string) error { return os.Chmod(c.path(recordName), 0o666) }},
		"lock file is absent": {ignored: true, change: func(c *Claim, _ string) error { return os.Remove(c.path(lockName)) }},
		"--dir through a link": {change: func(_ *Claim, dir string) error {
			link := filepath.Join(filepath.Dir(dir), "link")
			return errors.Join(os.Symlink(dir, link), Keep(link))
		}},
		"replaced by a link": {change: func(_ *Claim, dir string) error {
			return errors.Join(os.Rename(dir, dir+"x"), os.Symlink(dir+"x", dir))
		}},
		"another cluster's": {change: func(_ *Claim, dir string) error {
			return os.WriteFile(filepath.Join(dir, markerName), []byte("other"), 0o600)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r, dir := newRegistry(t), filepath.Join(t.TempDir(), readyfile.DirPrefix+"1")
			data := filepath.Join(dir, "admin")
			check(t, os.MkdirAll(data, 0o700))
			claim := publish(t, r)
			check(t, os.WriteFile(claim.LogFile(), nil, 0o600))
			check(t, claim.Publish(&Record{File: readyfile.File{GRPC: []string{"127.0.0.1:1"}, DataDir: dir}, Temporary: !tt.persistent}))
			if len(r.Crashed()) != 0 {
				t.Fatal("a running cluster counts as crashed")
			}
			check(t, claim.lock.Close())
			if tt.change != nil {
				check(t, tt.change(claim, dir))
			}
			crashed := r.Crashed()
			if (len(crashed) == 0) != tt.ignored {
				t.Fatalf("got %d crashed clusters, want ignored = %t", len(crashed), tt.ignored)
			}
			if tt.ignored {
				return
			}
			deleted, err := crashed[0].CleanUp()
			check(t, err)
			if deleted != tt.deleted || exists(dir) == tt.deleted || exists(data) == tt.deleted {
				t.Errorf("got deleted = %t, data exists = %t, want deleted = %t", deleted, exists(data), tt.deleted)
			}
			if len(r.Crashed()) != 0 || !exists(claim.LogFile()) {
				t.Error("want the record deleted and the log kept")
			}
		})
	}
}
