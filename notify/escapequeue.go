package notify

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/gap"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.

const (
	// topicEscapes is the topic of escapes and of sessions without a hook. Only e-mail gets it. Its data
	// is a changeBatch.
	topicEscapes = "control.escaped"
	// escapesInterval is the least time between two such mails. A team that only records can escape all day.
	escapesInterval = 15 * time.Minute
)

var escapesKey = []byte{escapesPrefix}

type escapesRow struct {
	From   uint64 `cbor:"1,keyasint,omitzero"` // the first event of the next mail; 0 if there is none
	Mailed int64  `cbor:"2,keyasint,omitzero"`
}

// isMailedGap is false for a gap that the team allows, and for a hook that may well have run.
func isMailedGap(gapType string) bool {
	return gapType != gap.OtherProgram && gapType != gap.HookUnconfirmed
}

// noteEscape opens a batch if an event is an escape or a gap. d has the control record's links for it.
func (h waitingHandler) noteEscape(v ledger.View, e ledger.Effect, d *ledger.Decision) {
	isGap := e.Leaf.Kind == control.KindUnchecked || e.Leaf.Kind == gap.Kind && isMailedGap(eventBody[gap.Body](e.Event.Payload).Type)
	if !(isGap && e.Leaf.Outcome.Code.Accepted() || counter.AppendsEscape(d.Writes)) || v.Active() < level.Unobserved {
		return
	}
	row := loadWaiting[escapesRow](v, escapesKey)
	if row == nil {
		row = new(escapesRow)
	}
	if row.From != 0 || !hasMailChannel(v) && len(loadControlRow(v, e.Time).Former) == 0 {
		return
	}
	row.From = e.Leaf.Index
	d.Writes = append(d.Writes, putWaiting(escapesKey, row))
	d.Timers = append(d.Timers, h.timer(max(e.Time+int64(batchWindow), row.Mailed+int64(escapesInterval)), escapesKey, false))
}

// queueEscapes queues the open batch on the channels that get mail about changes to the control.
func queueEscapes(v ledger.View, at int64) ledger.Decision {
	batch := changeBatch{From: loadWaiting[escapesRow](v, escapesKey).From, To: v.NextIndex()}
	writes := loadControlRow(v, at).queueMessage(v, at, outbox.Message{Topic: topicEscapes, Data: canon.MustMarshal(batch)})
	return ledger.Decision{Writes: append(writes, putWaiting(escapesKey, escapesRow{Mailed: at}))}
}
