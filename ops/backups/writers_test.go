package backups

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ops/lineage"
)

// describeRestore returns a fixture's last restore and its proof.
func describeRestore(f *ledgertest.Fixture) (l Ledger, proof []byte) {
	snap := f.Read()
	defer snap.Close()
	l.ID = f.LedgerID
	orPanic(0, l.ReadRestore(snap))
	return l, orPanic(lineage.RestoreProof(snap, nil))
}

// restoredCopy restores the cluster's state elsewhere.
func (c *liveCluster) restoredCopy() (l Ledger, proof []byte) {
	c.change(func() {
		other := *c.f
		other.Restore(c.f.Backup())
		l, proof = describeRestore(&other)
	})
	return l, proof
}

func TestReplacedClusterWritesNothing(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		r := c.start()
		c.minute("ada")
		other, proof := c.restoredCopy()
		orPanic(0, c.Create(t.Context(), proofName(other), proof, time.Now()))
		before := orPanic(c.List(t.Context(), ""))
		last := c.minute("bob")
		_, _, err := r.Write(t.Context())
		if !errors.Is(err, ErrReplaced) || !errors.Is(r.Superseded(), ErrReplaced) || !errors.Is(r.Await(t.Context(), last), ErrPending) {
			t.Errorf("got %v and %v, want a replaced cluster", err, r.Superseded())
		}
		if after := orPanic(c.List(t.Context(), "")); !slices.Equal(before, after) {
			t.Errorf("got %v, want the bucket unchanged", after)
		}
		c.lose(c.file(proofName(other)))
		advance(2 * checkInterval)
		if err := r.Superseded(); err != nil {
			t.Errorf("got %v without the object, want no alarm", err)
		}
	})
}

func TestUnsignedObjectsDoNotStopAgents(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		r := c.start()
		c.minute("ada")
		dir, now := ledgerDir(c.f.LedgerID), time.Now()
		other, proof := c.restoredCopy()
		proof[len(proof)-1] ^= 1 // an admin's signature
		orPanic(0, c.Create(t.Context(), proofName(other), proof, now))
		put(t, c,
			entry{dir: dir, number: 2, index: 1, at: now, lifetime: 35 * day, restore: "0a1b"}.baseMarker(),
			logRange{dir: dir, from: 1, to: 1, start: now, end: now, lifetime: 35 * day, restore: "0a1b"}.name(),
			proofName(Ledger{ID: c.f.LedgerID, Restore: "0a1b"}))
		advance(relistInterval + checkInterval)
		if err := errors.Join(r.Await(t.Context(), c.minute("bob")), r.Superseded()); err != nil {
			t.Errorf("got %v, want a cluster that works", err)
		}
		wantError(t, r.Status().Err, ErrOtherWriter.Error())
	})
}

func TestRestoredClusterKeepsItsProofInTheBucket(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		c.f.Restore(c.f.Backup())
		own, proof := describeRestore(c.f)
		c.restore, c.restored = own.Restore, own.Restored
		for range 2 {
			r := c.start()
			advance(2 * checkInterval)
			if got := orPanic(c.Get(t.Context(), proofName(own), 1<<20)); !slices.Equal(got, proof) || r.Superseded() != nil {
				t.Fatalf("got %d bytes and %v, want the proof", len(got), r.Superseded())
			}
			c.damage(c.file(proofName(own)))
		}
	})
}

func TestWhichRestoreIsLater(t *testing.T) {
	f := ledgertest.New(t)
	restore := func(backup []byte, skew time.Duration) *signedRestore {
		f.Advance(time.Hour)
		f.Restore(backup, func(c *ledger.Continuation) { c.Created += int64(skew) })
		_, proof := describeRestore(f)
		return verifyProof(proof, f.LedgerID)
	}
	backup := f.Backup()
	abandoned, second := restore(backup, 0), restore(backup, 0)
	all := []*signedRestore{nil, abandoned, second, restore(f.Backup(), -90*time.Minute)} // the last clock is behind
	for i, own := range all {
		for j, other := range all {
			if other != nil && other.replaces(own) != (j > i) {
				t.Errorf("restore %d replaces %d: got %t", j, i, j <= i)
			}
		}
	}
}

func TestOtherWriter(t *testing.T) {
	now := time.Now()
	minute := func(n int) time.Time { return now.Add(time.Duration(n-60) * time.Minute) }
	for name, c := range map[string]struct {
		objects map[string][]int // by restore, the minutes in which they were written
		want    bool
	}{
		"before its first object":  {objects: map[string][]int{"": {0}, "0a": {5, 9}}},
		"old cluster still writes": {objects: map[string][]int{"0a": {5, 50}, "0b": {20}}, want: true},
		"first cluster is back":    {objects: map[string][]int{"": {50}, "0b": {20}}, want: true},
		"later restore":            {objects: map[string][]int{"0b": {20, 50}, "0c": {30}}, want: true},
	} {
		var l listing
		for restore, minutes := range c.objects {
			for _, n := range minutes {
				l.logs = append(l.logs, logRange{restore: restore, end: minute(n)})
			}
		}
		if err := l.checkOtherWriter(Ledger{Restore: "0b", Restored: minute(10)}); (err != nil) != c.want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestColdObjectIsReportedAndReplaced(t *testing.T) {
	for _, object := range []func(entry, logRanges) string{
		func(e entry, _ logRanges) string { return e.state() },
		func(e entry, _ logRanges) string { return e.keyring() },
		func(_ entry, logs logRanges) string { return logs[1].name() },
	} {
		live(t, func(t *testing.T, c *liveCluster) {
			r := c.start()
			c.minute("ada")
			c.minute("bob")
			all, logs := c.objects()
			name := object(all[0], logs)
			c.change(func() { c.cold = []string{name} })
			advance(relistInterval + LogInterval)
			wantError(t, r.Status().Err, ErrCold.Error()+": 1, such as "+name)
			if all, _ := c.objects(); len(all) != 2 {
				t.Errorf("%s: got %d bases, want a new one", name, len(all))
			}
		})
	}
}
