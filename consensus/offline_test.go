package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/creto-systems/creto/test/lane"
)

func openOffline(t *testing.T, m *member) *OfflineLog {
	t.Helper()
	o, err := OpenOffline(m.dir, false)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func bounds(t *testing.T, o *OfflineLog) (last, term uint64) {
	t.Helper()
	_, last, term, err := o.Bounds()
	if err != nil {
		t.Fatal(err)
	}
	return last, term
}

// commands are the state machine's commands in a log.
func commands(t *testing.T, o *OfflineLog) (out []string) {
	t.Helper()
	first, last, _, err := o.Bounds()
	if err != nil {
		t.Fatal(err)
	}
	err = o.Entries(first, last, func(e OfflineEntry) error {
		if e.Command {
			out = append(out, string(e.Data))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// One of three is left. Its log goes on with it alone: everything in it is applied, the command that was appended last of all, and it
// leads in a term in which no lost leader can have been.
func TestOfflineLogGoesOn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 3, nil, nil)
		l := c.leader()
		for i := range 12 {
			c.propose(l, fmt.Sprintf("command %d", i))
		}
		c.stopAll()
		o := openOffline(t, l)
		last, term := bounds(t, o)
		before := commands(t, o)
		if len(before) != 12 || before[11] != "command 11" {
			t.Fatalf("commands: got %v, want twelve", before)
		}
		current, err := o.wal.GetUint64(keyCurrentTerm)
		if err != nil {
			t.Fatal(err)
		}
		self := []Server{{ID: l.id, Addr: c.addrOf(l), Voter: true}}
		for _, after := range []uint64{last - 1, last + 1, 0} {
			if err := o.Continue(after, self, []byte("gone on")); err == nil {
				t.Errorf("after entry %d of %d: got no error", after, last)
			}
		}
		if got, _ := bounds(t, o); got != last {
			t.Fatalf("refused: got a log up to %d, want %d", got, last)
		}
		if err := o.Continue(last, self, []byte("gone on")); err != nil {
			t.Fatal(err)
		}
		if got, gotTerm := bounds(t, o); got != last+2 || gotTerm <= max(term, current) {
			t.Errorf("got a log up to %d of term %d, want %d of a term beyond %d", got, gotTerm, last+2, max(term, current))
		}
		if err := o.Close(); err != nil {
			t.Fatal(err)
		}
		c.start(l.id)
		index := c.propose(c.leader(), "and on")
		got := c.agree(index)
		if want := append(slices.Clone(before), "gone on", "and on"); !slices.Equal(got, want) {
			t.Errorf("applied: got %v, want %v", got, want)
		}
		if st := l.node.State(); len(st.Servers) != 1 || st.Servers[0].ID != l.id {
			t.Errorf("configuration: got %v, want %s alone", st.Servers, l.id)
		}
	})
}

// A log whose last write was torn ends before it, as at a start of the node, and goes on from there: what was torn never comes back.
func TestOfflineLogTornTail(t *testing.T) {
	lane.Integration(t)
	c := newCluster(t, 1, nil, nil)
	l := c.leader()
	const n = 20
	for i := range n {
		c.propose(l, fmt.Sprintf("command number %d with some length", i))
	}
	c.stop(l.id)
	o := openOffline(t, l)
	whole := commands(t, o)
	wholeLast, _ := bounds(t, o)
	if err := o.Close(); err != nil {
		t.Fatal(err)
	}
	cutTail(t, l.dir, 60)
	o = openOffline(t, l)
	last, _ := bounds(t, o)
	rest := commands(t, o)
	if last >= wholeLast || len(rest) == 0 || len(rest) >= n || !slices.Equal(rest, whole[:len(rest)]) {
		t.Fatalf("torn: got %d commands up to entry %d, want a proper prefix of %d up to %d", len(rest), last, n, wholeLast)
	}
	if err := o.Continue(wholeLast, []Server{{ID: l.id, Addr: c.addrOf(l), Voter: true}}, []byte("x")); err == nil {
		t.Error("from the end that the log had: got no error")
	}
	if err := o.Continue(last, []Server{{ID: l.id, Addr: c.addrOf(l), Voter: true}}, []byte("gone on")); err != nil {
		t.Fatal(err)
	}
	if err := o.Close(); err != nil {
		t.Fatal(err)
	}
	l.sm.rollBack(0)
	c.start(l.id)
	got := c.agree(c.propose(c.leader(), "and on"))
	if want := append(slices.Clone(rest), "gone on", "and on"); !slices.Equal(got, want) {
		t.Errorf("applied: got %v, want %v", got, want)
	}
}

// cutTail clears the last bytes that were written to a log: they never reached the disk.
func cutTail(t *testing.T, dataDir string, cut int) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dataDir, walDir, "*.wal"))
	if err != nil || len(segments) == 0 {
		t.Fatalf("segments: %v, %v", segments, err)
	}
	name := segments[len(segments)-1]
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	end := len(b)
	for end > 0 && b[end-1] == 0 {
		end--
	}
	clear(b[end-cut : end])
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
	forgetEnd(t, dataDir)
}

