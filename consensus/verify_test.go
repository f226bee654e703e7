package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/creto-systems/creto/test/lane"
)

// value is what a counter or gauge stands at.
func value(t testing.TB, c prometheus.Metric) float64 {
	t.Helper()
	var m dto.Metric
	if err := c.Write(&m); err != nil {
		t.Fatal(err)
	}
	return m.GetCounter().GetValue() + m.GetGauge().GetValue()
}

func often(cfg *Config) { cfg.checkpointEvery, cfg.verifyInterval = 8, time.Nanosecond }

// breathe, in virtual time, lets every node store and verify what was proposed. A follower that lags gets many entries in one batch, and a verifier
// that is busy leaves checkpoints to the scrub.
func breathe() { time.Sleep(time.Millisecond) }

// flip inverts one bit of text in the log of a node that is stopped.
func flip(t testing.TB, m *member, text string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(m.dir, walDir, "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		raw, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		at := bytes.Index(raw, []byte(text))
		if at < 0 {
			continue
		}
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte{raw[at] ^ 4}, int64(at))
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatalf("no file of the log has %q", text)
}

// One bit of a follower's log changes while it is stopped: it notices after its start, says which entries, stops and stays stopped; the
// others go on, and a new node under its id takes its place.
func TestRaft09BitFlipInLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, often)
		l := c.leader()
		var last, flipped uint64
		for i := range 100 {
			last = c.propose(l, fmt.Sprintf("command <%04d>", i))
			if i == 42 {
				flipped = last
			}
			breathe()
		}
		want := append(c.agree(last), "meanwhile", "after")
		var bad *member
		for _, m := range c.members {
			if m != l {
				bad = m
			}
		}
		c.stop(bad.id)
		flip(t, bad, "command <0042>")
		c.start(bad.id)
		f := c.fatal(bad)
		var e *Evidence
		if f.code != ExitStorage || !errors.Is(f.err, ErrCorrupt) || !errors.As(f.err, &e) {
			t.Fatalf("fatal: got %d %v, want %d with evidence", f.code, f.err, ExitStorage)
		}
		if flipped < e.First || flipped >= e.End {
			t.Errorf("evidence names entries [%d, %d), want a range with the damaged entry %d", e.First, e.End, flipped)
		}
		if e.Node != bad.id || e.End-e.First > 9 || e.Expected == e.Read || e.Found == "" {
			t.Errorf("evidence: got %+v", e)
		}
		c.stop(bad.id)
		if err := c.tryStart(bad.id); !errors.Is(err, ErrQuarantined) || !strings.Contains(err.Error(), quarantineFile) {
			t.Errorf("start again: got %v, want ErrQuarantined and the place of the evidence", err)
		}
		l = c.leader(bad.id)
		c.propose(l, "meanwhile")
		// Its disk is replaced.
		if err := l.node.Remove(t.Context(), bad.id); err != nil {
			t.Fatal(err)
		}
		delete(c.members, bad.id)
		fresh := c.prepare(bad.id, often)
		fresh.cfg.Join = true
		c.start(bad.id)
		if err := l.node.AddNonvoter(t.Context(), bad.id, c.addrOf(fresh)); err != nil {
			t.Fatal(err)
		}
		if got := c.agree(c.propose(l, "after")); len(got) != 102 || !slices.Equal(got, want) {
			t.Errorf("got commands %q, want the 102 proposed: %q", got, want)
		}
	})
}

// What would be replayed is verified before it is.
func TestBitFlipIsNotReplayed(t *testing.T) {
	lane.Integration(t)
	c := newCluster(t, 1, nil, often)
	l := c.leader()
	for i := range 40 {
		c.propose(l, fmt.Sprintf("command <%04d>", i))
	}
	c.stop(l.id)
	flip(t, l, "command <0020>")
	l.sm.rollBack(0)
	var e *Evidence
	if err := c.tryStart(l.id); !errors.As(err, &e) || !errors.Is(err, ErrCorrupt) || e.End-e.First < 2 {
		t.Errorf("open: got %v, want evidence about the range of a checkpoint", err)
	}
	if got := l.sm.data(); len(got) != 0 {
		t.Errorf("applied %d commands of a log that is corrupt, want 0", len(got))
	}
	if err := c.tryStart(l.id); !errors.Is(err, ErrQuarantined) {
		t.Errorf("open again: got %v, want ErrQuarantined", err)
	}
}

