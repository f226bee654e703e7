package archivedisk

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/replay"
)

// BenchmarkLog reports the size of the log of continuous backups, and how fast a restore replays it.
func BenchmarkLog(b *testing.B) {
	for b.Loop() {
		w := newWorld(b, load{name: "turn"}, turnAgents)
		w.startDay()
		w.Entries, w.keepEntries = nil, true
		var state, keyring, log bytes.Buffer
		base := must(w.Log.Read())
		must(backup.Write(base, &state, backup.Options{Signer: w.Node.Key}))
		must(backup.Write(base, &keyring, backup.Options{Signer: w.Node.Key, Content: backup.Keyring}))
		from, leaves := base.Index(), must(base.Head(w.Slot)).Size
		must(0, base.Close())

		turns := float64(w.makeTurns(*turnTime))
		end := must(w.Log.Read())
		events, file := float64(must(end.Head(w.Slot)).Size-leaves), must(replay.Describe(end, from, nil))
		must(0, end.Close())
		must(0, replay.Write(&log, file, w.Node.Key, func(add func(ledger.Entry) error) (err error) {
			for _, e := range w.Entries {
				err = errors.Join(err, add(e))
			}
			return err
		}))
		size := float64(log.Len())

		config := w.Config
		config.Dir = filepath.Join(b.TempDir(), "state")
		must(0, replay.Load(config, &state, &keyring))
		restored, began := w.Open(config), time.Now()
		must(replay.Apply(restored, &log))
		must(0, restored.Sync())
		seconds := time.Since(began).Seconds()
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(size/events, "B/event")
		b.ReportMetric(size/turns, "B/turn")
		b.ReportMetric(events/seconds, "events/s-replay")
		b.ReportMetric(turns/seconds, "turns/s-replay")
	}
}
