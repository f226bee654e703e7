package outbox

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
)

const (
	// pollInterval is how often the worker checks leadership and the clock. Commits wake it at once.
	pollInterval = 250 * time.Millisecond
	// SendTimeout bounds one attempt, unless WorkerConfig.Timeout is set.
	SendTimeout = 10 * time.Second
	// timeoutPause is how long a channel gets no attempts after one timed out.
	timeoutPause = 30 * time.Second
	// takeGrace is how long a batch starts attempts, and how long the next leader waits for its results.
	takeGrace    = 3 * time.Second
	maxBatchSize = 1000 // recipients in the results of one batch, which must fit into an event
	// heldCost is the rest after a scan for each message that it passed over. It bounds the CPU
	// time that a large paused backlog takes.
	heldCost = 20 * time.Microsecond
)

// Delivery is one attempt to send a message.
type Delivery struct {
	Tenant   nhi.ID
	Channel  Channel
	Message  Message
	Receipts []string // of the subject on this channel, oldest first
}

// Report is what an attempt achieved, even if it failed.
type Report struct {
	Receipt string
	Reached []nhi.ID
	Skipped bool // the channel had nothing to send
}

// SendError classifies a failed attempt. Any other error is retried. An error's text enters the
// tenant's log, so it must not hold secrets or personal data.
type SendError struct {
	Err        error
	Permanent  bool          // this channel will never deliver the message
	RetryAfter time.Duration // the provider asked for a pause; implies RateLimited
	// RateLimited means that the provider works but wants fewer calls. The message is delayed and
	// has not failed. RetryAfter can be 0.
	RateLimited bool
	// Scope names the provider's method if the rate limit covers only that one. A limit on
	// messages with receipts then does not pause those without, and the reverse.
	Scope string
	// Disable means that the endpoint is gone. The channel sends only tests until one succeeds or
	// the channel is added again.
	Disable bool
}

func (e *SendError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *SendError) Unwrap() error { return e.Err }

// WorkerConfig names the worker's dependencies.
type WorkerConfig struct {
	Log     *ledger.Log
	Leading func() bool
	Now     func() time.Time
	// Commit signs an event as the node and returns its index once it is accepted and applied.
	Commit func(ctx context.Context, tenant nhi.ID, body Body) (index uint64, err error)
	Send   func(context.Context, *Delivery) (Report, error)
	// Timeout bounds one attempt on a channel. If it is nil, SendTimeout does.
	Timeout func(Channel) time.Duration
	Logger  *slog.Logger
}

// Worker delivers the messages of all tenants while its node leads. Each channel with a backlog has
// its own goroutine, so a slow provider delays no other.
type Worker struct {
	cfg     WorkerConfig
	changes *changes
	urgent  func(*Message) bool

	delivered, failed atomic.Uint64

	mu     sync.Mutex
	queues map[queueID]*queue // guarded by mu
}

type queueID struct {
	tenant  nhi.ID
	channel string
}

type queue struct {
	queueID
	wake    chan struct{}
	backlog atomic.Uint64

	// Only the queue's goroutine uses the remaining fields.

	pace
	takes map[uint64]int64 // index → time of this worker's takes within takeGrace
	// unrecorded are results whose commit failed. They are committed before anything else is sent.
	unrecorded *SentBody
}

// Stats are a worker's counters.
type Stats struct {
	Backlog           uint64 // 0 unless the node leads
	Delivered, Failed uint64 // attempts by this process
}

// NewWorker returns the worker of an outbox.
func (o *Outbox) NewWorker(cfg WorkerConfig) *Worker {
	return &Worker{cfg: cfg, changes: o.changes, urgent: o.cfg.Urgent, queues: make(map[queueID]*queue)}
}

// Stats returns the current counters.
func (w *Worker) Stats() Stats {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := Stats{Delivered: w.delivered.Load(), Failed: w.failed.Load()}
	for _, q := range w.queues {
		s.Backlog += q.backlog.Load()
	}
	return s
}

// Run delivers messages until ctx ends.
func (w *Worker) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for scanned := false; ; {
		if w.cfg.Leading() {
			scanned = scanned || w.revisitAll() == nil
			for tenant := range w.changes.drain() {
				if err := w.wakeQueues(ctx, tenant, &running); err != nil {
					w.cfg.Logger.Warn("cannot read the outbox", "tenant", tenant, "err", err)
					w.changes.revisit(tenant)
				}
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-poll.C:
		case <-w.changes.wake:
		}
	}
}

// revisitAll finds the messages that were queued before this process started.
func (w *Worker) revisitAll() error {
	snap, err := w.cfg.Log.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	tenants, err := snap.Tenants(0, math.MaxInt)
	for _, t := range tenants {
		w.changes.revisit(t.ID)
	}
	return err
}

// read calls fn with a tenant's state and the time, unless the tenant was erased.
func (w *Worker) read(tenant nhi.ID, fn func(v ledger.View, now int64)) error {
	snap, err := w.cfg.Log.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	t, err := snap.Tenant(tenant)
	if err != nil {
		return err
	}
	if closed, err := snap.Closed(t.Slot); closed || err != nil {
		return err
	}
	v, err := snap.View(t)
	if err != nil {
		return err
	}
	return ledger.Guard(func() error {
		fn(v, max(snap.Time(), w.cfg.Now().UnixNano()))
		return nil
	})
}

func (w *Worker) wakeQueues(ctx context.Context, tenant nhi.ID, running *sync.WaitGroup) error {
	return w.read(tenant, func(v ledger.View, _ int64) {
		v.Scan(TableStatus, nil, nil, false, func(key, value []byte) bool {
			backlog := rows.Decode[Status](TableStatus, nil, value).Backlog
			if backlog == 0 {
				return true
			}
			w.mu.Lock()
			defer w.mu.Unlock()
			id := queueID{tenant, string(key)}
			q := w.queues[id]
			if q == nil {
				q = &queue{queueID: id, wake: make(chan struct{}, 1), takes: make(map[uint64]int64)}
				w.queues[id] = q
				running.Go(func() { w.runQueue(ctx, q) })
			}
			q.backlog.Store(backlog)
			signal(q.wake)
			return true
		})
	})
}

// runQueue serves a channel until it is empty or the node stops leading.
func (w *Worker) runQueue(ctx context.Context, q *queue) {
	for ctx.Err() == nil {
		select {
		case <-q.wake:
		default:
		}
		leading := w.cfg.Leading()
		var due []Ref
		var held int
		err := w.recordResults(ctx, q)
		if err == nil && leading {
			if due, held, err = w.dueMessages(q); len(due) > 0 {
				err = w.sendBatch(ctx, q, due)
			}
			sleep(ctx, time.Duration(held)*heldCost, nil)
		}
		switch {
		case err != nil:
			if ctx.Err() == nil {
				w.cfg.Logger.Warn("cannot record notifications", "tenant", q.tenant, "channel", q.channel, "err", err)
			}
			sleep(ctx, takeGrace, nil)
		case len(due) > 0:
		case !w.retire(q, leading):
			sleep(ctx, pollInterval, q.wake)
		default:
			return
		}
	}
}

// retire removes a queue that has nothing to do on this node.
func (w *Worker) retire(q *queue, leading bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !leading {
		w.changes.revisit(q.tenant)
	} else if len(q.wake) > 0 || q.backlog.Load() > 0 || q.paused(w.cfg.Now().UnixNano()) {
		return false
	}
	delete(w.queues, q.queueID)
	return true
}

func sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-wake:
	}
}
