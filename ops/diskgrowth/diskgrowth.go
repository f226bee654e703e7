// Package diskgrowth forecasts when a node's disk will be full, from daily samples of its free space.
package diskgrowth

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/durable"
)

const (
	day          = 24 * time.Hour
	pollInterval = 10 * time.Minute
	maxFileBytes = 4 << 10
	// Three days are the fewest whose median ignores a single jump. A week includes a weekend.
	minDays, maxDays = 3, 7
)

type sample struct {
	At   time.Time `json:"at"`
	Free uint64    `json:"free"`
}

// Tracker keeps the samples in a file, so that a restart does not end a warning.
type Tracker struct {
	file string

	mu      sync.Mutex
	samples []sample // oldest first; guarded by mu
}

// Open starts without samples if the file is missing or damaged.
func Open(file string) *Tracker {
	t := &Tracker{file: file}
	if data, err := boundedfile.Read(file, maxFileBytes); err != nil || json.Unmarshal(data, &t.samples) != nil {
		t.samples = nil
	}
	return t
}

// Run samples the free space until ctx ends. free returns 0 if it is unknown.
func (t *Tracker) Run(ctx context.Context, free func() uint64, log *slog.Logger) error {
	for ctxtime.Sleep(ctx, pollInterval) == nil {
		samples := t.add(sample{time.Now().UTC(), free()})
		if samples == nil {
			continue
		}
		data, err := json.Marshal(samples)
		if err == nil {
			err = durable.Replace(t.file, data, 0o600)
		}
		if err != nil {
			log.WarnContext(ctx, "cannot save the disk's growth", "err", err)
		}
	}
	return ctx.Err()
}

// add returns all samples if s was due, and otherwise nil.
func (t *Tracker) add(s sample) []sample {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.samples = slices.DeleteFunc(t.samples, func(old sample) bool { return old.At.After(s.At) }) // the clock was set back
	if n := len(t.samples); s.Free == 0 || n > 0 && s.At.Sub(t.samples[n-1].At) < day {
		return nil
	}
	t.samples = append(t.samples[max(0, len(t.samples)-maxDays):], s)
	return slices.Clone(t.samples)
}

// Forecast returns the median growth per day, and the days until free reaches the reserve at that
// rate. Both are 0 if the disk is not filling, or if there are too few samples.
func (t *Tracker) Forecast(free, reserve uint64) (perDay, daysLeft uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.samples) <= minDays {
		return 0, 0
	}
	var rates []float64
	for i, s := range t.samples[1:] {
		before := t.samples[i]
		rates = append(rates, (float64(before.Free)-float64(s.Free))*float64(day)/float64(max(day, s.At.Sub(before.At))))
	}
	slices.Sort(rates)
	if perDay = uint64(max(0, rates[len(rates)/2])); perDay == 0 {
		return 0, 0
	}
	// A backup in progress must not start a warning, but a larger disk must end one at once.
	free = max(free, t.samples[len(t.samples)-1].Free, reserve)
	return perDay, (free - reserve) / perDay
}
