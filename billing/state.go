package billing

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
)

// State is how an issued invoice stands. The numbers stand in rows; a draft is a file, of which the ledger knows nothing.
type State uint8

// The states. Void is final.
const (
	Issued   State = 1
	Paid     State = 2
	Disputed State = 3
	Void     State = 4
)

var stateNames = [...]string{Issued: "issued", Paid: "paid", Disputed: "disputed", Void: "void"}

// String returns the name used in APIs.
func (s State) String() string {
	if s >= Issued && s <= Void {
		return stateNames[s]
	}
	return "unknown"
}

// moves is the whole table of what may happen to an invoice besides credit notes. What is not in it is refused.
var moves = [...]struct {
	kind     string
	from, to State
}{
	{kind.InvoicePay, Issued, Paid},
	{kind.InvoicePay, Disputed, Paid}, // the dispute is settled
	{kind.InvoiceDispute, Issued, Disputed},
	{kind.InvoiceDispute, Paid, Disputed}, // the money was called back
	{kind.InvoiceVoid, Issued, Void},
	{kind.InvoiceVoid, Disputed, Void},
}

func move(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeMoveBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	row, _, ok := invoices.At(v, []byte(b.Number), versions.Latest)
	if !ok {
		return noInvoice()
	}
	changed := *row
	for _, m := range moves {
		if m.kind == ev.Kind && m.from == row.State {
			changed.State = m.to
		}
	}
	if changed.State == row.State {
		return meter.Refuse(verify.OutcomeClosed, "the invoice is "+row.State.String()+" already"+hints[row.State])
	}
	if d := withdrawCredit(v, &changed); !d.Outcome.Accepted() {
		return d
	}
	changed.Reason = b.Reason
	index := v.NextIndex()
	var writes []ledger.Write
	switch changed.State {
	case Paid:
		changed.Paid = index
	case Void:
		// Whoever was given money or a credit note for an invoice still has it, so the invoice has to stay.
		if row.Paid != 0 || row.Credited != 0 {
			return meter.Refuse(verify.OutcomeConflict, "the invoice was paid or credited: give back the rest with a credit note")
		}
		if b.Reason == "" {
			return meter.Refuse(verify.OutcomeInvalid, "say why the invoice is void")
		}
		back := giveBack(v, row, b.Number, at)
		if !back.Outcome.Accepted() {
			return back
		}
		if d := keepOrder(v, &row.Body); !d.Outcome.Accepted() {
			return d
		}
		writes = append(back.Writes, ledger.Write{Table: TableBilled, Key: billedKey(row.Body.Customer, row.Body.From), Delete: true})
	}
	return ledger.Decision{Writes: append(writes, amend(v, b.Number, &changed)...)}
}

// hints say what can be done about an invoice in a state instead.
var hints = [...]string{
	Issued: "", Paid: ": it can be disputed, or given back with a credit note", Disputed: ": it can be paid, credited, or made void", Void: ", for ever: issue another one",
}
