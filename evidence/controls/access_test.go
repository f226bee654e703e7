package controls

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/control"
)

// TestAccessListInTheRecord writes this one with -update.
var recordedAccess = recording{"../testdata/controls-access", control.V2}

func TestAccessListIsProved(t *testing.T) {
	r := recordedAccess
	report, s, err := Verify(bytes.NewReader(r.file()), r.trust(), verify.Options{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckFiles(r.dir, report, s); err != nil || !slices.Contains(report.NotProved, accessLimit) {
		t.Fatalf("got %v and the limits %q, want a valid directory and the list's limit", err, report.NotProved)
	}
	if !bytes.Contains(must(os.ReadFile(filepath.Join(r.dir, AccessFile))), []byte(`"always-grant"`)) {
		t.Fatal("the recorded list has no grant")
	}
	frames := framesOf(r.file())
	last := frames[len(frames)-1].(*control.Access)
	r.wantFailure(t, "a removed row", frames[:len(frames)-1], verify.ClassDamaged)
	r.wantFailure(t, "an added row", append(slices.Clone(frames), last), verify.ClassTampering)
	last.LastUse++
	r.wantFailure(t, "an edited row", frames, verify.ClassTampering)
}
