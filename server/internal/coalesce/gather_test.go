package coalesce

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyABusyBatchDelaysTheNext(t *testing.T) {
	for second, want := range map[int][]int{busyBatch - 1: {1, busyBatch - 1, 1, 1}, busyBatch: {1, busyBatch, 2}} {
		synctest.Test(t, func(t *testing.T) {
			var sizes []int
			g := &Group[int, int, int]{MaxSize: 100, MaxWait: time.Hour, Gather: 3 * time.Second}
			g.Run = func(_ context.Context, _ int, inputs []int) ([]int, error) {
				sizes = append(sizes, len(inputs))
				time.Sleep(10 * time.Second)
				return inputs, nil
			}
			// The second batch runs from 10 s to 20 s.
			var callers sync.WaitGroup
			for _, at := range append(slices.Repeat([]time.Duration{5}, second), 0, 15, 21) {
				callers.Go(func() {
					time.Sleep(at * time.Second)
					if _, _, err := g.Do(t.Context(), 0, 0, 1); err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()
			if !slices.Equal(sizes, want) {
				t.Errorf("got batches of %v, want %v", sizes, want)
			}
		})
	}
}