// What lies behind the last checkpoint would be replayed, too, and no checkpoint says what it was: the sums in the log's files do.
func TestBitFlipAfterLastCheckpointIsNotReplayed(t *testing.T) {
	lane.Integration(t)
	c := newCluster(t, 1, nil, nil)
	l := c.leader()
	for i := range 40 {
		c.propose(l, fmt.Sprintf("command <%04d>", i))
	}
	c.stop(l.id)
	flip(t, l, "command <0020>")
	l.sm.rollBack(0)
	var e *Evidence
	if err := c.tryStart(l.id); !errors.As(err, &e) || e.End-e.First != 1 {
		t.Errorf("open: got %v, want evidence about one entry", err)
	}
	if got := l.sm.data(); len(got) != 0 {
		t.Errorf("applied %d commands of a log that is corrupt, want 0", len(got))
	}
}

// A leader whose disk rots while it runs gives no member, however far behind, anything else than was written: it stops instead.
func TestRotIsNotSent(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, nil)
		l := c.leader()
		for i := range 2 * maxAppendEntries { // more than the library has in memory
			c.propose(l, fmt.Sprintf("command <%04d>", i))
		}
		flip(t, l, "command <0020>")
		d := c.prepare("d", nil)
		d.cfg.Join = true
		c.start("d")
		// Whether it hears of the result before it stops does not matter.
		_ = l.node.AddNonvoter(t.Context(), "d", c.addrOf(d))
		var e *Evidence
		if f := c.fatal(l); f.code != ExitStorage || !errors.As(f.err, &e) || e.End != e.First+1 {
			t.Errorf("leader: got %d %v, want %d with evidence about one entry", f.code, f.err, ExitStorage)
		}
		next := c.leader(l.id)
		// The leader may have stopped before another voter had the change.
		if err := next.node.AddNonvoter(t.Context(), "d", c.addrOf(d)); err != nil {
			t.Fatal(err)
		}
		last := c.propose(next, "after")
		if err := d.node.WaitApplied(t.Context(), last); err != nil {
			t.Fatal(err)
		}
		if got, want := d.sm.data(), next.sm.data(); !slices.Equal(got, want) {
			t.Errorf("new member: got %d commands that are not those %d of the others", len(got), len(want))
		}
	})
}

// rotStore reads one entry otherwise than it was written.
type rotStore struct {
	storage
	text atomic.Pointer[string]
}

func (r *rotStore) GetLog(index uint64, l *raft.Log) error {
	err := r.storage.GetLog(index, l)
	if p := r.text.Load(); p != nil && err == nil && string(l.Data) == *p {
		l.Data[0] ^= 1
	}
	return err
}

// A disk that loses what it has just been given is noticed at the next checkpoint, on the leader too.
func TestRotIsNoticedAtTheNextCheckpoint(t *testing.T) {
	for _, where := range []string{"leader", "follower"} {
		t.Run(where, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				stores := make(map[string]*rotStore)
				c := newCluster(t, 3, nil, func(cfg *Config) {
					often(cfg)
					s := &rotStore{}
					stores[cfg.NodeID] = s
					cfg.wrapStore = func(inner storage) storage { s.storage = inner; return s }
				})
				l := c.leader()
				victim := l
				for _, m := range c.members {
					if where == "follower" && m != l {
						victim = m
					}
				}
				rotten := "rotten"
				stores[victim.id].text.Store(&rotten)
				for i := range 20 {
					_, _, err := l.node.Propose(t.Context(), []byte(fmt.Sprintf("c%d", i)))
					if i == 3 && err == nil {
						_, _, err = l.node.Propose(t.Context(), []byte(rotten))
					}
					breathe()
					if err != nil && victim != l {
						t.Fatal(err)
					}
				}
				var e *Evidence
				if f := c.fatal(victim); f.code != ExitStorage || !errors.As(f.err, &e) {
					t.Fatalf("fatal: got %d %v, want %d with evidence", f.code, f.err, ExitStorage)
				}
				c.propose(c.leader(victim.id), "after")
			})
		})
	}
}

