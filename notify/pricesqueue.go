package notify

import (
	"crypto/sha256"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi/canon"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.

const (
	// topicPrices is the topic of prices that wait for approval. Only e-mail gets it. Its data is a
	// proposedPrices.
	topicPrices = "prices.proposed"
	// pricesDelay gathers the events of one proposal, and spares the mail if it is approved at once.
	pricesDelay = 5 * time.Second
)

// proposedPrices names a proposal. The sender finds out whether it still waits.
type proposedPrices struct {
	Book string `cbor:"1,keyasint"`
	Mark bool   `cbor:"2,keyasint,omitzero"`
}

type pricesRow struct {
	Proposal proposedPrices `cbor:"1,keyasint"`
	Due      int64          `cbor:"2,keyasint"`
}

func pricesKey(p proposedPrices) []byte {
	sum := sha256.Sum256(canon.MustMarshal(p))
	return append([]byte{pricesPrefix}, sum[:]...)
}

// proposalOf returns the proposal that an accepted event is about, and whether it waits afterward.
func proposalOf(v ledger.View, ev *ledger.Event) (p proposedPrices, waits bool) {
	switch ev.Kind {
	case meterkind.BookMark:
		p = proposedPrices{Book: eventBody[meterkind.MarkBody](ev.Payload).ID, Mark: true}
		_, waits = billing.PendingMark(v, p.Book)
		return p, waits
	case meterkind.BookStore:
		book, _, ok := billing.LookupBook(v, eventBody[meterkind.BookTextBody](ev.Payload).SHA256, versions.Latest)
		if !ok || book.Activated != 0 {
			return p, false
		}
		return proposedPrices{Book: book.ID}, true
	}
	return proposedPrices{Book: eventBody[meterkind.BookBody](ev.Payload).ID}, ev.Kind == meterkind.BookPropose
}

// notePrices postpones the mail about a proposal until its last event, or cancels it.
func (h waitingHandler) notePrices(v ledger.View, e ledger.Effect, d *ledger.Decision) {
	p, waits := proposalOf(v, e.Event)
	key := pricesKey(p)
	old := loadWaiting[pricesRow](v, key)
	if old != nil {
		d.Timers = append(d.Timers, h.timer(old.Due, key, true))
	}
	if waits {
		row := pricesRow{Proposal: p, Due: e.Time + int64(pricesDelay)}
		d.Writes = append(d.Writes, putWaiting(key, row))
		d.Timers = append(d.Timers, h.timer(row.Due, key, false))
	} else if old != nil {
		d.Writes = append(d.Writes, deleteWaiting(key))
	}
}

func queuePrices(v ledger.View, key []byte, at int64) (d ledger.Decision) {
	if row := loadWaiting[pricesRow](v, key); row != nil {
		m := outbox.Message{Topic: topicPrices, Data: canon.MustMarshal(row.Proposal)}
		d.Writes = append(queueMail(v, at, m), deleteWaiting(key))
	}
	return d
}
