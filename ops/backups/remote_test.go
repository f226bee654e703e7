package backups

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger/backup"
)

// fakeCluster is a leader and its bucket, which is a directory with injected faults.
type fakeCluster struct {
	*fakeNode
	bucket.Bucket
	// These are guarded by fakeNode.mu.
	ledger                           Ledger
	follower, locked, corrupt, stuck bool
}

func newFakeCluster(t *testing.T) *fakeCluster {
	n := newFakeNode(t)
	return &fakeCluster{fakeNode: n, Bucket: tempBucket(t), ledger: Ledger{ID: n.trust.LedgerID, HasTenant: true, KeyringLifetime: 35 * day}}
}

func (c *fakeCluster) is(flag *bool) (set bool) {
	c.change(func() { set = *flag })
	return set
}

func (c *fakeCluster) Leading() bool                               { return !c.is(&c.follower) }
func (c *fakeCluster) HasObjectLock(context.Context) (bool, error) { return c.is(&c.locked), nil }

func (c *fakeCluster) RestoreProof() ([]byte, error) { return nil, nil }

func (c *fakeCluster) Ledger(context.Context) (l Ledger, _ error) {
	c.change(func() { l = c.ledger })
	return l, nil
}

// Upload adds a byte to keyrings while corrupt is set.
func (c *fakeCluster) Upload(ctx context.Context, name string, r io.Reader) error {
	if c.is(&c.corrupt) && strings.HasSuffix(name, keyringSuffix) {
		r = io.MultiReader(r, strings.NewReader("x"))
	}
	return c.Bucket.Upload(ctx, name, r)
}

func (c *fakeCluster) Delete(ctx context.Context, name string) error {
	if c.is(&c.stuck) {
		return errors.New("permission denied")
	}
	return c.Bucket.Delete(ctx, name)
}

// run starts a Remote and waits until it is idle. It must be called in a synctest bubble.
func (c *fakeCluster) run(t *testing.T) *Remote {
	r := NewRemote(RemoteConfig{Bucket: c, Cluster: c, Logger: slog.New(slog.DiscardHandler), CheckSpace: func() error { return c.checkSpace("") }})
	var wg sync.WaitGroup
	wg.Go(func() { _ = r.Run(t.Context()) })
	t.Cleanup(wg.Wait)
	synctest.Wait()
	return r
}

// want requires the numbers of the backups that have a state file, and of those with a keyring.
func (c *fakeCluster) want(t *testing.T, states, keyrings []uint64) {
	t.Helper()
	all, _, err := list(t.Context(), c, c.trust.LedgerID)
	var gotStates, gotKeyrings []uint64
	for _, e := range slices.Backward(all) {
		if e.hasState {
			gotStates = append(gotStates, e.number)
		}
		if e.hasKeyring {
			gotKeyrings = append(gotKeyrings, e.number)
		}
	}
	if err != nil || !slices.Equal(gotStates, states) || !slices.Equal(gotKeyrings, keyrings) {
		t.Fatalf("got states %v and keyrings %v, %v; want %v and %v", gotStates, gotKeyrings, err, states, keyrings)
	}
}

func (c *fakeCluster) wantPairs(t *testing.T, numbers ...uint64) {
	t.Helper()
	c.want(t, numbers, numbers)
}

// seed stores a complete backup that an earlier leader wrote.
func (c *fakeCluster) seed(t *testing.T, e entry) {
	e.dir = ledgerDir(c.ledger.ID)
	put(t, c, e.state(), e.keyring(), e.marker())
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func TestRemoteSchedule(t *testing.T) {
	c := newFakeCluster(t)
	synctest.Test(t, func(t *testing.T) {
		c.ledger.HasTenant = false
		r := c.run(t)
		if _, _, err := r.Write(t.Context()); !errors.Is(err, ErrNoTenant) || r.Status().Err != nil {
			t.Fatalf("got %v and %+v, want a refusal that is no failure", err, r.Status())
		}
		c.wantPairs(t)
		synctest.Wait()
		c.change(func() { c.ledger.HasTenant = true })
		advance(checkInterval)
		c.wantPairs(t, 1)

		name, size, err := r.Write(t.Context())
		if st := r.Status(); err != nil || st.File != name || size != int64(len(c.files[backup.State])) || st.Every != time.Hour {
			t.Fatalf("got %s, %d, %v and %+v, want the newest backup", name, size, err, st)
		}
		c.change(func() { c.follower = true })
		advance(30 * time.Minute)
		if _, _, err := r.Write(t.Context()); !errors.Is(err, ErrNotLeader) || !reflect.ValueOf(r.Status()).IsZero() {
			t.Fatalf("got %v and %+v, want a follower", err, r.Status())
		}

		// The next leader writes a backup at once, unless the newest is recent, and then hourly.
		for range 2 {
			c.change(func() { c.follower = false })
			advance(time.Minute)
			c.wantPairs(t, 1, 2, 3)
			c.change(func() { c.follower = true })
			advance(time.Minute)
		}
		c.change(func() { c.follower = false })
		advance(55 * time.Minute)
		c.wantPairs(t, 1, 2, 3)
		advance(3 * time.Minute)
		c.wantPairs(t, 1, 2, 3, 4)
	})
}

func TestSlowRemoteBackup(t *testing.T) {
	c := newFakeCluster(t)
	synctest.Test(t, func(t *testing.T) {
		c.seed(t, entry{number: 1, at: time.Now().Add(-2*time.Hour + 2*time.Minute), took: 20 * time.Minute, lifetime: 35 * day})
		r := c.run(t)
		if got := r.Status().Every; got != 2*time.Hour {
			t.Errorf("got an interval of %v, want 2h", got)
		}
		c.wantPairs(t, 1)
		advance(2 * time.Minute)
		c.wantPairs(t, 1, 2)
	})
}

func TestRequestOutlivesItsCaller(t *testing.T) {
	c := newFakeCluster(t)
	synctest.Test(t, func(t *testing.T) {
		state, writer := io.Pipe()
		c.open = func(backup.Content, []byte) (io.Reader, error) {
			c.open = nil
			return state, nil
		}
		r := c.run(t)
		// The running backup started before the call, so it cannot answer it.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := r.Write(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v, want a timeout", err)
		}
		_, err := io.Copy(writer, bytes.NewReader(c.files[backup.State]))
		writer.CloseWithError(err)
		synctest.Wait()
		c.wantPairs(t, 1, 2)
	})
}

