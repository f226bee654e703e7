package lostevents

import (
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/restorereview"
)

func TestRestoreSaysWhatItHasRead(t *testing.T) {
	w := newWorld(t)
	now := func() string { return time.Unix(0, w.Now).UTC().Format(restorereview.TimeLayout) }
	backup, cutoff := w.Backup(), now()
	w.Advance(time.Hour)
	w.Register("dee", w.ada.Type) // no change for the review
	later := now()
	w.archive()
	archive, trusts := "file://"+w.dir, []*verify.Trust{w.Trust()}
	for _, c := range []struct {
		Config
		want     string
		isListed bool
	}{
		{Config{}, "no later backups and no archive, so everything after " + cutoff + " is unchecked", false},
		{Config{Archive: archive + "/missing", Trusts: trusts}, "no later backups and no archive", false},
		{Config{ReadBackups: true}, "the backups, but no archive, through " + cutoff + ". Anything later is unchecked.", true},
		{Config{ReadBackups: true}, `"no backup yet", as in an outage of the bucket, can be missing`, true},
		{Config{Archive: archive, Trusts: trusts}, "the archive, but no later backups, through " + later + ". Anything later is unchecked.", true},
		{Config{ReadBackups: true, Archive: archive, Trusts: trusts, Problems: []string{"a gap"}}, later + ", except for what the warnings name", true},
	} {
		w.restore(backup, c.Config)
		if got := w.coverage.String(); !strings.Contains(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
		snap := w.Read()
		v := must(snap.View(must(snap.Tenant(w.Tenant))))
		review, _ := ledger.PendingReview(v)
		isListed := false
		for _, item := range restorereview.Items(v, review) {
			isListed = isListed || item.Class == restorereview.Coverage && strings.Contains(item.Text, c.want)
		}
		if snap.Close(); isListed != c.isListed || review.Changes != 0 {
			t.Errorf("%q: got listed %t and %d changes", c.want, isListed, review.Changes)
		}
	}
}
