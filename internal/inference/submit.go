package inference

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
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
	retryPause    = 100 * time.Millisecond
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

// ledgerClient signs events in batches and sends each until the ledger has decided it.
type ledgerClient struct {
	client   *creto.Client
	key      *nhi.PrivateKey
	ledgerID nhi.Digest
	tenant   nhi.ID
	instance [8]byte
	// failed is told why a batch must be sent again.
	failed func(error)

	traffic traffic

	wake chan struct{}
	turn chan struct{} // capacity 1
	mu   sync.Mutex
	// queue is ordered by arrival.
	queue []*submission
	// sending counts the batches in flight. They have waited for a decision since progress.
	sending  int
	progress time.Time
}

// track counts a batch that starts (1) or ends (-1), or records that the ledger decided part of one (0).
func (l *ledgerClient) track(batches int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if batches <= 0 || l.sending == 0 {
		l.progress = time.Now()
	}
	l.sending += batches
}

// stalled reports whether events are in flight and the ledger has decided none for d. A batch is
// sent until it is decided, so the result becomes false again without new events.
func (l *ledgerClient) stalled(d time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sending > 0 && time.Since(l.progress) >= d
}

// event returns a new event that the gateway signs for a caller. It has no sequence number: a
// reservation can be withdrawn or die with the process, and an auditor would see a missing record.
func (l *ledgerClient) event(by attribution, kind string, body []byte) *nhi.Event {
	ev := &nhi.Event{
		V: 1, LedgerID: l.ledgerID, Tenant: l.tenant, Kind: kind, Agent: by.agent, Link: by.link, Account: by.account, Body: body,
		Seq: nhi.Seq{Instance: l.instance}, ClientTime: time.Now().UnixNano(),
	}
	// IDs that ascend are cheaper for the ledger to store.
	binary.BigEndian.PutUint64(ev.ID[:], uint64(time.Now().UnixMilli())<<16)
	rand.Read(ev.ID[6:]) // never fails
	rand.Read(ev.Nonce[:])
	ev.Gateway = &nhi.Gateway{Token: by.token, Intent: sha256.Sum256(slices.Concat(ev.Nonce[:], body))}
	return ev
}

// submit queues an event. It is sent after at most delay, or with an earlier batch.
func (l *ledgerClient) submit(s *submission, delay time.Duration) {
	l.mu.Lock()
	// While the ledger is down, abandoned reservations would otherwise pile up.
	if len(l.queue) == cap(l.queue) {
		l.queue = slices.DeleteFunc(l.queue, func(s *submission) bool { return s.state.Load() == withdrawn })
	}
	l.queue = append(l.queue, s)
	l.mu.Unlock()
	if delay == 0 {
		l.signal()
	} else {
		time.AfterFunc(delay, func() {
			if s.state.Load() == queued {
				l.signal()
			}
		})
	}
}

func (l *ledgerClient) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// take removes the next batch from the queue.
func (l *ledgerClient) take() (batch []*submission) {
	l.mu.Lock()
	defer l.mu.Unlock()
	size, n := 0, 0
	for _, s := range l.queue {
		if len(batch) > 0 && (len(batch) == maxBatch || size+len(s.payload) > maxBatchBytes || s.alone || batch[0].alone) {
			l.signal()
			break
		}
		if n++; s.state.CompareAndSwap(queued, sent) || s.state.Load() == sent {
			batch, size = append(batch, s), size+len(s.payload)
		}
	}
	l.queue = slices.Delete(l.queue, 0, n)
	return batch
}

// run sends batches until ctx ends.
func (l *ledgerClient) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		}
		endTurn := l.awaitTurn()
		if batch := l.take(); len(batch) > 0 && !l.deliver(ctx, batch, l.send) {
			return
		}
		endTurn()
	}
}

// awaitTurn lets events gather while another batch is in flight. The leader would hold them until
// then anyway, so overlapping pays only if the cluster is far away.
func (l *ledgerClient) awaitTurn() (end func()) {
	select {
	case l.turn <- struct{}{}:
		return func() { <-l.turn }
	case <-time.After(overlapAfter):
		return func() {}
	}
}

// deliver sends a batch until the ledger has decided all of it. It reports false if ctx ended first.
func (l *ledgerClient) deliver(ctx context.Context, batch []*submission, send func(context.Context, []*submission) ([]*submission, error)) bool {
	l.track(1)
	defer l.track(-1)
	for {
		undecided, err := send(ctx, batch)
		if len(undecided) == 0 {
			return true
		}
		if len(undecided) < len(batch) {
			l.track(0)
		}
		batch = undecided
		if l.failed(err); !sleep(ctx, retryPause) {
			return false
		}
	}
}

// send submits a batch once, and returns the events that the ledger has not decided.
func (l *ledgerClient) send(ctx context.Context, batch []*submission) (undecided []*submission, err error) {
	payloads := make([][]byte, len(batch))
	for i, s := range batch {
		payloads[i] = s.payload
	}
	envelope, err := nhi.SignBatch(l.key, l.ledgerID, l.tenant, payloads)
	if err != nil {
		return batch, err
	}
	message := (&creto.Signed{Envelope: envelope}).Message()
	ctx = metadata.AppendToOutgoingContext(ctx, "creto-no-receipt", "1") // a call's evidence uses proofs
	results, err := l.client.Submit(ctx, &cretov1.SubmitRequest{Tenant: l.tenant[:], Envelopes: []*cretov1.Envelope{message}})
	if err != nil {
		return batch, err
	}
	for i, r := range results {
		switch s := batch[i]; {
		case r.State == creto.StateStale:
			undecided, err = append(undecided, s), r.Err()
		case r.State == creto.StateInvalid && len(batch) > 1: // one invalid event fails its whole envelope
			s.alone = true
			l.submit(s, 0)
		default:
			s.done(r)
		}
	}
	return undecided, err
}

// retry calls fn again while the cluster is unavailable, until ctx ends.
func retry(ctx context.Context, fn func() error) error {
	for {
		if err := fn(); !creto.Unavailable(err) || !sleep(ctx, retryPause) {
			return err
		}
	}
}

// sleep reports false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
