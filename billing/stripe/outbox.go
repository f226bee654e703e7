package stripe

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Memory is how long Stripe is relied on to know the identifier of a meter event, and to cancel one: an hour less than the 24 that it
// promises.
const Memory = 23 * time.Hour

// begin puts a batch into the log. Nothing of it is sent before.
func begin(v ledger.View, ev *ledger.Event, at ledger.Stamp, out *Outbox) ledger.Decision {
	b, err := kind.DecodeStripeBatchBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	index := v.NextIndex()
	if out.Batch != 0 || b.From != out.Next || b.To > index {
		return meter.Refuse(verify.OutcomeConflict, "another batch has begun, or the last one is not done")
	}
	out.Next = b.To
	var writes []ledger.Write
	if b.Lost {
		writes = keep(v, out, []kind.StripeProblem{{Reason: "retention took leaves before their usage was sent: compare the period's invoice"}})
	}
	if len(b.Lines) > 0 {
		out.Batch, out.Begun = index, at.Time
		writes = append(append(writes, forget(v, at)...), rows.Put(TableBatch, indexKey(index), &Batch{Begun: at.Time, Lines: uint64(len(b.Lines))}))
	}
	return ledger.Decision{Writes: append(writes, rows.Put(TableOutbox, outboxKey, out))}
}

// forget deletes the oldest batches once Stripe cancels nothing of them any more: two for each that comes, so they do not gather.
func forget(v ledger.View, at ledger.Stamp) (writes []ledger.Write) {
	v.Scan(TableBatch, nil, nil, false, func(key, value []byte) bool {
		if rows.Decode[Batch](TableBatch, key, value).Begun > at.Time-int64(Memory) {
			return false
		}
		writes = append(writes, ledger.Write{Table: TableBatch, Key: slices.Clone(key), Delete: true})
		return len(writes) < 2
	})
	return writes
}

// needed says whether the lines of a batch may still be asked for: to send them, or to cancel one.
func needed(v ledger.View, leaf *verify.Leaf, _ []byte) bool {
	_, ok := v.Get(TableBatch, indexKey(leaf.Index))
	return ok
}

// sent ends a batch, and keeps what a person has to look at.
func sent(v ledger.View, ev *ledger.Event, out *Outbox) ledger.Decision {
	b, err := kind.DecodeStripeSentBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if out.Batch == 0 || b.Batch != out.Batch {
		return meter.Refuse(verify.OutcomeConflict, "this batch is not being sent")
	}
	var writes []ledger.Write
	var problems []kind.StripeProblem
	for _, p := range b.Problems {
		if w, open := closeLine(v, Identifier(v.LedgerID(), v.Tenant().ID, b.Batch, p.Place)); open {
			problems, writes = append(problems, p), append(writes, w...)
		}
	}
	writes = append(writes, keep(v, out, problems)...)
	if row, ok := rows.Get[Batch](v, TableBatch, indexKey(b.Batch)); ok && len(b.Problems) > 0 {
		for i := range b.Problems { // what Stripe does not have it cannot cancel
			row.Canceled = append(row.Canceled, b.Problems[i].Place)
		}
		writes = append(writes, rows.Put(TableBatch, indexKey(b.Batch), row))
	}
	out.Batch, out.Begun = 0, 0
	return ledger.Decision{Writes: append(writes, rows.Put(TableOutbox, outboxKey, out))}
}

// keep lists problems until somebody resolves them.
func keep(v ledger.View, out *Outbox, problems []kind.StripeProblem) (writes []ledger.Write) {
	for i := range problems {
		writes = append(writes, rows.Put(TableProblem, problemKey(v.NextIndex(), uint64(i)), &problems[i]))
	}
	out.Problems += uint64(len(problems))
	return writes
}

