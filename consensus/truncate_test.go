package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/creto-systems/creto/test/lane"
)

// keepSM keeps configurations, and says that everything applied is durable.
type keepSM struct {
	memSM
	configurations []byte
	syncs          int
}

func (k *keepSM) Durable() (uint64, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.syncs++
	return k.applied, nil
}

func (k *keepSM) KeepConfigurations(encoded []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.configurations = append([]byte(nil), encoded...)
	return nil
}

// position copies the state, as a checkpoint of a database would be.
func (k *keepSM) position() (Position, *keepSM) {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := &keepSM{configurations: append([]byte(nil), k.configurations...)}
	c.entries, c.applied = append([]Entry(nil), k.entries...), k.applied
	return Position{Index: k.applied, Term: k.entries[len(k.entries)-1].Term, Configurations: c.configurations}, c
}

func holdIf(hold bool, cfg Config) int64 {
	if hold {
		return cfg.MaxLogBytes
	}
	return 0
}

func TestCut(t *testing.T) {
	now := time.Unix(1e9, 0)
	old := now.Add(-time.Hour)
	files := []segmentFile{{1, 100, old}, {11, 100, old}, {21, 100, now.Add(-10 * time.Minute)}, {31, 100, now}, {41, 100, now}}
	for _, c := range []struct {
		name      string
		keep, max int64
		time      time.Duration
		limit     uint64
		want      uint64
		hold      bool
	}{
		{"bytes and time", 100, 1000, 30 * time.Minute, 50, 21, false},
		{"the shortest time keeps one file more than bytes ask for", 100, 1000, time.Minute, 50, 31, false},
		{"bytes win over time", 400, 1000, time.Minute, 50, 11, false},
		{"everything is wanted", 500, 1000, time.Minute, 50, 0, false},
		{"a log that is too long is cut though it is young", 100, 200, 24 * time.Hour, 50, 31, false},
		{"not past what is durable", 100, 200, time.Minute, 25, 21, false},
		{"nothing durable", 100, 200, time.Minute, 5, 0, false},
		{"a member takes over state", 100, 1000, time.Minute, 50, 0, true},
		{"a member takes over state, and the log is too long", 100, 300, time.Minute, 50, 21, true},
	} {
		cfg := Config{KeepLogBytes: c.keep, MaxLogBytes: c.max, KeepLogTime: c.time}
		if got := cfg.cut(files, now, c.limit, holdIf(c.hold, cfg), 0); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

// What is older than it may be goes also below the bytes that are kept, but neither what was written a moment ago, nor what is not durable, nor
// the file that is being written.
func TestCutByAge(t *testing.T) {
	now := time.Unix(1e9, 0)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	const day = 24 * time.Hour
	files := []segmentFile{{1, 100, ago(9 * day)}, {11, 100, ago(8 * day)}, {21, 100, ago(6 * day)}, {31, 100, ago(time.Minute)}, {41, 100, now}}
	for _, c := range []struct {
		name  string
		age   time.Duration
		limit uint64
		hold  bool
		want  uint64
	}{
		{"never", 0, 50, false, 0},
		{"what may hold an entry of that age", 7 * day, 50, false, 31},
		{"only what may", 9 * day, 50, false, 21},
		{"nothing is so old", 13 * day, 50, false, 0},
		{"what was written a moment ago stays", time.Hour, 50, false, 31},
		{"not past what is durable", 7 * day, 25, false, 21},
		{"also while a member takes over state", 7 * day, 50, true, 31},
	} {
		cfg := Config{KeepLogBytes: 1 << 20, MaxLogBytes: 1 << 30, KeepLogTime: 30 * time.Minute}
		if got := cfg.cut(files, now, c.limit, holdIf(c.hold, cfg), c.age); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
	cfg := Config{KeepLogBytes: 1 << 20, MaxLogBytes: 1 << 30, KeepLogTime: 30 * time.Minute}
	if got := cfg.cut([]segmentFile{{1, 100, ago(9 * day)}}, now, 5, 0, day); got != 0 {
		t.Errorf("the file that is being written: got cut at %d", got)
	}
}

// A log that would take days to fill a file lets go of what is older than it may be all the same, also after a restart: no file has it any more.
func TestQuietLogForgets(t *testing.T) {
	lane.Integration(t)
	var age atomic.Int64
	c, _ := truncatingCluster(t, 1, func(cfg *Config) {
		cfg.SegmentBytes, cfg.KeepLogBytes, cfg.MaxLogBytes, cfg.KeepLogTime = 8<<20, 1<<30, 1<<30, time.Nanosecond
		cfg.LogAge = func() time.Duration { return time.Duration(age.Load()) }
	})
	m := c.leader()
	const secret = "ciphertext of somebody's name"
	index := c.propose(m, secret)
	held := func() (n int) {
		files, err := filepath.Glob(filepath.Join(m.dir, LogDir, "*.wal"))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			b, err := os.ReadFile(f)
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				t.Fatal(err)
			}
			n += bytes.Count(b, []byte(secret))
		}
		return n
	}
	if held() != 1 {
		t.Fatal("the test looks in the wrong place")
	}
	c.stop("a")
	c.start("a")
	c.leader()
	age.Store(int64(100 * time.Millisecond))
	c.eventually("a log that begins later", func() bool {
		c.propose(m, "now and then")
		return m.node.State().FirstIndex > index
	})
	c.eventually("files without it", func() bool { return held() == 0 })
	c.stop("a")
	c.start("a")
	c.propose(c.leader(), "goes on")
}

// small makes logs that are cut soon.
func small(cfg *Config) {
	cfg.SegmentBytes, cfg.KeepLogBytes, cfg.MaxLogBytes = 64<<10, 128<<10, 256<<10
	cfg.TruncateInterval = 20 * time.Millisecond
}

// truncatingCluster has state machines that can be handed on.
func truncatingCluster(t *testing.T, n int, edit func(*Config)) (*cluster, map[string]*keepSM) {
	t.Helper()
	sms := make(map[string]*keepSM)
	c := newCluster(t, n, nil, func(cfg *Config) {
		sms[cfg.NodeID] = &keepSM{}
		cfg.StateMachine = sms[cfg.NodeID]
		small(cfg)
		if edit != nil {
			edit(cfg)
		}
	})
	for id, m := range c.members {
		m.sm = &sms[id].memSM
	}
	return c, sms
}

// fill proposes until the log of m no longer has an entry.
func (c *cluster) fill(m *member, past uint64) {
	c.t.Helper()
	data := strings.Repeat("x", 8<<10)
	for i := 0; ; i++ {
		for range 16 {
			if _, _, err := m.node.Propose(c.t.Context(), fmt.Appendf(nil, "%016d%s", i, data)); err != nil {
				c.t.Fatalf("propose: %v", err)
			}
		}
		time.Sleep(m.cfg.TruncateInterval) // proposals take no virtual time
		if m.node.State().FirstIndex > past {
			return
		}
		if i > 200 {
			c.t.Fatalf("the log still begins at %d", m.node.State().FirstIndex)
		}
	}
}

// behind says whether some member is known to need another's state.
func (n *Node) needsState(id string) bool { return n.trans.progress.peer(id).NeedsState }

// transfer gives m the state of from, as the server does with real files.
func (c *cluster) transfer(m, from *member, sms map[string]*keepSM) {
	c.t.Helper()
	at, sm := sms[from.id].position()
	fresh := filepath.Join(c.t.TempDir(), "raft")
	if err := PrepareLog(m.dir, fresh, at); err != nil {
		c.t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(m.dir, LogDir)); err != nil {
		c.t.Fatal(err)
	}
	if err := os.Rename(fresh, filepath.Join(m.dir, LogDir)); err != nil {
		c.t.Fatal(err)
	}
	sms[m.id], m.sm, m.cfg.StateMachine = sm, &sm.memSM, sm
}

// A log that is cut at its beginning serves restarts and members that are not too far behind; one that is takes over another's
// state, and then gets the rest, whoever leads.
func TestTruncationAndTransfer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, sms := truncatingCluster(t, 3, nil)
		l := c.leader()
		c.propose(l, "first")
		var slow string
		for id := range c.members {
			if id != l.id {
				slow = id
			}
		}
		c.stop(slow)
		last, err := LogEnd(c.members[slow].dir)
		if err != nil {
			t.Fatal(err)
		}
		c.fill(l, last+100)

		// Truncated logs start again.
		for id, m := range c.members {
			if id != slow {
				c.eventually("truncation on "+id, func() bool { return m.node.State().FirstIndex > 1 })
				c.stop(id)
				c.start(id)
			}
		}
		l = c.leader()
		s := c.start(slow)
		c.eventually("the leader to notice", func() bool { return l.node.needsState(slow) || !l.node.Leading() })
		if got := s.node.State().LastIndex; got > last {
			t.Fatalf("the slow member has got entries up to %d, which the leader has not", got)
		}
		c.stop(slow)
		c.transfer(s, l, sms)
		c.start(slow)
		index := c.propose(l, "after the transfer")
		c.agree(index)
		c.eventually("the leader to know", func() bool { return !l.node.needsState(slow) })

		// It can lead, and its own log then begins behind the state.
		c.eventually("transfer of leadership", func() bool {
			lead := c.leader()
			if lead.id == slow {
				return true
			}
			_ = lead.node.TransferLeadership(t.Context())
			return false
		})
		c.fill(s, 0)
		c.agree(c.propose(s, "by the member that was behind"))
		c.stop(slow)
		c.start(slow)
		c.agree(c.propose(c.leader(), "after its restart"))
	})
}

