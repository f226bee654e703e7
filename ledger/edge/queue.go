package edge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// queue is what waits for one tenant. Guarded by Edge.mu.
type queue struct {
	items  []*item
	events int
	bytes  int
}

// place orders the envelopes of one call. They are checked at the same time, but queued one after another.
type place struct {
	wait  func() // returns when every earlier envelope is queued or has failed
	leave func() // can be called more than once
}

func places(n int) []place {
	all, wait := make([]place, n), func() {}
	for i := range all {
		all[i] = place{wait: wait, leave: func() {}}
		if i < n-1 {
			left, earlier := make(chan struct{}), wait
			all[i].leave = sync.OnceFunc(func() {
				earlier()
				close(left)
			})
			wait = func() { <-left }
		}
	}
	return all
}

// enqueue waits for the item's command to be applied.
func (e *Edge) enqueue(ctx context.Context, it *item, p place) ([]Result, error) {
	p.wait()
	if e.bytes.Add(int64(it.size)) > maxNodeBytes {
		e.bytes.Add(-int64(it.size))
		return nil, fmt.Errorf("submit: %w", ErrPushback)
	}
	if err := e.push(it); err != nil {
		e.bytes.Add(-int64(it.size))
		return nil, err
	}
	p.leave()
	if it.resume != nil {
		it.resume()
	}
	select {
	case a := <-it.answer:
		return a.results, a.err
	case <-ctx.Done():
		return nil, fmt.Errorf("submit: %w", Unavailable("the request ended before its commit was confirmed", context.Cause(ctx)))
	}
}

func (e *Edge) push(it *item) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return fmt.Errorf("submit: %w", errStopping)
	}
	q := e.queues[it.tenant]
	if q == nil {
		q = &queue{}
		e.queues[it.tenant] = q
		e.ring = append(e.ring, it.tenant)
	}
	if q.events+len(it.events) > maxQueueEvents || q.bytes+it.size > maxQueueBytes {
		if len(q.items) > 0 {
			return fmt.Errorf("submit: %w", ErrPushback)
		}
	}
	it.queued = time.Now()
	at := len(q.items)
	if it.resume != nil {
		if first := slices.IndexFunc(q.items, func(other *item) bool { return other.resume == nil }); first >= 0 {
			at = first
		}
	}
	q.items = slices.Insert(q.items, at, it)
	q.events += len(it.events)
	q.bytes += it.size
	e.poke()
	return nil
}

// full says whether the tenant's queue, or the node, has no room for so many events now.
func (e *Edge) full(tenant nhi.ID, events int) bool {
	if e.bytes.Load() > maxNodeBytes {
		return true
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	q := e.queues[tenant]
	return q != nil && len(q.items) > 0 && (q.events+events > maxQueueEvents || q.bytes >= maxQueueBytes)
}

// take returns the items of the next command, which is then under way until landed is called: as many as fit of the first tenant
// in the ring whose turn it can be. nil when there is none. A tenant with more goes to the end of the ring. What arrives while a tenant's
// command is under way gathers for the next one, unless it is enough to be worth one by itself: a command costs every node the same
// whatever it holds.
func (e *Edge) take() []*item {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.flown == maxCommandsFlying {
		return nil
	}
	for i, tenant := range e.ring {
		q := e.queues[tenant]
		if e.paused[tenant] != nil {
			continue
		}
		if e.flying[tenant] > 0 && q.events < maxCommandEvents && q.bytes < worthCommandBytes {
			continue
		}
		e.ring = slices.Delete(e.ring, i, i+1)
		e.flying[tenant]++
		e.flown++
		return e.cut(tenant, q)
	}
	return nil
}

// cut takes what fits into one command off a tenant's queue.
func (e *Edge) cut(tenant nhi.ID, q *queue) []*item {
	n, events, bytes := 0, 0, 0
	isolator, _ := e.cfg.Proposer.(Isolator)
	for n < len(q.items) {
		it := q.items[n]
		alone := isolator != nil && isolator.Isolate(it.events)
		if n > 0 && (alone || events+len(it.events) > maxCommandEvents || bytes+it.size > maxCommandBytes) {
			break
		}
		n, events, bytes = n+1, events+len(it.events), bytes+it.size
		if alone {
			break
		}
	}
	taken := q.items[:n:n]
	if n == len(q.items) {
		delete(e.queues, tenant)
		return taken
	}
	q.items = append([]*item(nil), q.items[n:]...)
	q.events -= events
	q.bytes -= bytes
	e.ring = append(e.ring, tenant)
	return taken
}

// landed ends a command of a tenant.
func (e *Edge) landed(tenant nhi.ID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.flown--
	if e.flying[tenant]--; e.flying[tenant] == 0 {
		delete(e.flying, tenant)
		if p := e.paused[tenant]; p != nil {
			close(p.idle)
		}
	}
	e.poke()
}

// poke has Run look for a command to propose.
func (e *Edge) poke() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// Run proposes what waits until ctx ends, then answers whatever is left with ErrUnavailable. Items of one tenant are
// proposed in the order of their arrival, except that those decided again go first.
func (e *Edge) Run(ctx context.Context) error {
	defer e.drain()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-e.wake:
		}
		for items := e.take(); items != nil; items = e.take() {
			if e.cfg.Waited != nil {
				e.cfg.Waited(time.Since(items[0].queued))
			}
			e.propose(ctx, items)
		}
	}
}

