package daemon

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRetentionDropsTheOldestOutputFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r retention
		var held [3]time.Duration
		for i := range held {
			go func() {
				start := time.Now()
				r.hold(t.Context(), maxRetained/3)
				held[i] = time.Since(start)
			}()
			time.Sleep(time.Second)
		}
		time.Sleep(outputRetention)
		synctest.Wait()
		if want := [3]time.Duration{2 * time.Second, outputRetention, outputRetention}; held != want || len(r.held) > 0 {
			t.Errorf("got %v with %d left, want %v", held, len(r.held), want)
		}
	})
}
