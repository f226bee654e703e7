package notify

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi/canon"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.

const (
	// topicTools is the topic of new and changed MCP tools. Only e-mail gets it. Its data is a toolsBatch.
	topicTools = "tools.changed"
	// toolsInterval is the least time between two such mails.
	toolsInterval = 24 * time.Hour
	toolsPrefix   = 'm' // the whole key of the toolsRow in tableWaiting
)

// toolsBatch names the events [From, To) of one mail.
type toolsBatch struct {
	From uint64 `cbor:"1,keyasint"`
	To   uint64 `cbor:"2,keyasint"`
}

type toolsRow struct {
	From      uint64 `cbor:"1,keyasint,omitzero"` // the first event that waits for a mail
	NotBefore int64  `cbor:"2,keyasint,omitzero"`
}

// noteTools starts the next mail about tools, unless one is waiting.
func (h waitingHandler) noteTools(v ledger.View, e ledger.Effect, d *ledger.Decision) {
	key := []byte{toolsPrefix}
	row := loadWaiting[toolsRow](v, key)
	if row == nil {
		row = new(toolsRow)
	}
	if row.From != 0 || !hasMailChannel(v) {
		return
	}
	row.From = e.Leaf.Index
	d.Writes = append(d.Writes, putWaiting(key, row))
	d.Timers = append(d.Timers, h.timer(max(e.Time+int64(batchWindow), row.NotBefore), key, false))
}

func queueTools(v ledger.View, key []byte, at int64) (d ledger.Decision) {
	if row := loadWaiting[toolsRow](v, key); row != nil && row.From != 0 {
		m := outbox.Message{Topic: topicTools, Data: canon.MustMarshal(toolsBatch{row.From, v.NextIndex()}), Until: at + int64(controlLifetime)}
		d.Writes = append(queueMail(v, at, m), putWaiting(key, toolsRow{NotBefore: at + int64(toolsInterval)}))
	}
	return d
}
