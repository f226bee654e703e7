package accounting

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/creto-systems/creto/gateway/retryid"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

var errNoAnswer = errors.New("the ledger did not answer in time")

// Attempts links the reservations of one call; see [retryid]. The zero value precedes the first.
type Attempts struct {
	nextID [16]byte // zero unless the last reservation was refused
}

// Reserve asks for a reservation once, and returns the ledger's decision, which can be a refusal. If
// none comes in time, the reservation may still be granted later, and is then settled as unbilled.
// It asks for a lease and renews that until the call's settlement or timeout.
func (c *Client) Reserve(ctx context.Context, by Caller, call *kind.CallReserveBody, attempts *Attempts) (*creto.Result, error) {
	asked := time.Now()
	id := cmp.Or(attempts.nextID, newEventID())
	*attempts = Attempts{}
	payload, leaseFor, err := c.encodeReservation(by, id, *call)
	if err != nil {
		return nil, err
	}
	answer := make(chan *creto.Result, 1)
	s := &submission{payload: payload, done: func(r *creto.Result) { answer <- r }}
	c.traffic.reserved(asked)
	c.batcher.submit(s, 0)
	select {
	case r := <-answer:
		if r.State == creto.StateInvalid || r.State == creto.StateConflict {
			return nil, r.Err()
		}
		if r.Err() == nil {
			c.running.start(r.Index, asked, leaseFor)
		} else {
			attempts.nextID = retryid.Next(id)
		}
		return r, nil
	case <-time.After(c.config.Timeout):
		err = errNoAnswer
	case <-ctx.Done():
		err = ctx.Err()
	}
	if !s.withdraw() {
		c.unsettled.Add(1)
		c.background.Go(func() {
			defer c.unsettled.Add(-1)
			select {
			case r := <-answer:
				if r.Err() == nil {
					unbilled := &kind.CallSettleBody{Call: r.Index, Reserved: CommitTime(r), Reason: "not sent: the reservation was granted too late"}
					c.Settle(Settlement{Caller: by, Body: unbilled, Urgent: true})
				}
			case <-c.stopped:
			}
		})
	}
	return nil, err
}

// encodeReservation also returns how long to renew the call's lease.
func (c *Client) encodeReservation(by Caller, id [16]byte, b kind.CallReserveBody) (payload []byte, leaseFor time.Duration, _ error) {
	b.Replica = c.config.Spool.replica
	leaseFor, b.Timeout = time.Duration(b.Timeout), int64(kind.CallLease)
	body, err := b.Encode()
	if err == nil {
		ev := c.newEvent(by, kind.CallReserve, body)
		ev.ID = id
		payload, err = ev.Encode()
	}
	return payload, leaseFor, err
}

// ReserveSpare asks for a spare reservation in the background, after at most linger. Unless it
// returns an error, it later calls done, which must not block. Settle a granted spare like any call.
func (c *Client) ReserveSpare(by Caller, call kind.CallReserveBody, linger time.Duration, done func(*creto.Result)) error {
	asked := time.Now()
	payload, leaseFor, err := c.encodeReservation(by, newEventID(), call)
	if err != nil {
		return err
	}
	c.unsettled.Add(1)
	c.batcher.submit(&submission{payload: payload, done: func(r *creto.Result) {
		defer c.unsettled.Add(-1)
		if r.Err() == nil {
			c.running.start(r.Index, asked, kind.SpareLifetime+leaseFor)
		}
		done(r)
	}}, max(linger, minLinger))
	return nil
}

// Replica identifies this gateway's data directory in its reservations.
func (c *Client) Replica() []byte { return c.config.Spool.replica[:] }

// CommitTime returns when the ledger committed an event, or 0 if the result does not say.
func CommitTime(r *creto.Result) int64 {
	if r.Time.IsZero() {
		return 0
	}
	return r.Time.UnixNano()
}

// Freed returns the channel on which refused requests wait for room in a budget. Each answered
// settlement wakes the request that has waited longest.
func (c *Client) Freed() <-chan struct{} { return c.freed }

// WakeWaiter wakes the request that has waited longest on [Client.Freed], if there is one.
func (c *Client) WakeWaiter() {
	select {
	case c.freed <- struct{}{}:
	default:
	}
}