// Raft 11: a member with entries that were never committed, beyond where the others' logs begin. Installing a snapshot there ends
// in a livelock of the library (TestHazardInstallSnapshotLivelock); taking over state clears the log.
func TestRaft11StaleEndBeyondTruncation(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		start := time.Now()
		c, sms := truncatingCluster(t, 3, nil)
		l := c.leader()
		c.propose(l, "first")
		old := l
		// The old leader takes proposals that it cannot commit.
		c.net.Isolate(old.id, true)
		for i := range 1000 {
			old.node.ProposeAsync(fmt.Appendf(nil, "stale %d", i))
		}
		c.eventually("stale entries in its log", func() bool { return old.node.State().LastIndex > 900 })
		c.stop(old.id)
		stale, err := LogEnd(old.dir)
		if err != nil {
			t.Fatal(err)
		}
		l = c.leader(old.id)
		for i := range 2 * maxAppendEntries {
			c.propose(l, fmt.Sprint("small ", i)) // the library's cache holds as many, truncated or not
		}
		c.fill(l, 5+maxAppendEntries)
		if first := l.node.State().FirstIndex; first >= stale {
			t.Fatalf("the log begins at %d, behind the stale end %d: nothing is shown", first, stale)
		}
		for l.sm.AppliedIndex() < stale {
			c.propose(l, "more")
		}
		c.net.Isolate(old.id, false)
		c.start(old.id)
		c.eventually("the leader to notice", func() bool { return l.node.needsState(old.id) })
		if value(t, l.node.metrics.stuck) != 0 {
			t.Error("it was said to share an entry that it does not, until the livelock was noticed")
		}
		c.stop(old.id)
		// State that ends before what this node has acknowledged is not taken.
		at, _ := sms[l.id].position()
		at.Index = stale - 1
		if err := PrepareLog(old.dir, filepath.Join(t.TempDir(), "raft"), at); !errors.Is(err, ErrHasState) {
			t.Errorf("state before the log's end: got %v, want %v", err, ErrHasState)
		}
		c.transfer(old, l, sms)
		c.start(old.id)
		got := c.agree(c.propose(l, "last"))
		for _, d := range got {
			if strings.HasPrefix(d, "stale") {
				t.Errorf("%q was applied", d)
			}
		}
		t.Logf("caught up %v after the start of the test", time.Since(start).Round(time.Millisecond))
	})
}