// alterTransport changes an entry on its way to one node.
type alterTransport struct {
	rawTransport
	to, text string
}

func (a *alterTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if string(id) == a.to {
		changed := *args
		changed.Entries = nil
		for _, e := range args.Entries {
			if string(e.Data) == a.text {
				other := *e
				other.Data = []byte("altered")
				e = &other
			}
			changed.Entries = append(changed.Entries, e)
		}
		args = &changed
	}
	return a.rawTransport.AppendEntries(id, addr, args, resp)
}

// sickFS gives EIO where a text begins, as often as fails says.
type sickFS struct {
	types.VFS
	text  string
	fails atomic.Int64
}

type sickFile struct {
	types.ReadableFile
	fs *sickFS
}

func (s *sickFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	f, err := s.VFS.OpenReader(dir, name)
	if err != nil {
		return nil, err
	}
	return &sickFile{f, s}, nil
}

func (s *sickFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := s.VFS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	return &sickWritable{f, s}, nil
}

func (s *sickFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := s.VFS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return &sickWritable{f, s}, nil
}

type sickWritable struct {
	types.WritableFile
	fs *sickFS
}

func (s *sickFS) look(b []byte, n int, err error) (int, error) {
	if bytes.Contains(b[:n], []byte(s.text)) && s.fails.Load() > 0 {
		s.fails.Add(-1)
		return 0, &os.PathError{Op: "read", Path: "log", Err: syscall.EIO}
	}
	return n, err
}

func (f *sickFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.ReadableFile.ReadAt(b, off)
	return f.fs.look(b, n, err)
}

func (f *sickWritable) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.WritableFile.ReadAt(b, off)
	return f.fs.look(b, n, err)
}

// A disk that does not give an entry is no evidence of damage: asked again, it may give it, and the node goes on, but leads no longer; if it
// does not, the node stops, without a quarantine, and starts again when the disk does. What is read otherwise than it was written is damage at
// once (TestRaft09BitFlipInLog).
func TestReadErrorIsNoDamage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		disks := map[string]*sickFS{}
		c := newCluster(t, 3, nil, func(cfg *Config) {
			often(cfg)
			cfg.verifyInterval = time.Hour // the scrub reads it first
			disks[cfg.NodeID] = &sickFS{VFS: fs.New(), text: "command <0042>"}
			cfg.files = disks[cfg.NodeID]
		})
		l := c.leader()
		var last uint64
		for i := range 100 {
			last = c.propose(l, fmt.Sprintf("command <%04d>", i))
			breathe()
		}
		c.agree(last)
		l = c.leader()
		disks[l.id].fails.Store(readTries - 1)
		if err := l.node.scrub(t.Context()); err != nil {
			t.Fatalf("scrub of a disk that gives the entry in the end: %v", err)
		}
		if got := value(t, l.node.metrics.readErrors); got != readTries-1 {
			t.Errorf("got %v read errors, want %d", got, readTries-1)
		}
		if got := c.leader(l.id); got == l {
			t.Error("a leader on a disk that fails goes on to lead")
		}
		if got := value(t, l.node.metrics.verifyFailed.WithLabelValues("rest")); got != 0 || len(l.fatals) != 0 {
			t.Errorf("got %v ranges that differ and %d fatal errors, want none", got, len(l.fatals))
		}

		disks[l.id].fails.Store(1000)
		var read *ReadError
		if err := l.node.scrub(t.Context()); !errors.As(err, &read) || !errors.Is(err, syscall.EIO) {
			t.Fatalf("scrub of a disk that never gives the entry: got %v, want a ReadError", err)
		}
		if f := c.fatal(l); f.code != ExitStorage || !errors.As(f.err, &read) || errors.Is(f.err, ErrCorrupt) {
			t.Errorf("fatal: got %d %v, want %d for a read error", f.code, f.err, ExitStorage)
		}
		c.stop(l.id)
		if _, err := os.Stat(filepath.Join(l.dir, walDir, quarantineFile)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("quarantine: got %v, want none", err)
		}
		// What is to be replayed is read at a start, too.
		l.sm.rollBack(0)
		if err := c.tryStart(l.id); !errors.As(err, &read) || errors.Is(err, ErrQuarantined) {
			t.Errorf("start on that disk: got %v, want a ReadError", err)
		}
		disks[l.id].fails.Store(0)
		c.start(l.id)
		if got := c.agree(c.propose(c.leader(), "after")); len(got) != 101 {
			t.Errorf("got %d commands, want 101", len(got))
		}
	})
}

