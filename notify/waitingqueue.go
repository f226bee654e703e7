package notify

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/toolcatalog"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.

// tableWaiting has the rows of mail that waits for a timer. A key starts with one of the prefixes.
const tableWaiting ledger.Table = level.OutboxTables + 6

const (
	blockedPrefix = 'b' // see blockedKey
	escapesPrefix = 'e' // the whole key of the escapesRow
	pricesPrefix  = 'p' // see pricesKey
)

// AnnounceWaiting makes the result of AnnounceChanges also queue mail about prices that wait, blocked
// people and escapes. None has a kind of its own, so they share that watcher, which runs from
// level.Escapes. Pass the result through outbox.Outbox.Wrap.
func AnnounceWaiting(kinds []ledger.Kind) []ledger.Kind {
	kinds = slices.Clone(kinds)
	for i := range kinds {
		k := &kinds[i]
		h := waitingHandler{k.Handler}
		k.Handler = h
		if k.Watcher != nil {
			k.Watcher = waitingWatcher{k.Watcher, h}
		}
	}
	return kinds
}

// waitingHandler adds the timers of tableWaiting to a handler.
type waitingHandler struct{ ledger.Handler }

func (h waitingHandler) Tables() []ledger.Table { return append(h.Handler.Tables(), tableWaiting) }

// timer returns a timer for the row with a key. A row can have several, and ignores outdated ones.
func (h waitingHandler) timer(due int64, key []byte, cancel bool) ledger.Timer {
	return ledger.Timer{Due: due, Name: h.Name() + ".waiting", Ref: key, Cancel: cancel}
}

func (h waitingHandler) Expire(v ledger.View, t ledger.Timer, at ledger.Stamp) ledger.Decision {
	switch {
	case t.Name != h.timer(0, nil, false).Name:
		return h.Handler.Expire(v, t, at)
	case t.Ref[0] == toolsPrefix:
		return queueTools(v, t.Ref, at.Time)
	case t.Ref[0] == escapesPrefix:
		return queueEscapes(v, at.Time)
	case t.Ref[0] == pricesPrefix:
		return queuePrices(v, t.Ref, at.Time)
	}
	return expireBlocked(v, t.Ref, at.Time)
}

// waitingWatcher reads nothing for an accepted call or for usage.
type waitingWatcher struct {
	ledger.Watcher
	handler waitingHandler
}

func (w waitingWatcher) Before(v ledger.View, e ledger.Effect) ledger.Decision {
	d := w.Watcher.Before(v, e)
	if e.Event.Kind == outbox.KindSent {
		w.handler.noteBlockedResults(v, e, &d)
	}
	return d
}

func (w waitingWatcher) After(v ledger.View, e ledger.Effect) ledger.Decision {
	d := w.Watcher.After(v, e)
	w.handler.noteEscape(v, e, &d)
	if e.Leaf.Outcome.Code == verify.OutcomeQuotaExhausted {
		w.handler.noteRefusal(v, e, &d)
	} else if e.Leaf.Outcome.Code.Accepted() {
		switch e.Leaf.Kind {
		case toolcatalog.Kind:
			w.handler.noteTools(v, e, &d)
		case meterkind.BookPropose, meterkind.BookStore, meterkind.BookActivate, meterkind.BookMark:
			w.handler.notePrices(v, e, &d)
		}
	}
	return d
}

// loadWaiting returns a row of tableWaiting, or nil.
func loadWaiting[T any](v ledger.View, key []byte) *T {
	row, _ := rows.Get[T](v, tableWaiting, key)
	return row
}

func putWaiting(key []byte, row any) ledger.Write {
	return ledger.Write{Table: tableWaiting, Key: key, Value: canon.MustMarshal(row)}
}

func deleteWaiting(key []byte) ledger.Write {
	return ledger.Write{Table: tableWaiting, Key: key, Delete: true}
}

// queueMail queues a message on every e-mail channel.
func queueMail(v ledger.View, at int64, m outbox.Message) []ledger.Write {
	return outbox.Queue(v, at, m, outbox.Routing{Accepts: func(t string) bool { return t == channel.Email }})
}

func hasMailChannel(v ledger.View) bool { return len(MailChannels(v)) > 0 }
