package stripe

import (
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// findLine returns the line that was sent under an identifier, and its place in the batch. It
// fails if the identifier is another sender's or the batch has been pruned.
func findLine(v ledger.View, identifier string) (*kind.StripeLine, uint64, bool) {
	parts := strings.Split(identifier, ":")
	if len(parts) != 4 {
		return nil, 0, false
	}
	// A number that does not parse fails the comparison below.
	batch, _ := strconv.ParseUint(parts[2], 10, 64)
	place, _ := strconv.ParseUint(parts[3], 10, 64)
	if identifier != Identifier(v.LedgerID(), v.Tenant().ID, batch, place) {
		return nil, 0, false
	}
	leaf, ok := v.Leaf(batch)
	if !ok || leaf.Kind != kind.StripeBatch || !leaf.Outcome.Code.Accepted() {
		return nil, 0, false
	}
	ev, err := nhi.DecodeEvent(leaf.Event)
	if err != nil {
		return nil, 0, false
	}
	b, err := kind.DecodeStripeBatchBody(ev.Body)
	if err != nil || place >= uint64(len(b.Lines)) {
		return nil, 0, false
	}
	line := b.Lines[place]
	line.Cancels = "" // a line is sent only after its cancellation has succeeded
	return &line, place, true
}

// closeLine marks a line as canceled or listed as a problem. Either lets an operator resend it, so
// only the first may happen: ok is false if the line is closed already.
func closeLine(v ledger.View, identifier string) (writes []ledger.Write, ok bool) {
	if v.Active() < level.StripeResend || identifier == "" {
		return nil, true
	}
	if _, closed := v.Get(TableNotice, []byte(identifier)); closed {
		return nil, false
	}
	return []ledger.Write{{Table: TableNotice, Key: []byte(identifier), Value: indexKey(v.NextIndex())}}, true
}

// rejectedLines adds the line to each problem that Stripe reported by identifier, so that it can
// be resent. It drops problems about lines that are closed.
func rejectedLines(v ledger.View, reported []kind.StripeProblem) (problems []kind.StripeProblem, writes []ledger.Write) {
	if v.Active() < level.StripeResend {
		return reported, nil
	}
	for _, p := range reported {
		if line, place, ok := findLine(v, p.Identifier); ok && p.Events <= 1 {
			w, open := closeSent(meter.Ahead(v, writes), p.Identifier, place)
			if !open {
				continue
			}
			p.Line, p.Place, writes = line, place, append(writes, w...)
		}
		problems = append(problems, p)
	}
	return problems, writes
}

// closeSent is closeLine for an identifier that findLine accepts. It also consults the batch's
// row, the only record of lines that were closed below level.StripeResend.
func closeSent(v ledger.View, identifier string, place uint64) ([]ledger.Write, bool) {
	batch, _ := strconv.ParseUint(strings.Split(identifier, ":")[2], 10, 64)
	if row, ok := rows.Get[Batch](v, TableBatch, indexKey(batch)); ok && slices.Contains(row.Canceled, place) {
		return nil, false
	}
	return closeLine(v, identifier)
}