// What arrives otherwise than the leader wrote it is reported and is no fault of this disk: scrubs do not stop the node for it.
func TestDamageInFlightIsReported(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, func(cfg *Config) {
			often(cfg)
			cfg.wrapTransport = func(inner rawTransport) rawTransport { return &alterTransport{inner, "b", "sent"} }
		})
		l := c.leader()
		if l.id == "b" {
			if err := l.node.TransferLeadership(t.Context()); err != nil {
				t.Fatal(err)
			}
			l = c.leader("b")
		}
		b := c.members["b"]
		var last uint64
		for i := range 40 {
			data := fmt.Sprintf("c%d", i)
			if i == 20 {
				data = "sent"
			}
			last = c.propose(l, data)
			breathe()
		}
		if err := b.node.WaitApplied(t.Context(), last); err != nil {
			t.Fatal(err)
		}
		c.eventually("report", func() bool { return value(t, b.node.metrics.verifyFailed.WithLabelValues("flight")) == 1 })
		if err := b.node.scrub(t.Context()); err != nil {
			t.Errorf("scrub: got %v, want success", err)
		}
		for id, m := range c.members {
			if len(m.fatals) != 0 {
				t.Errorf("%s stopped: %v", id, (<-m.fatals).err)
			}
		}
	})
}

// It is no fault of this disk after a restart either, be it scrubbed or replayed; what the disk changes in such a range later is.
func TestDamageInFlightIsRemembered(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, func(cfg *Config) {
			often(cfg)
			cfg.wrapTransport = func(inner rawTransport) rawTransport { return &alterTransport{inner, "b", "sent"} }
		})
		l := c.leader()
		if l.id == "b" {
			if err := l.node.TransferLeadership(t.Context()); err != nil {
				t.Fatal(err)
			}
			l = c.leader("b")
		}
		b := c.members["b"]
		var last uint64
		for i := range 40 {
			data := fmt.Sprintf("command <%04d>", i)
			if i == 20 {
				data = "sent"
			}
			last = c.propose(l, data)
			breathe()
		}
		if err := b.node.WaitApplied(t.Context(), last); err != nil {
			t.Fatal(err)
		}
		c.eventually("report", func() bool { return value(t, b.node.metrics.verifyFailed.WithLabelValues("flight")) == 1 })
		for _, replayed := range []bool{false, true} {
			c.stop("b")
			if replayed {
				b.sm.rollBack(0)
			}
			if err := c.tryStart("b"); err != nil {
				t.Fatalf("start, replayed %t: %v", replayed, err)
			}
			b = c.members["b"]
			if err := b.node.WaitApplied(t.Context(), last); err != nil {
				t.Fatal(err)
			}
			if err := b.node.scrub(t.Context()); err != nil {
				t.Errorf("scrub after a start, replayed %t: got %v, want success", replayed, err)
			}
			if len(b.fatals) != 0 {
				t.Fatalf("after a start, replayed %t: stopped: %v", replayed, (<-b.fatals).err)
			}
		}
		c.stop("b")
		flip(t, b, "altered")
		b.sm.rollBack(0)
		if err := c.tryStart("b"); !errors.Is(err, ErrCorrupt) {
			t.Errorf("start after a bit of that range has changed: got %v, want ErrCorrupt", err)
		}
	})
}