// A member that confirms an entry and takes none after it would be told to go on behind it for ever. The leader says so three times; then
// the member needs state. One that takes something in between is not meant.
func TestLivelockIsNoticed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, nil)
		defer c.stopAll()
		l := c.leader()
		var id string
		for other := range c.members {
			if other != l.id {
				id = other
			}
		}
		c.agree(c.propose(l, "first"))
		goOn := func() error {
			last, _ := l.node.trans.progress.lastOf(id)
			meta := &raft.SnapshotMeta{}
			args := &raft.InstallSnapshotRequest{Term: l.node.raft.CurrentTerm(), RPCHeader: raft.RPCHeader{
				ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(l.id), Addr: []byte(l.id)}}
			var resp raft.InstallSnapshotResponse
			err := l.node.trans.InstallSnapshot(raft.ServerID(id), raft.ServerAddress(id), args, &resp, &resume{meta})
			if err == nil && (!resp.Success || meta.Index != last) {
				t.Errorf("got success %v at %d, want it at %d", resp.Success, meta.Index, last)
			}
			return err
		}
		for round := range 2 {
			for i := range stuckAfter {
				if err := goOn(); err != nil {
					t.Fatalf("round %d, %d: %v", round, i, err)
				}
			}
			if l.node.needsState(id) {
				t.Fatal("a member that goes on needs state")
			}
			if round == 0 {
				c.agree(c.propose(l, "taken"))
				time.Sleep(time.Second)
			}
		}
		if err := goOn(); !errors.Is(err, errTooFarBehind) {
			t.Errorf("told to go on behind one entry for the fourth time: got %v, want %v", err, errTooFarBehind)
		}
		if !l.node.needsState(id) || value(t, l.node.metrics.stuck) != 1 {
			t.Errorf("the member needs state: %v, %v times", l.node.needsState(id), value(t, l.node.metrics.stuck))
		}
	})
}

