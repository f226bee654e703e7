package backups

import (
	"errors"
	"slices"
	"testing"
	"time"
)

func TestReplacedClusterWritesNothing(t *testing.T) {
	for name, object := range map[string]func(dir string) string{
		"incomplete base": func(dir string) string {
			return entry{dir: dir, number: 2, index: 1, at: time.Now(), lifetime: 35 * day, restore: "0a1b"}.baseMarker()
		},
		"log object": func(dir string) string {
			return logRange{dir: dir, from: 1, to: 1, start: time.Now(), end: time.Now(), lifetime: 35 * day, restore: "0a1b"}.name()
		},
	} {
		t.Run(name, func(t *testing.T) {
			live(t, func(t *testing.T, c *liveCluster) {
				r := c.start()
				c.minute("ada")
				other := object(ledgerDir(c.f.LedgerID))
				put(t, c, other)
				if name == "log object" { // only a complete listing has it
					advance(relistInterval + checkInterval)
				}
				before := orPanic(c.List(t.Context(), ""))
				last := c.minute("bob")
				_, _, err := r.Write(t.Context())
				if !errors.Is(err, ErrReplaced) || !errors.Is(r.Superseded(), ErrReplaced) || !errors.Is(r.Await(t.Context(), last), ErrPending) {
					t.Errorf("got %v and %v, want a replaced cluster", err, r.Superseded())
				}
				if after := orPanic(c.List(t.Context(), "")); !slices.Equal(before, after) {
					t.Errorf("got %v, want the bucket unchanged", after)
				}
				c.lose(c.file(other))
				advance(relistInterval + 2*checkInterval)
				if err := r.Superseded(); err != nil {
					t.Errorf("got %v without the object, want no alarm", err)
				}
			})
		})
	}
}

func TestWhichClusterIsReplaced(t *testing.T) {
	now := time.Now()
	minute := func(n int) time.Time { return now.Add(time.Duration(n-60) * time.Minute) }
	for name, c := range map[string]struct {
		objects               map[string][]int // by restore, the minutes in which they were written
		replaced, otherWriter bool
	}{
		"before its first object":  {objects: map[string][]int{"": {0}, "0a": {5, 9}}},
		"old cluster still writes": {objects: map[string][]int{"0a": {5, 50}, "0b": {20}}, otherWriter: true},
		"first cluster is back":    {objects: map[string][]int{"": {50}, "0b": {20}}, otherWriter: true},
		"old cluster is pruned":    {objects: map[string][]int{"0a": {15}, "0b": {20}}, otherWriter: true},
		"later restore":            {objects: map[string][]int{"0b": {20, 50}, "0c": {30}}, replaced: true, otherWriter: true},
		"own objects are pruned":   {objects: map[string][]int{"0c": {30}}, replaced: true, otherWriter: true},
	} {
		var l listing
		for restore, minutes := range c.objects {
			for _, n := range minutes {
				l.logs = append(l.logs, logRange{restore: restore, end: minute(n)})
			}
		}
		own := Ledger{Restore: "0b", Restored: minute(10), Resumed: minute(11)}
		if replaced, other := l.checkReplaced(own), l.checkOtherWriter(own); (replaced != nil) != c.replaced || (other != nil) != c.otherWriter {
			t.Errorf("%s: got %v and %v", name, replaced, other)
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