// What is remembered of flights is bounded, makes room as the log is truncated, and a file that cannot be read is an error.
func TestFlightFile(t *testing.T) {
	dir := t.TempDir()
	v := &verified{storage: &startsAt{first: 1}, dir: dir}
	for i := range uint64(maxDamaged) {
		if err := v.rememberFlight(flightRange{i + 1, i + 2, math.MaxUint64, math.MaxUint64 - 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := v.rememberFlight(flightRange{First: 1000, End: 1001}); err == nil {
		t.Error("one more: got no error")
	}
	v.storage = &startsAt{first: maxDamaged}
	if err := v.rememberFlight(flightRange{First: 1000, End: 1001}); err != nil {
		t.Errorf("behind a truncation: got %v", err)
	}
	want := []flightRange{{maxDamaged, maxDamaged + 1, math.MaxUint64, math.MaxUint64 - 1}, {First: 1000, End: 1001}}
	if got, err := readFlight(dir); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	for _, text := range []string{"", "[", strings.Repeat(" ", maxFlight) + "[]", "[" + strings.Repeat("{},", maxDamaged) + "{}]"} {
		if err := os.WriteFile(filepath.Join(dir, flightFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readFlight(dir); err == nil {
			t.Errorf("a file of %d bytes: got no error", len(text))
		}
	}
}

// startsAt is a log of which only the beginning is asked.
type startsAt struct {
	storage
	first uint64
}

func (s *startsAt) FirstIndex() (uint64, error) { return s.first, nil }

// Checkpoints, ticks and truncated ends in every mixture: nobody raises a false alarm, all logs are the same to the byte, and
// no state machine sees a difference.
func TestCheckpointsUnderPartitions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, func(cfg *Config) { cfg.checkpointEvery, cfg.verifyInterval = 7, time.Nanosecond })
		defer c.stopAll()
		serial := 0
		for round := range 15 {
			l := c.leader()
			// What is lost contains checkpoints in some rounds, and none in others.
			for i := range 10 + round%5*3 + 1 {
				serial++
				if i == 10 {
					c.net.Isolate(l.id, true)
				}
				if i < 10 {
					c.propose(l, fmt.Sprintf("c%d", serial))
				} else {
					l.node.ProposeAsync(fmt.Appendf(nil, "lost %d", serial))
				}
				if i == 5 {
					if _, err := l.node.tick(t.Context()); err != nil {
						t.Fatal(err)
					}
				}
			}
			time.Sleep(2 * time.Second)
			c.propose(c.leader(l.id), "meanwhile")
			c.net.Isolate(l.id, false)
			time.Sleep(2 * time.Second)
		}
		last := c.propose(c.leader(), "end")
		c.agree(last)
		var checkpoints, ticks int
		for i := uint64(1); i <= last; i++ {
			var want raft.Log
			for id, m := range c.members {
				var got raft.Log
				if err := m.node.wal.GetLog(i, &got); err != nil {
					t.Fatalf("entry %d of %s: %v", i, id, err)
				}
				if want.Index == 0 {
					want = got
				}
				if got.Term != want.Term || !bytes.Equal(got.Data, want.Data) || !bytes.Equal(got.Extensions, want.Extensions) {
					t.Errorf("entry %d of %s: got %+v, want %+v", i, id, got, want)
				}
			}
			if _, _, ok := checkpointOf(&want); ok {
				checkpoints++
			} else if isTick(&want) {
				ticks++
			} else if len(want.Extensions) != 0 {
				t.Errorf("entry %d: unknown extensions %x", i, want.Extensions)
			}
		}
		if checkpoints < 12 || ticks < 12 {
			t.Errorf("got %d checkpoints and %d ticks, want some of both in each round", checkpoints, ticks)
		}
		for id, m := range c.members {
			if err := m.node.scrub(t.Context()); err != nil {
				t.Errorf("scrub %s: %v", id, err)
			}
			if got := value(t, m.node.metrics.verifyFailed.WithLabelValues("flight")); got != 0 {
				t.Errorf("%s reported %v damaged ranges, want 0", id, got)
			}
			if value(t, m.node.metrics.verifiedEntries) == 0 {
				t.Errorf("%s verified nothing", id)
			}
			if len(m.fatals) != 0 {
				t.Errorf("%s stopped: %v", id, (<-m.fatals).err)
			}
		}
	})
}

func TestCheckpointsAreDue(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var c checkpoints
		var got []int
		due := func(i, size int) {
			if c.due(size, 4) {
				got = append(got, i)
			}
		}
		due(0, 1) // the first
		for i := 1; i <= 8; i++ {
			due(i, 1) // every fourth
		}
		due(9, checkpointBytes)
		time.Sleep(checkpointTime)
		due(10, 1)
		if want := []int{0, 4, 8, 9, 10}; fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got checkpoints %v, want %v", got, want)
		}
	})
}