func resolve(v ledger.View, ev *ledger.Event, out *Outbox) ledger.Decision {
	b, err := kind.DecodeStripeResolveBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	key := problemKey(b.Leaf, b.Place)
	p, ok := rows.Get[kind.StripeProblem](v, TableProblem, key)
	if !ok {
		return meter.Refuse(verify.OutcomeNotFound, "there is no such problem, or somebody has resolved it")
	}
	d := ledger.Decision{}
	if b.Again {
		if p.Line == nil {
			if v.Active() < level.StripeResend {
				return meter.Refuse(verify.OutcomeConflict, "Stripe told of this event later, by its identifier: cancel its line and send that again")
			}
			// Problems that were listed below that level have an identifier at most.
			line, place, found := findLine(v, p.Identifier)
			if !found || p.Events > 1 {
				return meter.Refuse(verify.OutcomeConflict, "the problem has no single line to resend: correct the usage in Stripe, then resolve the problem without resending")
			}
			if d.Writes, ok = closeSent(v, p.Identifier, place); !ok {
				return meter.Refuse(verify.OutcomeClosed, "the line was already canceled or resent: resolve the problem without resending")
			}
			p.Line = line
		}
		d.Detail = canon.MustMarshal(p.Line)
	}
	out.Problems--
	d.Writes = append(d.Writes, ledger.Write{Table: TableProblem, Key: key, Delete: true}, rows.Put(TableOutbox, outboxKey, out))
	return d
}

// cancel notes that a line is to be taken back. The next batch has what Stripe is told.
func cancel(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeStripeCancelBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	row, ok := rows.Get[Batch](v, TableBatch, indexKey(b.Batch))
	switch {
	case !ok || row.Begun <= at.Time-int64(Memory):
		return meter.Refuse(verify.OutcomeExpired, "Stripe cancels what it was sent within the last day, and this batch is none of those: give the customer a credit note")
	case b.Line >= row.Lines:
		return meter.Refuse(verify.OutcomeNotFound, "the batch has no such line")
	case slices.Contains(row.Canceled, b.Line):
		return meter.Refuse(verify.OutcomeClosed, "the line was canceled already, or Stripe has not taken it")
	}
	writes, open := closeLine(v, Identifier(v.LedgerID(), v.Tenant().ID, b.Batch, b.Line))
	if !open {
		return meter.Refuse(verify.OutcomeClosed, "Stripe rejected this line, so there is nothing to cancel: resolve its problem instead")
	}
	row.Canceled = append(row.Canceled, b.Line)
	return ledger.Decision{Writes: append(writes, rows.Put(TableBatch, indexKey(b.Batch), row))}
}

// Problem is one that nobody has resolved, and where it stands.
type Problem struct {
	Leaf, Place uint64
	kind.StripeProblem
}

// ListProblems returns problems in the order in which they came, beginning behind a key of the page before (nil = from the start).
func ListProblems(v ledger.View, after []byte, limit int) (list []Problem, next []byte) {
	v.Scan(TableProblem, nil, after, false, func(key, value []byte) bool {
		if string(key) == string(after) {
			return true
		}
		if len(list) >= limit {
			last := &list[len(list)-1]
			next = problemKey(last.Leaf, last.Place)
			return false
		}
		list = append(list, Problem{Leaf: uint64At(key), Place: uint64(key[len(key)-1]), StripeProblem: *rows.Decode[kind.StripeProblem](TableProblem, key, value)})
		return true
	})
	return list, next
}

func uint64At(key []byte) uint64 { return binary.BigEndian.Uint64(key) }

// Identifier is what Stripe knows a line of a batch by: `creto:`, 16 hex digits of SHA-256("creto/stripe/v1\0" ‖ ledger ‖ tenant), the index of the
// batch, and the line's place in it. Two ledgers that share an account at Stripe do not meet.
func Identifier(ledgerID nhi.Digest, tenant nhi.ID, batch, line uint64) string {
	sum := sha256.Sum256(slices.Concat([]byte("creto/stripe/v1\x00"), ledgerID[:], tenant[:]))
	return fmt.Sprintf("creto:%x:%d:%d", sum[:8], batch, line)
}
