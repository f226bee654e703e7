package approvals

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/lane"
)

var recordDir = flag.String("record", "", "directory to which TestRecordEvidenceVectors writes its files")

// TestRecordEvidenceVectors makes the files of test/vectors/evidence/restored.
func TestRecordEvidenceVectors(t *testing.T) {
	lane.Volume(t)
	inWorld(t, func(w *world) {
		early, restored := w.executeAfterEarlyEscalation(), w.ask(500, 0, 0, "silent")
		w.vote(restored, 3, kind.Approve)
		w.restore(w.Backup())
		w.Advance(6 * time.Minute)
		w.vote(restored, 5, kind.Approve)
		w.claim(restored)
		files := map[string][]byte{
			"undeliverable.creto-approval": w.wantText(early, "step 2 ended early"),
			"restored.creto-approval":      w.wantText(restored, "the cluster was restored afterwards", "step 1 timed out"),
			"trust.txt":                    w.Trust().Format(),
		}
		if *recordDir != "" {
			for name, file := range files {
				w.check(os.WriteFile(filepath.Join(*recordDir, name), file, 0o644))
			}
		}
	})
}
