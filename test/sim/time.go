package sim

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/timekeeper"
)

// clockError is what every clock says it is off by at most.
const clockError = 20 * time.Millisecond

// now is the true time.
func (w *world) now() time.Time { return ledgertest.Start.Add(24 * time.Hour).Add(time.Since(w.began)) }

// Read is a look at the clock, by which a node sees that it was moved.
func (c *clock) Read() timekeeper.Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	return timekeeper.Reading{Wall: c.nowLocked().UnixNano(), Mono: int64(time.Since(c.origin)), MaxError: clockError}
}

// reading is a clock as a node has it.
var _ timekeeper.ReadingClock = (*clock)(nil)

// newTimekeeper makes what has the node's clock certified.
func (p *process) newTimekeeper() (*timekeeper.Keeper, error) {
	w := p.m.w
	return timekeeper.New(timekeeper.Config{
		Node: p.m.id, Key: p.m.key.Key, LedgerID: w.base.ledger, Clock: &p.m.clock, Ledger: p.log,
		Random: rand.Reader, Logger: slog.New(slog.DiscardHandler), Ask: p.askClock, Dissent: p.dissent,
		Propose: p.proposeAsync,
	})
}

// observed is a signed reading of a clock.
type observed struct{ statement, signature []byte }

func (p *process) askClock(ctx context.Context, voter nhi.ID, nonce [16]byte, previous nhi.Digest) (statement, signature []byte, err error) {
	for _, m := range p.m.w.nodes() {
		if m.id != voter {
			continue
		}
		o, err := call(ctx, p, m, func(_ context.Context, q *process) (o observed, err error) {
			o.statement, o.signature, err = q.time.Observe(nonce, previous)
			return o, err
		})
		return o.statement, o.signature, err
	}
	return nil, nil, fmt.Errorf("no node is %s", voter)
}

func (p *process) dissent(ctx context.Context, b *ledger.DissentBody) error {
	body, err := b.Encode()
	if err != nil {
		return err
	}
	e := &nhi.Event{V: 1, LedgerID: p.m.w.base.ledger, Kind: ledger.KindDissent, Agent: p.m.id, ClientTime: p.now(), Body: body}
	for _, x := range [][]byte{e.ID[:], e.Nonce[:], e.Seq.Instance[:]} {
		if _, err := io.ReadFull(rand.Reader, x); err != nil {
			return err
		}
	}
	payload, err := e.Encode()
	if err != nil {
		return err
	}
	env, err := nhi.SignEvent(p.m.key.Key, payload)
	if err != nil {
		return err
	}
	_, err = p.edge.Submit(ctx, nhi.ID{}, []edge.Submission{{Envelope: env}})
	return err
}

// stampSlack is how far a stamp may be ahead of the true time while most clocks show it: the width of what they certify, and the
// ceiling over it.
const stampSlack = timecert.CeilingAfter + timecert.MaxWidth

// misled notes whether most clocks are wrong. From then on a stamp may be anything that a majority certifies.
func (w *world) misled() bool {
	wrong := 0
	for _, m := range w.nodes() {
		if m.clock.Now().Sub(w.now()).Abs() > timecert.MaxClockError {
			wrong++
		}
	}
	if all := len(w.nodes()); 2*wrong > size || all > size && 2*wrong >= all {
		w.wrongTime = true
	}
	return w.wrongTime
}

// timely holds a node's last stamp against the true time.
func (w *world) timely(name string, last int64) {
	if w.opt.Time {
		w.record.saw("I8", 1)
	}
	if ahead := time.Unix(0, last).Sub(w.now()); w.opt.Time && !w.misled() && ahead > stampSlack {
		w.found("I8", name, "the last stamp is %v ahead of the true time, which two clocks of three show", ahead)
	}
}
