package creto

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrBatchFull means that an event does not fit into a batch any more: send the batch and add the event to the next one.
var ErrBatchFull = errors.New("batch is full")

const (
	// maxUsageTotal limits payloads and addenda together where the batch makes the addenda itself. It
	// leaves room for verdicts in a command.
	maxUsageTotal = 192 << 10
	// sealingOverhead is the estimated size of an addendum's wrapped key, nonce and tag.
	sealingOverhead = 160
	// declaredTimeout limits how long AddUsage waits for the declared dimensions, or for a meter.
	declaredTimeout = 30 * time.Second
)

// Batch collects events of one agent under one signature: at most nhi.MaxBatch events and nhi.MaxBatchBytes altogether. It
// is not safe for concurrent use.
type Batch struct {
	agent    *Agent
	payloads [][]byte
	addenda  [][]nhi.Addendum
	bytes    int
	sealed   int  // bytes of the addenda
	any      bool // some payload has addenda
	wait     cretov1.Height
	kind     string
	splitter *dimension.Splitter
}

// NewBatch returns an empty batch.
func (a *Agent) NewBatch() *Batch { return &Batch{agent: a} }

// Len returns the number of events in the batch.
func (b *Batch) Len() int { return len(b.payloads) }

// Add puts one event into the batch. The error is ErrBatchFull if it does not fit; nothing is added then.
func (b *Batch) Add(kind string, body []byte, opts ...EventOption) error {
	return b.add(kind, body, opts, math.MaxInt)
}

// add is Add with a limit on payloads and addenda together, which the first event can exceed.
func (b *Batch) add(kind string, body []byte, opts []EventOption, maxTotal int) error {
	if len(b.payloads) >= nhi.MaxBatch {
		return ErrBatchFull
	}
	d, err := b.agent.draft(kind, body, opts)
	if err != nil {
		return err
	}
	sealed := b.sealed
	for _, a := range d.addenda {
		sealed += len(a.Data) + sealingOverhead
	}
	room := nhi.MaxBatchBytes - b.bytes
	if len(b.payloads) > 0 {
		room = min(room, maxTotal-b.bytes-sealed)
	}
	payload, err := b.agent.number(d, room)
	if err != nil {
		return err
	}
	if len(b.payloads) == 0 {
		b.kind = kind
	}
	b.bytes, b.sealed = b.bytes+len(payload), sealed
	b.payloads = append(b.payloads, payload)
	b.addenda = append(b.addenda, d.addenda)
	b.any = b.any || len(d.addenda) > 0
	b.wait = max(b.wait, d.wait)
	return nil
}

// AddUsage puts one usage event into the batch, as [Agent.UsageWith] makes it. At most once for each
// batch, it asks a node which dimensions are declared. It also reads the definition of a new meter.
func (b *Batch) AddUsage(body kind.UsageBody, opts ...EventOption) error {
	if err := b.agent.checkScales(context.Background(), body.Quantities); err != nil {
		return err
	}
	return b.addUsage(body, opts...)
}

func (b *Batch) addUsage(body kind.UsageBody, opts ...EventOption) error {
	if a := b.agent; b.splitter == nil {
		b.splitter = &dimension.Splitter{Cache: &a.declared, Read: func() (dimension.Declared, error) {
			ctx, cancel := context.WithTimeout(context.Background(), declaredTimeout)
			defer cancel()
			return a.readDeclared(ctx)
		}}
	}
	raw, opts, err := encodeUsage(b.splitter, body, opts)
	if err != nil {
		return err
	}
	return b.add(kind.Usage, raw, opts, maxUsageTotal)
}

// Sign signs the events and empties the batch. What it returns can be sent, and sent again, with Agent.Send.
func (b *Batch) Sign() (*Signed, error) {
	if len(b.payloads) == 0 {
		return nil, errors.New("sign batch: it is empty")
	}
	env, err := nhi.SignBatch(b.agent.c.Signer, b.agent.c.LedgerID, b.agent.c.Tenant, b.payloads)
	if err != nil {
		return nil, fmt.Errorf("sign batch: %w", err)
	}
	s := &Signed{Envelope: env, Wait: b.wait, Kind: b.kind}
	if b.any {
		s.Addenda = b.addenda
	}
	*b = Batch{agent: b.agent}
	return s, nil
}

// Send signs the batch, submits it and empties it. Results are in the order in which events were added.
func (b *Batch) Send(ctx context.Context) ([]*Result, error) {
	s, err := b.Sign()
	if err != nil {
		return nil, err
	}
	return b.agent.Send(ctx, s)
}
