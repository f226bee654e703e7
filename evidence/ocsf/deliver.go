package ocsf

import (
	"context"
	"time"

	"github.com/creto-systems/creto/internal/cursor"
)

const (
	// maxBatch and maxBatchBytes bound what a destination holds between two commits.
	maxBatch      = 10_000
	maxBatchBytes = 16 << 20
	// stopGrace is how long the last batch may take when delivery is stopped.
	stopGrace = 10 * time.Second
)

// Destination is a [File] or a [Syslog].
type Destination interface {
	// Next returns the index of the first entry to deliver.
	Next() uint64
	// Last returns the last event that is known to have been delivered, if any.
	Last() (cursor.Mark, bool)
	Close() error

	// add adds an event to the current batch and returns the batch's size in bytes.
	add(ctx context.Context, e *Event) (int, error)
	// commit delivers the batch and moves the cursor past it.
	commit(ctx context.Context) error
	// linger is how long a batch stays open for more events.
	linger() time.Duration
}

// Deliver sends events, which must be in log order, until ctx ends. It then commits the last batch.
func Deliver(ctx context.Context, d Destination, events <-chan *Event) error {
	// Writes outlive ctx by stopGrace, so that an orderly stop causes no duplicates.
	writes, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancel) })()

	var due <-chan time.Time // nil while the batch is empty
	for count := 0; ; {
		select {
		case <-ctx.Done():
			if count == 0 {
				return nil
			}
			return d.commit(writes)
		case <-due:
		case e := <-events:
			if count++; due == nil {
				due = time.After(d.linger())
			}
			size, err := d.add(writes, e)
			if err != nil {
				return err
			}
			if count < maxBatch && size < maxBatchBytes {
				continue
			}
		}
		if err := d.commit(writes); err != nil {
			return err
		}
		due, count = nil, 0
	}
}
