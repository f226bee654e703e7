package backups

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/nhi"
)

func tempBucket(t *testing.T) bucket.Bucket {
	t.Helper()
	b, err := bucket.Open("file:///" + strings.TrimPrefix(filepath.ToSlash(t.TempDir()), "/"))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// put creates objects that contain their names.
func put(t *testing.T, b bucket.Bucket, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := b.Create(t.Context(), name, []byte(name), time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFetchNewest(t *testing.T) {
	b, ledger, now := tempBucket(t), nhi.Digest{1}, time.Now()
	var warned string
	fetch := func() (contents [2]string, err error) {
		d, err := FetchNewest(t.Context(), b.String(), FetchConfig{Ledger: ledger, Dir: t.TempDir(), Warn: func(text string) { warned = text }})
		if err != nil {
			return contents, err
		}
		for i, file := range []string{d.State, d.Keyring} {
			data, _ := os.ReadFile(file)
			contents[i] = string(data)
		}
		return contents, err
	}
	older := entry{dir: ledgerDir(ledger), number: 9, at: now.Add(day), lifetime: day} // by a wrong clock
	newest := entry{dir: older.dir, number: 10, at: now, lifetime: day, restore: "0a1b"}
	unverified := entry{dir: older.dir, number: 11, at: now, lifetime: day}
	otherLedger := entry{dir: ledgerDir(nhi.Digest{2}), number: 12, at: now, lifetime: day}

	put(t, b, unverified.state(), unverified.keyring(), otherLedger.state(), otherLedger.keyring(), otherLedger.marker())
	if _, err := fetch(); !errors.Is(err, ErrNoBackup) {
		t.Errorf("got %v, want no backup", err)
	}
	put(t, b, older.state(), older.marker(), newest.state(), newest.marker())
	if got, err := fetch(); err != nil || got != [2]string{newest.state(), ""} {
		t.Errorf("got %q, %v, want %s without a keyring", got, err, newest.state())
	}
	put(t, b, older.keyring())
	if _, err := fetch(); err == nil || !strings.Contains(err.Error(), newest.keyring()+" is missing") {
		t.Errorf("got %v, want the lost keyring", err)
	}
	put(t, b, newest.keyring())
	if got, err := fetch(); err != nil || got != [2]string{newest.state(), newest.keyring()} {
		t.Errorf("got %q, %v, want %s and its keyring", got, err, newest.state())
	}
	put(t, b, unverified.marker()) // the hosts from before the restore have come back
	if got, err := fetch(); err != nil || got[0] != newest.state() || !strings.Contains(warned, unverified.state()) {
		t.Errorf("got %q, %v and the warning %q, want %s", got, err, warned, newest.state())
	}
}

func FuzzCatalog(f *testing.F) {
	f.Add("d/state/00000001-20260301T000000Z-35d.creto-backup")
	f.Add("d/keyrings/00000001-20260301T000000Z-35d-restored-0a1b.creto-keyring")
	f.Add("d/state/00000001-20260301T000000Z-35d.verified-in-12s")
	f.Add("d/state/00000001-20260301T000000Z-35d.creto-backup.keep")
	f.Fuzz(func(t *testing.T, name string) {
		for _, e := range catalog("d", []bucket.Object{{Name: name}}) {
			if name != e.state() && name != e.keyring() && name != e.marker() {
				t.Errorf("got backup %s from the unrelated object %q", e.stem(), name)
			}
		}
	})
}
