package backups

import (
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func (c *liveCluster) commit(name string) uint64 {
	c.register(name)
	return c.f.Log.AppliedIndex()
}

func (c *liveCluster) logCount() int {
	_, logs := c.objects()
	return len(logs)
}

func TestAwaitSharesAnUpload(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		r := c.start()
		before, last := c.logCount(), uint64(0)
		c.change(func() { c.listing = func() error { time.Sleep(100 * time.Millisecond); return nil } })
		var waiters sync.WaitGroup
		for i := range 20 {
			index := c.commit(strconv.Itoa(i))
			last = index
			waiters.Go(func() {
				if err := r.Await(t.Context(), index); err != nil {
					t.Error(err)
				}
			})
		}
		waiters.Wait()
		c.stop() // the hosts are lost
		if got := c.logCount() - before; got != 1 {
			t.Errorf("got %d uploads, want 1", got)
		}
		c.wantRestore(newest, last, "")
	})
}

func TestAwaitDuringAnOutage(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		r := c.start()
		for range 2 {
			c.change(func() { c.listing = func() error { return errors.New("unreachable") } })
			for _, want := range []time.Duration{MaxWait, outageWait} { // in virtual time
				start := time.Now()
				if err := r.Await(t.Context(), c.commit(start.String())); !errors.Is(err, ErrPending) || time.Since(start) != want {
					t.Fatalf("got %v after %v, want ErrPending after %v", err, time.Since(start), want)
				}
			}
			c.change(func() { c.listing = nil })
			last := c.commit("back at " + time.Now().String())
			if err := r.Await(t.Context(), last); err != nil {
				t.Fatal(err)
			}
			c.wantRestore(newest, last, "")
		}
	})
}

// A log object after a gap is of no use until a base follows.
func TestAwaitNeedsABase(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		r := c.start()
		last := c.commit("ada")
		c.change(func() { c.retained = last + 1 })
		if err := r.Await(t.Context(), last); err != nil {
			t.Fatal(err)
		}
		c.stop()
		c.wantRestore(newest, last, "")
	})
}

func TestStartedUploadsAreSpaced(t *testing.T) {
	live(t, func(t *testing.T, c *liveCluster) {
		r := c.start()
		advance(uploadSpacing)
		before, last := c.logCount(), uint64(0)
		for i := range 40 {
			last = c.commit(strconv.Itoa(i))
			r.StartUpload(last)
			synctest.Wait()
			advance(uploadSpacing / 20)
		}
		if got := c.logCount() - before; got != 3 {
			t.Errorf("got %d uploads in two seconds, want 3", got)
		}
		c.wantRestore(newest, last, "")
	})
}