// drain answers everything that still waits; nothing is accepted afterwards.
func (e *Edge) drain() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.closed = true
	for _, q := range e.queues {
		for _, it := range q.items {
			e.bytes.Add(-int64(it.size))
			it.answer <- answer{err: fmt.Errorf("submit: %w", errStopping)}
		}
	}
	clear(e.queues)
	e.ring = nil
}

// propose starts one command. Its goroutine ends when the proposal is resolved or ctx ends.
func (e *Edge) propose(ctx context.Context, items []*item) {
	data, err := e.command(items)
	if err != nil {
		e.finish(items, nil, err)
		return
	}
	wait := e.cfg.Proposer.Propose(data)
	go func() {
		result, err := wait(ctx)
		switch {
		case err == nil:
			results, ok := result.([]ledger.EventResult)
			if !ok {
				err = fmt.Errorf("submit: command gave %T", result)
			}
			e.finish(items, results, err)
		case errors.Is(err, ErrPushback):
			e.finish(items, nil, fmt.Errorf("submit: %w", ErrPushback))
		default:
			e.finish(items, nil, fmt.Errorf("submit: %w", unconfirmed(err)))
		}
	}()
}

// command encodes the items as one command.
func (e *Edge) command(items []*item) ([]byte, error) {
	c := ledger.Command{Type: ledger.CommandEvents, Time: e.cfg.Now(), Tenant: items[0].tenant}
	events, asked := 0, false
	for _, it := range items {
		c.Envelopes = append(c.Envelopes, it.encoded)
		for k, s := range it.sealed {
			if len(s) > 0 {
				c.Addenda = append(c.Addenda, ledger.SealedAddenda{Event: events + k, Sealed: s})
			}
		}
		asked = asked || it.verdicts != nil
		events += len(it.events)
	}
	if asked {
		c.Verdicts = make([]ledger.Verdict, 0, events)
		for _, it := range items {
			if it.verdicts != nil {
				c.Verdicts = append(c.Verdicts, it.verdicts...)
			} else {
				c.Verdicts = append(c.Verdicts, make([]ledger.Verdict, len(it.events))...)
			}
		}
	}
	return c.Encode()
}

// finish answers the items of one command and frees their places.
func (e *Edge) finish(items []*item, results []ledger.EventResult, err error) {
	defer e.landed(items[0].tenant)
	receipts := make([][]byte, len(results))
	var signature []byte
	if err == nil {
		want, sign := 0, false
		for _, it := range items {
			want += len(it.events)
			sign = sign || !it.noReceipt
		}
		if len(results) != want {
			err = fmt.Errorf("submit: %d results for %d events", len(results), want)
		} else if sign {
			receipts, signature, err = e.receipts(items[0].tenant, results)
		}
	}
	if err != nil && !errors.Is(err, ErrPushback) && !errors.Is(err, ErrUnavailable) {
		e.cfg.Logger.Error("command was not answered", "err", err)
		err = fmt.Errorf("submit: %w", Unavailable("the leader failed to answer; see its log", err))
	}
	at := 0
	for _, it := range items {
		a := answer{err: err}
		if err == nil {
			a.results = make([]Result, len(it.events))
			for i := range a.results {
				a.results[i] = Result{EventResult: results[at+i], Receipt: receipts[at+i]}
				if receipts[at+i] != nil {
					a.results[i].ReceiptSignature = signature
				}
			}
			at += len(it.events)
		}
		e.bytes.Add(-int64(it.size))
		it.answer <- a
	}
}

// receipts makes one receipt per event that has a leaf, and the one signature over all of them, which they leave out.
func (e *Edge) receipts(tenant nhi.ID, results []ledger.EventResult) (receipts [][]byte, signature []byte, err error) {
	out := make([][]byte, len(results))
	bodies, at := make([]verify.Receipt, 0, len(results)), make([]int, 0, len(results))
	for i, r := range results {
		if r.State != ledger.Sequenced && r.State != ledger.Duplicate {
			continue
		}
		body := verify.Receipt{
			V: 1, LedgerID: e.cfg.LedgerID(), Tenant: tenant, Slot: r.Slot, Index: r.Index, LeafHash: r.LeafHash,
			Time: r.Time, Outcome: r.Outcome,
		}
		// Times are certified from level 2 on: below it receipts stay as v0.1.0's clients read them.
		if r.Quality.Code != verify.QualityCarried {
			body.Quality = &verify.Quality{Code: r.Quality.Code, Flags: r.Quality.Flags}
		}
		bodies = append(bodies, body)
		at = append(at, i)
	}
	if len(bodies) == 0 {
		return out, nil, nil
	}
	signed, err := verify.SignReceipts(e.cfg.NodeKey, e.cfg.LedgerID(), e.cfg.Node, bodies)
	if err != nil {
		return nil, nil, fmt.Errorf("sign receipts: %w", err)
	}
	signature = signed[0].Signature
	for k := range signed {
		signed[k].Signature = nil
		if out[at[k]], err = signed[k].Encode(); err != nil {
			return nil, nil, fmt.Errorf("encode receipt: %w", err)
		}
	}
	return out, signature, nil
}
