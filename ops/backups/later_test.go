package backups

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/backup"
)

// The first cluster has only log objects after the restored time, and the second has a base.
func TestLaterClustersAreInTheOrderOfTheirStart(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2027, 1, 1, 0, minute, 0, 0, time.UTC) }
	d := &Download{
		all: []entry{
			{number: 2, at: at(30), restore: "second", index: 5, hasState: true, hasKeyring: true},
			{number: 1, at: at(0), index: 10, hasState: true, hasKeyring: true},
		},
		logs: logRanges{{from: 10, to: 20, start: at(0), end: at(20)}},
	}
	restored := new(backup.Backup)
	restored.Created, restored.Index = at(10).UnixNano(), 15
	if got := (&LaterConfig{Restored: restored}).laterClusters(d); !slices.Equal(got, []string{"", "second"}) {
		t.Errorf("got the clusters %q", got)
	}
}