func TestFailedRemoteBackup(t *testing.T) {
	for want, fault := range map[string]func(c *fakeCluster, on bool){
		"has Object Lock": func(c *fakeCluster, on bool) { c.locked = on },
		"verify ledger-":  func(c *fakeCluster, on bool) { c.corrupt = on },
		"is full": func(c *fakeCluster, on bool) {
			if c.space = nil; on {
				c.space = func() error { return errors.New("is full") }
			}
		},
	} {
		c := newFakeCluster(t)
		synctest.Test(t, func(t *testing.T) {
			r := c.run(t)
			c.change(func() { fault(c, true) })
			_, _, err := r.Write(t.Context())
			wantError(t, err, want)
			synctest.Wait()
			wantError(t, r.Status().Err, want)
			c.wantPairs(t, 1)

			c.change(func() { fault(c, false) })
			advance(firstRetry)
			c.wantPairs(t, 1, 2)
			if st := r.Status(); st.Err != nil || st.Failures != 1 {
				t.Errorf("got %+v, want one past failure", st)
			}
		})
	}
}

func TestRemoteKeepsDaysAndRestores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all []entry
		hours := func(n int, restore string) {
			for range n {
				e := entry{number: 1, at: time.Now(), restore: restore, hasState: true, marked: true}
				if len(all) > 0 {
					e.number += all[0].number
				}
				all = slices.Insert(all, 0, e)
				old := surplus(all)
				all = slices.DeleteFunc(all, func(e entry) bool { return slices.Contains(old, e) })
				time.Sleep(time.Hour) // virtual time, from midnight
			}
		}
		hours(10*24+5, "")
		hours(2, "0a")
		hours(17+48, "0b")
		var older []uint64
		for _, e := range all[keepRecent:] {
			older = append(older, e.number)
		}
		// 245 and 247 are the last ones before each restore, and the others end a day.
		if want := []uint64{288, 264, 247, 245, 240, 216, 192}; !slices.Equal(older, want) {
			t.Errorf("got older backups %v, want %v", older, want)
		}
	})
}

func TestRemoteAfterRestore(t *testing.T) {
	c := newFakeCluster(t)
	synctest.Test(t, func(t *testing.T) {
		c.seed(t, entry{number: 7, at: time.Now(), lifetime: 35 * day})
		crashed := entry{dir: ledgerDir(c.ledger.ID), number: 8, at: time.Now(), lifetime: 35 * day}
		otherLedger := entry{dir: "ledger-00", number: 99, at: time.Now().Add(-99 * day), lifetime: day}
		unrelated := []string{otherLedger.state(), otherLedger.keyring(), crashed.state() + ".keep"}
		put(t, c, append(unrelated, crashed.state(), crashed.keyring())...)
		c.ledger.Restore, c.ledger.Restored = "0a1b", time.Now()
		r := c.run(t)
		c.wantPairs(t, 7, 9)
		for _, name := range unrelated {
			if _, err := c.Get(t.Context(), name, 1<<10); err != nil {
				t.Error(err)
			}
		}

		advance(time.Second)
		c.seed(t, entry{number: 10, at: time.Now(), lifetime: 35 * day}) // the old cluster is back
		advance(checkInterval)
		wantError(t, r.Status().Err, "another cluster of this ledger")
	})
}

func TestRemoteKeyringsExpire(t *testing.T) {
	c := newFakeCluster(t)
	synctest.Test(t, func(t *testing.T) {
		// The terms went from 35 days to 7 and back. The third keyring expires in two minutes.
		now := time.Now()
		c.seed(t, entry{number: 1, at: now.Add(-40 * day), lifetime: 35 * day, restore: "0a"})
		c.seed(t, entry{number: 2, at: now.Add(-8 * day), lifetime: 35 * day})
		c.seed(t, entry{number: 3, at: now.Add(-7*day + expiryMargin + 2*time.Minute), lifetime: 7 * day})
		c.seed(t, entry{number: 4, at: now.Add(99 * day), lifetime: 35 * day}) // by a wrong clock
		c.ledger.Restore, c.ledger.Restored = "0b", now
		c.locked, c.stuck = true, true
		r := c.run(t)
		if got := r.Status().OverdueKeyrings; got != 2 {
			t.Errorf("got %d overdue keyrings, want 2", got)
		}
		c.change(func() { c.stuck = false })
		advance(checkInterval)
		c.want(t, []uint64{1, 2, 3, 4}, []uint64{3})
		advance(checkInterval)
		c.want(t, []uint64{1, 2, 3, 4}, nil)
		if got := r.Status().OverdueKeyrings; got != 0 {
			t.Errorf("got %d overdue keyrings, want none", got)
		}
	})
}
