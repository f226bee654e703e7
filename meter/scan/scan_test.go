package scan

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/nhi"
)

func quiet(_, _ uint64) error { return nil }

// A tenant that asks much has one place in the queue, and short scans need none.
func TestLongScansTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, began := NewQueue(1), make(chan string, 5)
		for _, s := range []struct {
			name string
			rows uint64
		}{{"a1", Short + 1}, {"a2", Short + 1}, {"a3", Short + 1}, {"b1", Short + 1}, {"a short", Short}} {
			go func() {
				p, end := q.Begin(t.Context(), nhi.ID{s.name[0]}, quiet)
				defer end()
				if err := p(0, s.rows); err != nil {
					t.Error(err)
				}
				began <- s.name
				time.Sleep(time.Second)
			}()
			synctest.Wait()
		}
		for _, want := range []string{"a1", "a short", "b1", "a2", "a3"} {
			if got := <-began; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		time.Sleep(time.Minute)
	})
}

func TestScansEndInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue(1)
		running, end := q.Begin(t.Context(), nhi.ID{1}, quiet)
		if err := running(Short+1, 0); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		waiting, giveUp := q.Begin(t.Context(), nhi.ID{2}, quiet)
		for _, p := range []Progress{waiting, running} {
			if err := p(Short+2, 0); !errors.Is(err, ErrTooLong) {
				t.Errorf("got %v, want ErrTooLong", err)
			}
		}
		giveUp()
		end()
		told := 0
		next, end := q.Begin(t.Context(), nhi.ID{2}, func(_, _ uint64) error { told++; return nil })
		defer end()
		for done := uint64(0); done < 1<<32; done += leastNews {
			if err := next(done, 0); err != nil {
				t.Fatal(err)
			}
		}
		if told == 0 || told >= 200 {
			t.Errorf("got %d reports of progress, want some and fewer than 200", told)
		}
	})
}
