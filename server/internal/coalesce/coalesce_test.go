package coalesce

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var errNegative = errors.New("negative input")

// fixture is a group whose batches take 10 ms and double their inputs. Input 0 blocks its batch
// until it is canceled, 13 panics and a negative one fails it.
type fixture struct {
	Group[string, int, int]
	wg sync.WaitGroup

	mu      sync.Mutex
	batches [][]int
}

type call struct {
	out    int
	shared bool
	err    error
	took   time.Duration
}

func newFixture() *fixture {
	f := new(fixture)
	f.MaxSize, f.MaxWait = 3, 50*time.Millisecond
	f.Run = func(ctx context.Context, _ string, inputs []int) (out []int, err error) {
		f.mu.Lock()
		f.batches = append(f.batches, inputs)
		f.mu.Unlock()
		time.Sleep(10 * time.Millisecond)
		for _, n := range inputs {
			switch {
			case n == 0:
				<-ctx.Done()
			case n == 13:
				panic("unlucky")
			case n < 0:
				return nil, errNegative
			}
			out = append(out, 2*n)
		}
		return out, ctx.Err()
	}
	return f
}

// start makes a call and returns when it blocks.
func (f *fixture) start(ctx context.Context, key string, input int) *call {
	c, start := new(call), time.Now()
	f.wg.Go(func() {
		defer func() { _ = recover() }()
		c.out, c.shared, c.err = f.Do(ctx, key, input, 1)
		c.took = time.Since(start)
	})
	synctest.Wait()
	return c
}

func (f *fixture) check(t *testing.T, want ...[]int) {
	t.Helper()
	f.wg.Wait()
	if !slices.EqualFunc(f.batches, want, slices.Equal) {
		t.Errorf("got batches %v, want %v", f.batches, want)
	}
	if len(f.newest) != 0 {
		t.Errorf("%d keys are still in memory", len(f.newest))
	}
}

func TestCallsJoinWhileABatchRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newFixture(), t.Context()
		lone, second, other, third := f.start(ctx, "a", 1), f.start(ctx, "a", 2), f.start(ctx, "b", 3), f.start(ctx, "a", 4)
		f.check(t, []int{1}, []int{3}, []int{2, 4})
		for got, want := range map[*call]call{
			lone: {2, false, nil, 10 * time.Millisecond}, other: {6, false, nil, 10 * time.Millisecond},
			second: {4, true, nil, 20 * time.Millisecond}, third: {8, true, nil, 20 * time.Millisecond},
		} {
			if *got != want {
				t.Errorf("got %+v, want %+v", *got, want)
			}
		}
	})
}

func TestFullBatchStartsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		var calls []*call
		for n := 1; n <= 5; n++ {
			calls = append(calls, f.start(t.Context(), "a", n))
		}
		f.check(t, []int{1}, []int{2, 3, 4}, []int{5})
		if got := calls[1].took; got != 10*time.Millisecond {
			t.Errorf("the full batch took %v, want 10ms", got)
		}
	})
}

func TestStuckBatchDelaysTheNextByMaxWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		stuck, next := f.start(ctx, "a", 0), f.start(t.Context(), "a", 1)
		f.check(t, []int{0}, []int{1})
		if stuck.err == nil || next.err != nil || next.took != 60*time.Millisecond {
			t.Errorf("got %+v and %+v, want an error and a result after 60ms", *stuck, *next)
		}
	})
}

func TestCancellation(t *testing.T) {
	for _, canceled := range [][]int{{0}, {1}, {0, 1}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture()
			ctx, cancel := context.WithCancel(t.Context())
			contexts := []context.Context{t.Context(), t.Context()}
			for _, i := range canceled {
				contexts[i] = ctx
			}
			f.start(t.Context(), "a", 1)
			calls := []*call{f.start(contexts[0], "a", 2), f.start(contexts[1], "a", 3)}
			cancel()
			synctest.Wait()
			if len(canceled) == 2 {
				late := f.start(t.Context(), "a", 4)
				if f.check(t, []int{1}, []int{4}); late.out != 8 || calls[0].err == nil || calls[1].err == nil {
					t.Errorf("got %+v, %+v and %+v, want two errors and 8", *calls[0], *calls[1], *late)
				}
				return
			}
			f.check(t, []int{1}, []int{2, 3})
			if stayed := 1 - canceled[0]; calls[stayed].err != nil || calls[stayed].out != 2*(2+stayed) {
				t.Errorf("caller %d left: the other got %+v", canceled[0], *calls[stayed])
			}
		})
	}
}

func TestFailureReachesEveryCaller(t *testing.T) {
	for input, want := range map[int]error{-1: errNegative, 13: ErrPanicked} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture()
			f.start(t.Context(), "a", 1)
			f.start(t.Context(), "a", input)
			other := f.start(t.Context(), "a", 2)
			if f.check(t, []int{1}, []int{input, 2}); !errors.Is(other.err, want) || !other.shared {
				t.Errorf("got %+v, want the shared error %q", *other, want)
			}
		})
	}
}