// Raft 13: state that is behind where the log begins, or behind what was transferred, is refused with the exact reason.
func TestRaft13StateBehindLog(t *testing.T) {
	lane.Integration(t)
	c, sms := truncatingCluster(t, 1, nil)
	m := c.leader()
	c.propose(m, "first")
	c.fill(m, 20)
	begins := m.node.State().FirstIndex
	c.stop("a")
	sms["a"].rollBack(begins - 2)
	applied := sms["a"].AppliedIndex()
	err := c.tryStart("a")
	if want := fmt.Sprintf("applied %d, the log begins at entry ", applied); !errors.Is(err, ErrStateBehind) || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %v: %s", err, ErrStateBehind, want)
	}
	sms["a"].rollBack(0)
	if err := c.tryStart("a"); !errors.Is(err, ErrStateBehind) {
		t.Errorf("empty state: got %v, want %v", err, ErrStateBehind)
	}
	// Behind transferred state.
	dir := t.TempDir()
	conf := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}
	at := Position{Index: 50, Term: 3, Configurations: encodeHistory([]configurationAt{{7, raft.EncodeConfiguration(conf)}})}
	if err := PrepareLog(dir, filepath.Join(dir, LogDir), at); err != nil {
		t.Fatal(err)
	}
	m.cfg.DataDir = dir
	for _, applied := range []uint64{49, 51} {
		sm := &keepSM{}
		sm.applied = applied
		m.cfg.StateMachine = sm
		want := map[uint64]error{49: ErrStateBehind, 51: ErrStateAhead}[applied]
		if err := c.tryStart("a"); !errors.Is(err, want) {
			t.Errorf("applied %d: got %v, want %v", applied, err, want)
		}
	}
	sm := &keepSM{}
	sm.applied = 50
	m.sm, m.cfg.StateMachine = &sm.memSM, sm
	c.start("a")
	c.propose(c.leader(), "behind the transferred state")
	if term := c.members["a"].node.State().Term; term < 3 {
		t.Errorf("got term %d, want at least that of the state", term)
	}
}

