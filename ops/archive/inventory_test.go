package archive_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ops/archive"
)

func (w *world) nameOf(path string) string { return filepath.ToSlash(must(filepath.Rel(w.dir, path))) }

func (w *world) wantMissing(when string, want archive.Objects) {
	w.t.Helper()
	w.archiver.CheckDue(w.t.Context())
	if st := w.archiver.Status(); st.Missing != want || st.Checked.IsZero() || st.Failing() != (want.Count > 0) {
		w.t.Errorf("%s: got %+v, want a completed check with %+v", when, st, want)
	}
}

func TestMissingObjectsAreFound(t *testing.T) {
	w := newWorld(t)
	for range 2 {
		w.work(1)
		w.mustSettle()
	}
	w.bucket.fail = func(op, _ string) bool { return op == "list" }
	w.archiver.CheckDue(t.Context())
	if st := w.archiver.Status(); !errors.Is(st.Err, errInjected) || !st.Checked.IsZero() {
		t.Errorf("got %+v, want the listing's error and no completed check", st)
	}
	w.bucket.fail = nil
	w.wantMissing("complete", archive.Objects{})

	manifest, part := w.objects(".manifest")[0], w.objects(".usage.zst")[0]
	contents := map[string][]byte{}
	for _, path := range []string{manifest, part} {
		contents[path] = must(os.ReadFile(path))
		_ = os.Remove(path)
	}
	w.wantMissing("before the next check is due", archive.Objects{})
	w.newLeader()
	w.wantMissing("under a new leader", archive.Objects{Count: 2, First: w.nameOf(manifest)})
	overwrite(manifest, contents[manifest])
	w.wantMissing("with one put back", archive.Objects{Count: 1, First: w.nameOf(part)})
	overwrite(part, contents[part])
	w.wantMissing("with both put back", archive.Objects{})

	w.keep(ledger.RetainUsage, 20)
	w.pass(30 * day)
	w.mustSettle()
	if _, err := os.Stat(part); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("got %v, want retention to delete %s", err, part)
	}
	w.newLeader()
	w.wantMissing("after retention", archive.Objects{})
}

func TestFailedReadIsReportedUntilItWorks(t *testing.T) {
	w := newWorld(t)
	w.work(1)
	w.mustSettle()
	path := w.objects(".usage.zst")[0]
	original := must(os.ReadFile(path))
	for want, damage := range map[error]func(){
		fs.ErrNotExist:     func() { _ = os.Remove(path) },
		segment.ErrChanged: func() { overwrite(path, []byte("changed")) },
	} {
		damage()
		_, _ = w.reader.Read(w.nameOf(path)) // the status has the result
		_ = w.archiver.ReviewReads(t.Context())
		if st := w.archiver.Status(); !errors.Is(st.ReadErr, want) || !st.Failing() {
			t.Errorf("got %+v, want the read error %q", st, want)
		}
		overwrite(path, original)
		if err := w.archiver.ReviewReads(t.Context()); err != nil || w.archiver.Status().Failing() {
			t.Errorf("got %v and %+v, want no error once the object is back", err, w.archiver.Status())
		}
	}
}

func TestColdObjectsAreFound(t *testing.T) {
	w := newWorld(t)
	w.work(1)
	w.mustSettle()
	w.bucket.cold = w.nameOf(w.objects(".usage.zst")[0])
	got := must(w.archiver.Check(t.Context(), w.tenant))
	if want := (archive.Inventory{Cold: archive.Objects{Count: 1, First: w.bucket.cold}}); got.Inventory != want || got.Loss.Ranges != nil {
		t.Errorf("got %+v, want %+v and nothing to accept as lost", got, want)
	}
	if st := w.archiver.Status(); !st.Failing() {
		t.Errorf("got %+v, want a failure", st)
	}
}
