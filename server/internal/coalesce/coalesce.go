// Package coalesce combines concurrent calls into batches, as group commit does.
package coalesce

import (
	"context"
	"errors"
	"sync"
	"time"
)

// ErrPanicked is returned to the other callers of a batch whose Run panicked.
var ErrPanicked = errors.New("the batch panicked")

// busyBatch is the number of inputs from which Group.Gather applies.
const busyBatch = 8

// Group batches calls that have the same key. A call runs at once if no batch of its key is
// running. Otherwise it joins the next batch, which starts when the previous one ends, when it is
// full, or after MaxWait. A Group is safe for concurrent use and starts no lasting goroutines.
type Group[K comparable, In, Out any] struct {
	// Run returns one output per input, or an error for all of them. Its context has the values of
	// the first caller's context, and is canceled when every caller's context is done.
	Run func(ctx context.Context, key K, inputs []In) ([]Out, error)
	// MaxSize limits the total size of a batch. A larger input runs alone.
	MaxSize int
	// MaxWait limits how long a slow batch can delay the next one.
	MaxWait time.Duration
	// Gather delays the batch after a busy one, whose callers are likely to come back at once.
	Gather time.Duration

	mu     sync.Mutex
	newest map[K]*batch[In, Out] // guarded by mu; removed when that batch ends
}

type batch[In, Out any] struct {
	inputs  []In // guarded by Group.mu until closed
	size    int  // guarded by Group.mu
	callers int  // guarded by Group.mu; those whose context is not done
	closed  bool // guarded by Group.mu; no more inputs can join

	cancel context.CancelFunc
	full   chan struct{}
	done   chan struct{}

	outputs []Out // valid after done
	err     error // valid after done
}

// Do adds an input to a batch and returns its output. shared reports whether the batch had other
// inputs. If ctx ends first, the input may still run. The first caller of a batch runs it, and so
// returns only when the batch ends.
func (g *Group[K, In, Out]) Do(ctx context.Context, key K, input In, size int) (output Out, shared bool, err error) {
	g.mu.Lock()
	b := g.newest[key]
	position := 0
	if b != nil && !b.closed && b.size+size <= g.MaxSize {
		position = len(b.inputs)
		b.inputs, b.size, b.callers = append(b.inputs, input), b.size+size, b.callers+1
		g.mu.Unlock()
		select {
		case <-b.done:
		case <-ctx.Done():
			g.leave(b)
			return output, false, ctx.Err()
		}
	} else {
		previous := b
		if previous != nil && !previous.closed {
			previous.closed = true
			close(previous.full)
		}
		runCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		defer cancel()
		b = &batch[In, Out]{
			inputs: []In{input}, size: size, callers: 1, closed: previous == nil,
			cancel: cancel, full: make(chan struct{}), done: make(chan struct{}), err: ErrPanicked,
		}
		if g.newest == nil {
			g.newest = make(map[K]*batch[In, Out])
		}
		g.newest[key] = b
		g.mu.Unlock()
		defer context.AfterFunc(ctx, func() { g.leave(b) })()
		g.run(runCtx, key, b, previous)
	}
	if b.err == nil {
		output = b.outputs[position]
	}
	return output, len(b.inputs) > 1, b.err
}

// run waits for the batch's turn and runs it. previous is nil if there is nothing to wait for.
func (g *Group[K, In, Out]) run(ctx context.Context, key K, b, previous *batch[In, Out]) {
	defer func() {
		g.mu.Lock()
		if g.newest[key] == b {
			delete(g.newest, key)
		}
		g.mu.Unlock()
		close(b.done)
	}()
	if previous != nil {
		timer := time.NewTimer(g.MaxWait)
		select {
		case <-previous.done:
			if len(previous.inputs) >= busyBatch {
				select {
				case <-time.After(g.Gather):
				case <-b.full:
				}
			}
		case <-b.full:
		case <-timer.C:
		case <-ctx.Done():
		}
		timer.Stop()
		g.mu.Lock()
		b.closed = true
		g.mu.Unlock()
	}
	if err := ctx.Err(); err != nil {
		b.err = err
		return
	}
	b.outputs, b.err = g.Run(ctx, key, b.inputs)
}

// leave cancels a batch when its last caller has given up.
func (g *Group[K, In, Out]) leave(b *batch[In, Out]) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if b.callers--; b.callers == 0 {
		b.closed = true
		b.cancel()
	}
}