// A log is prepared with the term and the vote of the one it replaces.
func TestPrepareLogKeepsVote(t *testing.T) {
	dir := t.TempDir()
	writeLog(t, dir, stale(8), 5)
	w, err := openWAL(filepath.Join(dir, LogDir), discardHCLog(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.SetUint64(keyLastVoteTerm, 5), w.Set(keyLastVoteCand, []byte("z")), w.Close()); err != nil {
		t.Fatal(err)
	}
	at := Position{Index: 8, Term: 2, Configurations: encodeHistory([]configurationAt{{1, stale(1)[0].Data}})}
	fresh := filepath.Join(t.TempDir(), "raft")
	if err := PrepareLog(dir, fresh, at); err != nil {
		t.Fatal(err)
	}
	w, err = openWAL(fresh, discardHCLog(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	term, err1 := w.GetUint64(keyCurrentTerm)
	vote, err2 := w.GetUint64(keyLastVoteTerm)
	cand, err3 := w.Get(keyLastVoteCand)
	if err := errors.Join(err1, err2, err3); err != nil || term != 5 || vote != 5 || string(cand) != "z" {
		t.Errorf("got term %d, vote %q in %d, %v; want 5, \"z\" in 5", term, cand, vote, err)
	}
	for name, bad := range map[string]Position{
		"no configuration":    {Index: 8, Term: 2},
		"a later one":         {Index: 8, Term: 2, Configurations: encodeHistory([]configurationAt{{9, stale(1)[0].Data}})},
		"no index":            {Term: 2, Configurations: at.Configurations},
		"half of a directory": {Index: 8, Term: 2, Configurations: at.Configurations[:9]},
	} {
		if err := PrepareLog(dir, filepath.Join(t.TempDir(), "raft"), bad); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: got %v, want %v", name, err, ErrCorrupt)
		}
	}
}

// Fault 8: the last file of the log, or the whole directory, is gone. The node does not start with what is left as if it were all.
func TestFault08LostFiles(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c, _ := truncatingCluster(t, 3, nil)
		l := c.leader()
		c.propose(l, "first")
		c.fill(l, 10)
		index := c.propose(l, "last")
		c.agree(index)
		var id string
		for id = range c.members {
			if id != l.id {
				break
			}
		}
		m := c.members[id]
		c.stop(id)
		dir := filepath.Join(m.dir, LogDir)
		files, err := segmentFiles(dir)
		if err != nil || len(files) < 2 {
			t.Fatalf("%d files of the log, %v", len(files), err)
		}
		end, err := LogEnd(m.dir)
		if err != nil {
			t.Fatal(err)
		}
		// The last one with entries, and an empty one behind it.
		for i := len(files) - 1; i >= 0; i-- {
			names, err := filepath.Glob(filepath.Join(dir, fmt.Sprintf("%020d-*.wal", files[i].base)))
			if err != nil || len(names) != 1 {
				t.Fatal(names, err)
			}
			if err := os.Remove(names[0]); err != nil {
				t.Fatal(err)
			}
			if files[i].base <= end {
				break
			}
		}
		if err := c.tryStart(id); err == nil {
			t.Error("it starts without the last file of its log")
		} else {
			t.Logf("without the last file: %v", err)
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		if err := c.tryStart(id); !errors.Is(err, ErrNoState) {
			t.Errorf("without a log: got %v, want %v", err, ErrNoState)
		}
		c.propose(c.leader(), "the others go on")
	})
}

// Fault 7, the part of the log's own metadata (flips in the log itself: TestRaft09…, in state: ledger TestRaft10…, on the way: ledger/transfer
// TestWrongBytes): whatever bit of it is flipped, the node does not start, or has what it had.
func TestFault07FlippedMetadata(t *testing.T) {
	lane.Integration(t)
	c, sms := truncatingCluster(t, 1, nil)
	m := c.leader()
	for i := range 20 {
		c.propose(m, fmt.Sprint("entry ", i))
	}
	want := fmt.Sprint(m.sm.data())
	term := m.node.State().Term
	c.stop("a")
	path := filepath.Join(m.dir, LogDir, "wal-meta.db")
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	log := filepath.Join(t.TempDir(), "log")
	if err := os.CopyFS(log, os.DirFS(filepath.Join(m.dir, LogDir))); err != nil {
		t.Fatal(err)
	}
	refused, same := 0, 0
	for at := 0; at < len(whole); at += max(1, len(whole)/17) {
		if err := errors.Join(os.RemoveAll(filepath.Join(m.dir, LogDir)), os.CopyFS(filepath.Join(m.dir, LogDir), os.DirFS(log))); err != nil {
			t.Fatal(err)
		}
		b := append([]byte(nil), whole...)
		b[at] ^= 0x08
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		sm := &keepSM{}
		sms["a"], m.sm, m.cfg.StateMachine = sm, &sm.memSM, sm
		if err := c.tryStart("a"); err != nil {
			refused++
			continue
		}
		c.leader()
		c.propose(m, "one more")
		got := m.sm.data()
		if fmt.Sprint(got[:len(got)-1]) != want || m.node.State().Term < term {
			t.Errorf("bit of byte %d: got %d commands and term %d, want 20 and at least %d", at, len(got)-1, m.node.State().Term, term)
		}
		same++
		c.stop("a")
	}
	t.Logf("%d flips were refused, %d changed nothing that counts", refused, same)
}

func TestLogIsHeldUntilTheMemberHasCaughtUp(t *testing.T) {
	var p progress
	takes := func(through uint64) {
		p.see("b", &raft.AppendEntriesRequest{PrevLogEntry: through}, &raft.AppendEntriesResponse{Success: true, LastLog: through})
	}
	want := func(when string, held bool) {
		t.Helper()
		if got := p.catchingUp("b", 100); got != held {
			t.Errorf("%s: got held %t", when, got)
		}
	}
	takes(5)
	want("before it is behind", false)
	p.setBehind("b", true)
	want("during the transfer", true)
	p.heard["b"] = time.Now().Add(-takerSilence)
	want("after a long silence", false)
	takes(50)
	want("after its first entries", true)
	takes(100)
	want("within the usual log", false)
}

func TestLogGrowsForATransfer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const room = 4 << 20
		var giving atomic.Bool
		giving.Store(true)
		c, _ := truncatingCluster(t, 1, func(cfg *Config) {
			cfg.Giving, cfg.GrowLog, cfg.MinFreePercent = giving.Load, true, -1
			cfg.space = func() (free, total uint64, err error) {
				files, _ := segmentFiles(filepath.Join(cfg.DataDir, walDir)) // none at first
				free = room
				for _, f := range files {
					free -= min(free, uint64(f.size))
				}
				return free, room, nil
			}
		})
		m := c.leader()
		logBytes := func() (n int64) {
			files, err := segmentFiles(filepath.Join(m.dir, walDir))
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range files {
				n += f.size
			}
			return n
		}
		c.eventually("a log that is cut at its limit", func() bool {
			c.propose(m, strings.Repeat("x", 32<<10))
			m.node.disk.look()
			return m.node.State().FirstIndex > 1
		})
		if got := logBytes(); got < room/3 || got > room*2/3 {
			t.Errorf("the log has %d bytes, want about half of %d", got, room)
		}
		giving.Store(false)
		c.eventually("a log of its usual size", func() bool { return logBytes() <= m.cfg.MaxLogBytes })
	})
}
