package accounting

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

func TestCrashReturnsOnlySparesKnownToBeUnused(t *testing.T) {
	write := func(path, text string) { must(0, os.WriteFile(path, []byte(text), 0o600)) }
	defer func(path string) { bootIDFile = path }(bootIDFile)
	for name, test := range map[string]struct {
		meanwhile func(l *recordingLedger, dir string)
		returned  bool
	}{
		"restart": {func(*recordingLedger, string) {}, true},
		"adopted by another replica": {func(l *recordingLedger, _ string) {
			l.open[1].Unresolved, l.open[1].Reason = true, refusal.SilentCall
		}, true},
		"settled as unresolved": {func(l *recordingLedger, _ string) {
			l.open[1].Unresolved, l.open[1].Reason = true, "the provider timed out"
		}, false},
		"reboot":          {func(*recordingLedger, string) { write(bootIDFile, "another-boot\n") }, false},
		"no marker":       {func(_ *recordingLedger, dir string) { must(0, os.Remove(filepath.Join(dir, markerFile))) }, false},
		"damaged segment": {func(_ *recordingLedger, dir string) { write(filepath.Join(dir, "1"+segmentSuffix), "\n#omE") }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			bootIDFile = filepath.Join(t.TempDir(), "boot_id")
			write(bootIDFile, "this-boot\n")
			l, dir := new(recordingLedger), t.TempDir()
			c, kill := l.start(t, dir)
			for range 2 {
				spare := kind.CallReserveBody{Deployment: "d", Model: "m", DataClass: kind.DataInternal, Book: nhi.Digest{1}, Currency: "USD", Timeout: int64(time.Minute), Spare: 1}
				must(0, c.ReserveSpare(Caller{}, spare, 0, func(*creto.Result) {}))
				pass(time.Second)
			}
			must(0, c.NoteUse(1, 0))
			kill()
			l.open[0].Spare, l.open[1].Spare = true, true
			test.meanwhile(l, dir)

			l.start(t, dir)
			pass(time.Second)
			if !l.settled[0].Unresolved {
				t.Errorf("%s: the used spare has the settlement %+v, want it held", name, l.settled[0])
			}
			unused := func(b *kind.CallSettleBody) bool { return b.Unused }
			if got := slices.ContainsFunc(l.settled, unused); got != test.returned {
				t.Errorf("%s: the unused spare was returned: %t, want %t", name, got, test.returned)
			}
		})
	}
}

func BenchmarkNoteUse(b *testing.B) {
	c := New(Config{Spool: must(OpenSpool(b.TempDir(), nil))})
	for b.Loop() {
		c.running.start(1, time.Time{}, 0)
		must(0, c.NoteUse(1, 1))
		c.config.Spool.done(c.running.end(1).segment)
	}
}