// forgetEnd removes the note of what was durable: what never reached the disk was never noted.
func forgetEnd(t *testing.T, dataDir string) {
	t.Helper()
	if err := os.Remove(filepath.Join(dataDir, walDir, endFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
}

// What is refused: a node that runs, one without a log, a log where one is to begin, and a log that was quarantined. A crash between
// the two writes of Continue leaves the log as it was.
func TestOfflineLogRefuses(t *testing.T) {
	lane.Integration(t)
	c := newCluster(t, 1, nil, nil)
	l := c.leader()
	c.propose(l, "command")
	if _, err := OpenOffline(l.dir, false); !errors.Is(err, ErrInUse) {
		t.Errorf("a node that runs: got %v, want ErrInUse", err)
	}
	c.propose(l, "goes on unharmed")
	c.stop(l.id)
	if _, err := OpenOffline(t.TempDir(), false); !errors.Is(err, ErrNoState) {
		t.Errorf("an empty directory: got %v, want ErrNoState", err)
	}
	if _, err := OpenOffline(l.dir, true); !errors.Is(err, ErrHasState) {
		t.Errorf("begin where a log is: got %v, want ErrHasState", err)
	}
	o := openOffline(t, l)
	if _, err := OpenOffline(l.dir, false); !errors.Is(err, ErrInUse) {
		t.Errorf("opened twice: got %v, want ErrInUse", err)
	}
	if err := c.tryStart(l.id); !errors.Is(err, ErrInUse) {
		t.Errorf("a start while it is held: got %v, want ErrInUse", err)
	}
	last, term := bounds(t, o)
	if err := o.Entries(last, last+1, func(OfflineEntry) error { return nil }); err == nil {
		t.Error("an entry beyond the end: got no error")
	}
	// The term was written, the entries were not.
	if err := errors.Join(o.wal.SetUint64(keyCurrentTerm, term+5), o.Close()); err != nil {
		t.Fatal(err)
	}
	o = openOffline(t, l)
	if got, gotTerm := bounds(t, o); got != last || gotTerm != term {
		t.Errorf("after a crash: got a log up to %d of term %d, want %d of %d", got, gotTerm, last, term)
	}
	if err := o.Continue(last, []Server{{ID: l.id, Addr: c.addrOf(l), Voter: true}}, []byte("gone on")); err != nil {
		t.Fatal(err)
	}
	if _, gotTerm := bounds(t, o); gotTerm != term+6 {
		t.Errorf("after a crash: got term %d, want %d", gotTerm, term+6)
	}
	if err := o.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(l.dir, walDir, quarantineFile), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenOffline(l.dir, false); !errors.Is(err, ErrQuarantined) {
		t.Errorf("quarantined: got %v, want ErrQuarantined", err)
	}
}

// A log that begins by hand is one that a node starts with, and no other member's word is needed.
func TestOfflineLogBegins(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, 0, nil, nil)
		m := c.prepare("a", nil)
		o, err := OpenOffline(m.dir, true)
		if err != nil {
			t.Fatal(err)
		}
		if first, last, term, err := o.Bounds(); err != nil || first != 0 || last != 0 || term != 0 {
			t.Errorf("empty: got %d to %d of term %d, %v", first, last, term, err)
		}
		if err := errors.Join(o.Continue(0, []Server{{ID: "a", Addr: "a", Voter: true}}, []byte("first of all")), o.Close()); err != nil {
			t.Fatal(err)
		}
		c.start("a")
		if got, want := c.agree(c.propose(c.leader(), "second")), []string{"first of all", "second"}; !slices.Equal(got, want) {
			t.Errorf("applied: got %v, want %v", got, want)
		}
	})
}

// Entries come with their kinds, and the caller's error ends the reading.
func TestOfflineLogEntries(t *testing.T) {
	dir := t.TempDir()
	writeLog(t, dir, append(stale(8), &raft.Log{Index: 9, Term: 2, Type: raft.LogNoop}), 5)
	o, err := OpenOffline(dir, false)
	if err != nil {
		t.Fatal(err)
	}
	defer o.Close()
	var kinds []uint8
	n := 0
	err = o.Entries(1, 9, func(e OfflineEntry) error {
		kinds = append(kinds, e.Kind)
		if e.Command {
			n++
		}
		return nil
	})
	if want := []uint8{5, 0, 0, 0, 0, 0, 0, 0, 1}; err != nil || !slices.Equal(kinds, want) || n != 7 {
		t.Errorf("got kinds %v with %d commands, %v, want %v with 7", kinds, n, err, want)
	}
	enough := errors.New("enough")
	if err := o.Entries(1, 8, func(OfflineEntry) error { return enough }); !errors.Is(err, enough) {
		t.Errorf("caller's error: got %v", err)
	}
}
