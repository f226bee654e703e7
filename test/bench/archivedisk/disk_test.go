package archivedisk

import (
	"context"
	"flag"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/archive"
)

const day = 24 * time.Hour

var monthDays = flag.Int("month", 30, "days of a month, and of keep_local; at least 2")

// months returns the days of n months, of which a year has twelve.
func months(n int) int { return (n**monthDays*365 + 180) / 360 }

// tableGroups names the tables of ledger/internal/store/DESIGN.md that can grow.
var tableGroups = []struct {
	name   string
	tables []ledger.Table
}{
	{"leaves", []ledger.Table{0x03}}, // with those of the system log and the spine
	{"payloads", []ledger.Table{0x04}},
	{"signatures", []ledger.Table{0x05, 0x1d}},
	{"tiles", []ledger.Table{0x06}},
	{"requests", []ledger.Table{0x07}},
	{"heads", []ledger.Table{0x08, 0x09}},
	{"postings", []ledger.Table{0x0f}},
	{"addenda", []ledger.Table{0x10, 0x11, 0x13}},
	{"segments", []ledger.Table{0x1c}},
	{"totals", []ledger.Table{0x33, 0x35}},
	{"approvals", []ledger.Table{0x42, 0x43, 0x45, 0x47, 0x49}},
}

func BenchmarkTenMonths(b *testing.B) {
	for _, l := range loads {
		b.Run(l.name, func(b *testing.B) {
			for b.Loop() {
				measure(b, l)
			}
		})
	}
}

func measure(b *testing.B, l load) {
	w := newWorld(b, l, agents)
	w.keepLocal = time.Duration(*monthDays) * day
	w.runUntil(months(2))
	early := w.sample()
	w.runUntil(months(10))
	late := w.sample()

	calls := float64((months(10) - months(2)) * callsPerDay)
	perCall := func(before, after int64) float64 { return float64(after-before) / calls }
	stays := perCall(early.node, late.node)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(early.node)/1e6, "MB-month-2")
	b.ReportMetric(float64(late.node)/1e6, "MB-month-10")
	b.ReportMetric(float64(late.node)/float64(early.node), "ratio")
	b.ReportMetric(stays, "B/call-stay")
	b.ReportMetric((float64(late.node)-stays*float64(months(10)*callsPerDay))/float64(*monthDays*callsPerDay), "B/call-leave")
	b.ReportMetric(perCall(early.archive, late.archive), "B/call-archive")
	b.ReportMetric(perCall(early.seals, late.seals), "seals/call")
	b.ReportMetric(perCall(early.signatures, late.signatures), "signatures/call")
	b.Logf("bytes per call that stay, by table: %s", growthByTable(early, late, calls))
}

// runUntil makes each day's calls at 09:00, and archives and evicts two hours later. It ends with
// the compaction that follows an eviction on a node.
func (w *world) runUntil(days int) {
	for ; w.days < days; w.days++ {
		w.startDay()
		w.burst()
		w.Advance(2 * archive.MaxWait)
		w.maintain()
	}
	must(w.Log.Reclaim(w.T.Context()))
}

func (w *world) startDay() {
	w.Now = time.Unix(0, w.Now).Truncate(day).Add(day + 9*time.Hour).UnixNano()
	w.Certify()
	w.Tick()
}

// maintain does what a leader has to do by now: it expires arguments, archives and evicts.
func (w *world) maintain() {
	w.Certify()
	for more := true; more; {
		more = w.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: w.Tenant, Class: ledger.RetainArguments}).(ledger.PruneResult).More
	}
	a := archive.New(archive.Config{Log: w.Log, Cluster: leader{w}, Bucket: w.bucket, KeepLocal: w.keepLocal, Logger: slog.New(slog.DiscardHandler)})
	for must(a.Round(w.T.Context())) {
	}
	snap := w.Read()
	status := must(snap.ArchiveStatus(w.Slot))
	check(snap.Close())
	if status.Waiting != 0 {
		w.T.Fatalf("got archive status %+v, want all events archived", status)
	}
	check(w.Log.Sync()) // so that no blob file spans several days
	w.Entries = nil
}

// leader implements archive.Cluster.
type leader struct{ w *world }

func (leader) Leading() bool { return true }
func (l leader) Now() int64  { return l.w.Now }

func (leader) Audited(context.Context) uint64 { return math.MaxUint64 }

func (l leader) Propose(_ context.Context, c *ledger.Command) (any, error) { return l.w.TryApply(c) }

func (l leader) Anchor(context.Context, nhi.ID, uint64) (ledger.Anchor, error) {
	l.w.Seal()
	return l.w.Anchor(), nil
}

type sample struct {
	node, archive     int64   // bytes
	tables            []int64 // bytes, as Pebble estimates them
	seals, signatures int64
}

// sample restarts the node, because Pebble deletes obsolete files in the background.
func (w *world) sample() sample {
	s := sample{signatures: w.signatures, archive: fileBytes(w.bucketDir, ".zst", ".manifest")}
	snap := w.Read()
	s.seals = int64(snap.Epoch())
	check(snap.Close())
	check(w.Log.Sync())
	w.awaitCompactions()
	for _, g := range tableGroups {
		var size uint64
		for _, t := range g.tables {
			size += must(w.Log.TableSize(t))
		}
		s.tables = append(s.tables, int64(size))
	}
	check(w.Log.Close())
	s.node = fileBytes(w.Config.Dir, ".sst", ".blob")
	w.Log = w.Open(w.Config)
	return s
}

// awaitCompactions waits until the store's size has not changed for a second. Pebble rewrites blob
// files in the background.
func (w *world) awaitCompactions() {
	for last := uint64(0); ; time.Sleep(time.Second) {
		size := must(w.Log.StoreStats()).Size
		if size == last {
			return
		}
		last = size
	}
}

func fileBytes(dir string, extensions ...string) (total int64) {
	check(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && slices.Contains(extensions, filepath.Ext(path)) {
			total += must(d.Info()).Size()
		}
		return err
	}))
	return total
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
