package enforce

import (
	"math"
	"os"
	"path/filepath"
	"testing"
)

func TestCrashedProcessOwesOnlyWhatItTook(t *testing.T) {
	for name, want := range map[string]uint64{"same boot": 9, "after a reboot": 30} {
		path := filepath.Join(t.TempDir(), "journal")
		open := func() *journal {
			j, err := openJournal(path, "me")
			if err != nil {
				t.Fatal(err)
			}
			return j
		}
		j, l := open(), leaseOf(100, 0, 30)
		l.deadline = math.MaxInt64
		if err := j.end(0, &change{opened: []opening{{lease: l}}}); err != nil {
			t.Fatal(err)
		}
		l.take(10, 0, false)
		l.settle(0, 10, 4)
		l.take(2, 0, false)
		l.settle(0, 2, 5)
		if name == "after a reboot" {
			f, err := os.OpenFile(path+spentSuffix, os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = f.WriteString("another boot")
			f.Close()
		}
		for range 2 { // the next run crashes too
			if err := j.close(); err != nil {
				t.Fatal(err)
			}
			j = open()
		}
		if _, _, leases, err := j.left(); err != nil || leases[l.id].Mark != want {
			t.Errorf("%s: got %v and %v, want %d spent", name, leases, err, want)
		}
		j.close()
	}
}
