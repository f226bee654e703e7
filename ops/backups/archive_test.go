package backups

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/archive"
)

// archivingLeader is the archiver's view of a ledger, with the methods that Flush calls.
type archivingLeader struct {
	archive.Cluster
	f *ledgertest.Fixture
}

func (archivingLeader) Leading() bool { return true }
func (l archivingLeader) Now() int64  { return l.f.Now }

func (l archivingLeader) Propose(_ context.Context, command *ledger.Command) (any, error) {
	return l.f.TryApply(command)
}

func (l archivingLeader) Anchor(context.Context, nhi.ID, uint64) (ledger.Anchor, error) {
	l.f.Seal()
	return l.f.Anchor(), nil
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestCheckArchive(t *testing.T) {
	f, dir := ledgertest.NewWith(t, ledgertest.Options{Level: level.Archive}), t.TempDir()
	a := archive.New(archive.Config{
		Log: f.Log, Cluster: archivingLeader{f: f}, Bucket: must(bucket.Open("file://" + dir)), Logger: slog.New(slog.DiscardHandler),
	})
	for _, name := range []string{"ada", "bo"} {
		f.Register(name, registry.Human)
		snap := f.Read()
		tenant, size := must(snap.Tenant(f.Tenant)), must(snap.Head(f.Slot)).Size
		snap.Close()
		for !must(a.Flush(t.Context(), tenant, size)) {
		}
	}
	snap := f.Read()
	defer snap.Close()
	if r := must(CheckArchive(t.Context(), snap, "file://"+dir)); r.Objects != 3 || r.Read != 2 || r.Bad != nil {
		t.Fatalf("got %+v, want two parts and the first manifest", r)
	}
	_, err := CheckArchive(t.Context(), snap, "file://"+t.TempDir())
	wantError(t, err, "mount it")

	part := must(filepath.Glob(filepath.Join(dir, "*", "*", "*.zst")))[0]
	size := len(must(os.ReadFile(part)))
	for want, content := range map[string][]byte{"was changed": make([]byte, size), "has the wrong size": {1}, "is missing": nil} {
		must(0, remove(part))
		if content != nil {
			must(0, os.WriteFile(part, content, 0o600))
		}
		if r := must(CheckArchive(t.Context(), snap, "file://"+dir)); len(r.Bad) != 1 || !strings.HasSuffix(r.Bad[0], filepath.Base(part)+" "+want) {
			t.Errorf("got %q, want that the part %s", r.Bad, want)
		}
	}
}
