package accounting

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// renewAfter leaves more than half of a lease for an election and for resending.
	renewAfter = 10 * time.Second
	// shortCall is the age below which a call is not reported, and the least time between reports.
	shortCall        = 5 * time.Second
	progressInterval = time.Second
	maxProgressBytes = nhi.MaxPayloadBytes / 2
)

// runningCalls has the calls between their reservation and their settlement.
type runningCalls struct {
	mu       sync.Mutex
	calls    map[uint64]*runningCall
	reported time.Time    // when the last report was queued
	inFlight atomic.Int32 // events of that report
}

type runningCall struct {
	known   kind.RunningCall
	segment *segment // that has known, or nil
	changed bool     // known has more than the ledger
	renewed time.Time
	started time.Time
	expires time.Time // when the renewals end; zero without a lease
}

// start follows a granted reservation. If leaseFor is not zero, it is renewed for that long.
func (r *runningCalls) start(id uint64, asked time.Time, leaseFor time.Duration) {
	call := &runningCall{started: asked, renewed: asked}
	if leaseFor > 0 {
		call.expires = asked.Add(leaseFor)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls[id] = call
}

func (r *runningCalls) has(id uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.calls[id] != nil
}

// end stops following a call. It returns an empty one if the call is not running.
func (r *runningCalls) end(id uint64) *runningCall {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer delete(r.calls, id)
	return cmp.Or(r.calls[id], new(runningCall))
}

// Note records what the provider has said about a running call, in case the call stays unresolved.
// It writes to the spool without a sync. The ledger gets it only if the call is long.
func (c *Client) Note(known kind.RunningCall) {
	if known.Unresolved("").Check() != nil {
		return // the settlement reports the cause
	}
	seg, err := c.config.Spool.addNote(canon.MustMarshal(known))
	if err != nil {
		c.config.Log.Error("cannot spool a call's request ID; a crash would lose it", "call", known.Call, "err", err)
	}
	c.running.mu.Lock()
	if call := c.running.calls[known.Call]; call != nil {
		call.known, call.changed = known, true
		if seg != nil { // otherwise the earlier note must stay
			call.segment, seg = seg, call.segment
		}
	}
	c.running.mu.Unlock()
	c.config.Spool.done(seg)
}

// NoteUse writes to the spool, without a sync, that a spare is about to be used. If it fails, the
// spare must not be used, because [Client.Recover] would return it as unused.
func (c *Client) NoteUse(id uint64, reserved int64) error {
	seg, err := c.config.Spool.addNote(canon.MustMarshal(kind.RunningCall{Call: id, Reserved: reserved}))
	if err != nil {
		return err
	}
	c.running.mu.Lock()
	defer c.running.mu.Unlock()
	c.running.calls[id].segment = seg // a granted spare runs until its settlement
	return nil
}

// due returns the calls to report now, in ascending order. Once one is due, it takes all long calls
// so that they share their later events too.
func (r *runningCalls) due(now time.Time) (report []kind.RunningCall) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inFlight.Load() > 0 || now.Sub(r.reported) < shortCall {
		return nil
	}
	long, due := map[uint64]*runningCall{}, false
	for id, call := range r.calls {
		if now.Sub(call.started) >= shortCall && now.Before(call.expires) {
			long[id], due = call, due || call.changed || now.Sub(call.renewed) >= renewAfter
		}
	}
	if !due {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(long)) {
		call, entry := long[id], kind.RunningCall{Call: id}
		if call.changed {
			entry = call.known
		}
		report, call.changed, call.renewed = append(report, entry), false, now
	}
	r.reported = now
	return report
}

// renewLeases reports the long calls until ctx ends.
func (c *Client) renewLeases(ctx context.Context) {
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for calls := c.running.due(time.Now()); len(calls) > 0; {
			n, size := 0, 0
			for ; n < min(len(calls), kind.MaxRunningCalls) && size < maxProgressBytes; n++ {
				size += len(canon.MustMarshal(calls[n]))
			}
			c.running.inFlight.Add(1)
			c.sendProgress(kind.CallProgressBody{Calls: calls[:n]}, func(err error) {
				if c.running.inFlight.Add(-1); err != nil {
					c.config.Log.Error("cannot report running calls; they appear as unresolved until they end", "err", err)
				}
			})
			calls = calls[n:]
		}
	}
}

// RecordProbe puts a probe in the log. It is not spooled.
func (c *Client) RecordProbe(p kind.Probe) {
	c.sendProgress(kind.CallProgressBody{Probe: &p}, func(err error) {
		if err != nil {
			c.config.Log.Error("cannot record a probe; a reconciliation will list it as only at the provider", "request_id", p.RequestID, "err", err)
		}
	})
}

func (c *Client) sendProgress(b kind.CallProgressBody, done func(error)) {
	b.Replica = c.config.Spool.replica
	payload, err := b.Encode()
	if err == nil {
		ev := c.newEvent(Caller{Agent: c.config.ID}, kind.CallProgress, payload)
		ev.Gateway = nil // it is not signed for a token
		payload, err = ev.Encode()
	}
	if err != nil {
		done(err)
		return
	}
	c.batcher.submit(&submission{payload: payload, done: func(r *creto.Result) { done(r.Err()) }}, 0)
}
