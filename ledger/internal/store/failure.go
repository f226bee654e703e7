package store

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// Failure is how a store's user learns that table files cannot be written. The store itself tries again without end, and whoever
// writes or flushes meanwhile waits for it: through a Failure, nobody does. The first failure is final.
type Failure struct {
	tell    func(error) // before anybody stops waiting; optional
	once    sync.Once
	done    chan struct{}
	err     error // set before done is closed
	pending atomic.Int64
	opened  atomic.Bool // the store has been opened
}

// NewFailure makes a Failure that tells of itself, from a goroutine of the store that holds the store's lock: tell must not call it.
func NewFailure(tell func(error)) *Failure {
	return &Failure{tell: tell, done: make(chan struct{})}
}

// Err is the failure, nil as long as there is none.
func (f *Failure) Err() error {
	select {
	case <-f.done:
		return f.err
	default:
		return nil
	}
}

// Do calls the store and returns its error, or the failure if that comes first; then the call may still be under way, and may succeed.
func (f *Failure) Do(call func() error) error {
	if err := f.Err(); err != nil {
		return err
	}
	type result struct {
		err      error
		panicked any
	}
	ended := make(chan result, 1)
	f.pending.Add(1)
	go func() {
		var r result
		defer func() {
			r.panicked = recover()
			f.pending.Add(-1)
			ended <- r
		}()
		r.err = call()
	}()
	select {
	case r := <-ended:
		if r.panicked != nil {
			panic(r.panicked)
		}
		return r.err
	case <-f.done:
		return f.err
	}
}

// flusher is implemented by *pebble.DB.
type flusher interface {
	AsyncFlush() (<-chan struct{}, error)
}

// Flush makes what was written before the call durable, or returns the failure.
func (f *Failure) Flush(db flusher) error {
	flushed, err := f.AsyncFlush(db)
	if err != nil {
		return err
	}
	return f.Wait(flushed)
}

// AsyncFlush begins a flush, and returns what is closed at its end.
func (f *Failure) AsyncFlush(db flusher) (flushed <-chan struct{}, err error) {
	began := make(chan (<-chan struct{}), 1)
	err = f.Do(func() error {
		c, err := db.AsyncFlush()
		began <- c
		return err
	})
	if err != nil {
		return nil, err
	}
	return <-began, nil
}

// Wait waits for a flush, or for the failure.
func (f *Failure) Wait(flushed <-chan struct{}) error {
	select {
	case <-flushed:
		return nil
	case <-f.done:
		return f.err
	}
}

// Close closes the store, unless a call that was given up still waits inside it: it would wait for that one. What the store holds
// then goes with the process.
func (f *Failure) Close(db io.Closer) error {
	if err := f.Err(); err != nil && f.pending.Load() > 0 {
		return fmt.Errorf("it is left open: %w", err)
	}
	return db.Close()
}

// ended looks at how a flush or a compaction has ended. Cancelled ones are healthy, and of damaged files DataCorruption tells;
// what the operating system refuses is a failure.
func (f *Failure) ended(job string, err error) {
	var errno syscall.Errno
	if err == nil || errors.Is(err, pebble.ErrCancelledCompaction) || !errors.As(err, &errno) && !errors.Is(err, io.ErrShortWrite) {
		return
	}
	f.once.Do(func() {
		f.err = fmt.Errorf("%s: %w", job, err)
		if f.tell != nil {
			f.tell(f.err)
		}
		close(f.done)
	})
}

// halt is for an error at which the store would panic on its own goroutine, and so replace the node's
// exit code. If the node knows of a failure and is stopping, halt never returns. f may be nil.
func (f *Failure) halt(job string, err error) {
	if f == nil || f.tell == nil || !f.opened.Load() {
		return
	}
	f.pending.Add(1) // before anybody learns of the failure and calls Close
	if f.ended(job, err); f.Err() != nil {
		select {}
	}
	f.pending.Add(-1)
}

// reportFailures makes the store tell f.
func reportFailures(l *pebble.EventListener, f *Failure) {
	l.FlushEnd = func(info pebble.FlushInfo) { f.ended("write table files", info.Err) }
	l.CompactionEnd = func(info pebble.CompactionInfo) { f.ended("compact table files", info.Err) }
	l.BlobFileRewriteEnd = func(info pebble.BlobFileRewriteInfo) { f.ended("rewrite blob file", info.Err) }
}

// quietFor is how long background errors are only counted after one was logged: the store repeats a job that fails at once.
const quietFor = 10 * time.Second

// background logs errors of the store's own jobs.
type background struct {
	l       *slog.Logger
	mu      sync.Mutex
	logged  time.Time // guarded by mu
	omitted int       // guarded by mu; since then
}

func (b *background) log(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if !b.logged.IsZero() && now.Sub(b.logged) < quietFor {
		b.omitted++
		return
	}
	b.l.Error("state store: a job of its own failed", "err", err, "omitted", b.omitted)
	b.logged, b.omitted = now, 0
}
