package outbox

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/canon"
)

// txn builds a decision. Get sees its earlier writes; Scan does not.
type txn struct {
	ledger.View
	decision ledger.Decision
	written  map[rowID]int // position in decision.Writes
}

type rowID struct {
	table ledger.Table
	key   string
}

func newTxn(v ledger.View) *txn { return &txn{View: v, written: make(map[rowID]int)} }

// Get implements ledger.View.
func (x *txn) Get(t ledger.Table, key []byte) ([]byte, bool) {
	if i, ok := x.written[rowID{t, string(key)}]; ok {
		return x.decision.Writes[i].Value, !x.decision.Writes[i].Delete
	}
	return x.View.Get(t, key)
}

func (x *txn) write(w ledger.Write) {
	id := rowID{w.Table, string(w.Key)}
	if i, ok := x.written[id]; ok {
		x.decision.Writes[i] = w
		return
	}
	x.written[id] = len(x.decision.Writes)
	x.decision.Writes = append(x.decision.Writes, w)
}

func (x *txn) put(t ledger.Table, key []byte, row any) {
	x.write(ledger.Write{Table: t, Key: key, Value: canon.MustMarshal(row)})
}

func (x *txn) delete(t ledger.Table, key []byte) {
	x.write(ledger.Write{Table: t, Key: key, Delete: true})
}

func (x *txn) timer(t ledger.Timer) { x.decision.Timers = append(x.decision.Timers, t) }

// updateStatus changes a channel's status. That of a removed channel goes with its last message.
func (x *txn) updateStatus(channel string, change func(*Status)) {
	status := GetStatus(x, channel)
	change(&status)
	if _, exists := x.Get(TableChannel, []byte(channel)); !exists && status.Backlog == 0 {
		x.delete(TableStatus, []byte(channel))
		return
	}
	x.put(TableStatus, []byte(channel), status)
}

// add applies writes and keeps each channel's backlog count. It drops messages beyond MaxBacklog.
func (x *txn) add(writes ...ledger.Write) {
	for _, w := range writes {
		if w.Table != TableMessage {
			x.write(w)
			continue
		}
		_, exists := x.Get(TableMessage, w.Key)
		x.updateStatus(string(w.Key[:len(w.Key)-len(Ref{})-1]), func(s *Status) {
			switch {
			case exists && w.Delete:
				s.Backlog--
			case exists || w.Delete:
			case s.Backlog >= MaxBacklog:
				s.Dropped++
				return
			default:
				s.Backlog++
			}
			x.write(w)
		})
	}
}
