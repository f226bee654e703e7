package accounting

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	submitters    = 2 // batches in flight
	maxBatch      = 128
	maxBatchBytes = 96 << 10
	overlapAfter  = 20 * time.Millisecond
	resendPause   = 100 * time.Millisecond
)

// The states of a submission.
const (
	queued = iota
	sent
	withdrawn
)

// submission is an event on its way to the ledger.
type submission struct {
	payload []byte
	state   atomic.Int32
	alone   bool // send it in its own envelope
	// done receives the ledger's final answer. It must not block.
	done func(*creto.Result)
}

// withdraw reports whether the event was never sent, and now never will be.
func (s *submission) withdraw() bool { return s.state.CompareAndSwap(queued, withdrawn) }

// batcher signs events in batches and sends each until the ledger has decided it.
type batcher struct {
	config Config
	// failed is told why a batch must be sent again.
	failed func(error)

	wake chan struct{}
	turn chan struct{} // capacity 1
	mu   sync.Mutex
	// queue is ordered by arrival.
	queue []*submission
	// sending counts the batches in flight. They have waited for a decision since progress.
	sending  int
	progress time.Time
	lastErr  error // of the last attempt to send
}

func newBatcher(c Config) *batcher {
	return &batcher{
		config: c, wake: make(chan struct{}, 1), turn: make(chan struct{}, 1),
		failed: func(err error) { c.Warn(errors.Join(err, c.Spool.sync())) },
	}
}

// track counts a batch that starts (1) or ends (-1), or records that the ledger decided part of one (0).
func (b *batcher) track(batches int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if batches <= 0 || b.sending == 0 {
		b.progress = time.Now()
	}
	b.sending += batches
}

// stalled reports whether events are in flight and the ledger has decided none for d. A batch is
// sent until it is decided, so the result becomes false again without new events.
func (b *batcher) stalled(d time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sending > 0 && time.Since(b.progress) >= d
}

// submit queues an event. It is sent after at most delay, or with an earlier batch.
func (b *batcher) submit(s *submission, delay time.Duration) {
	b.mu.Lock()
	// While the ledger is down, abandoned reservations would otherwise pile up.
	if len(b.queue) == cap(b.queue) {
		b.queue = slices.DeleteFunc(b.queue, func(s *submission) bool { return s.state.Load() == withdrawn })
	}
	b.queue = append(b.queue, s)
	b.mu.Unlock()
	if delay == 0 {
		b.flush()
	} else {
		time.AfterFunc(delay, func() {
			if s.state.Load() == queued {
				b.flush()
			}
		})
	}
}

func (b *batcher) flush() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// take removes the next batch from the queue.
func (b *batcher) take() (batch []*submission) {
	b.mu.Lock()
	defer b.mu.Unlock()
	size, n := 0, 0
	for _, s := range b.queue {
		if len(batch) > 0 && (len(batch) == maxBatch || size+len(s.payload) > maxBatchBytes || s.alone || batch[0].alone) {
			b.flush()
			break
		}
		if n++; s.state.CompareAndSwap(queued, sent) || s.state.Load() == sent {
			batch, size = append(batch, s), size+len(s.payload)
		}
	}
	b.queue = slices.Delete(b.queue, 0, n)
	return batch
}

// run sends batches until ctx ends.
func (b *batcher) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.wake:
		}
		endTurn := b.awaitTurn()
		if batch := b.take(); len(batch) > 0 && !b.deliver(ctx, batch, b.send) {
			return
		}
		endTurn()
	}
}

// awaitTurn lets events gather while another batch is in flight. The leader would hold them until
// then anyway, so overlapping pays only if the cluster is far away.
func (b *batcher) awaitTurn() (end func()) {
	select {
	case b.turn <- struct{}{}:
		return func() { <-b.turn }
	case <-time.After(overlapAfter):
		return func() {}
	}
}

// deliver sends a batch until the ledger has decided all of it. It reports false if ctx ended first.
func (b *batcher) deliver(ctx context.Context, batch []*submission, send func(context.Context, []*submission) ([]*submission, error)) bool {
	b.track(1)
	defer b.track(-1)
	for {
		undecided, err := send(ctx, batch)
		b.mu.Lock()
		b.lastErr = err
		b.mu.Unlock()
		if len(undecided) == 0 {
			return true
		}
		if len(undecided) < len(batch) {
			b.track(0)
		}
		batch = undecided
		b.failed(err)
		select {
		case <-ctx.Done():
			return false
		case <-time.After(resendPause):
		}
	}
}

// send submits a batch once, and returns the events that the ledger has not decided.
func (b *batcher) send(ctx context.Context, batch []*submission) (undecided []*submission, err error) {
	payloads := make([][]byte, len(batch))
	for i, s := range batch {
		payloads[i] = s.payload
	}
	envelope, err := nhi.SignBatch(b.config.Key, b.config.LedgerID, b.config.Tenant, payloads)
	if err != nil {
		return batch, err
	}
	message := (&creto.Signed{Envelope: envelope}).Message()
	ctx = metadata.AppendToOutgoingContext(ctx, "creto-no-receipt", "1") // a call's evidence uses proofs
	results, err := b.config.Conn.Submit(ctx, &cretov1.SubmitRequest{Tenant: b.config.Tenant[:], Envelopes: []*cretov1.Envelope{message}})
	if err != nil {
		return batch, err
	}
	for i, r := range results {
		switch s := batch[i]; {
		case r.State == creto.StateStale:
			undecided, err = append(undecided, s), r.Err()
		case r.State == creto.StateInvalid && len(batch) > 1: // one invalid event fails its whole envelope
			s.alone = true
			b.submit(s, 0)
		default:
			s.done(r)
		}
	}
	return undecided, err
}
