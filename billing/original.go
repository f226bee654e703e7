package billing

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
)

// Original is what a restore says about an invoice or a credit note that it records again. It travels
// as the event's quotes, so that the body has the form that verifiers replay.
type Original struct {
	Number   string
	Partial  bool // see Recorded
	NoCredit bool // it was issued below level.CustomerCredit
}

const (
	flagPartial  = "partial"
	flagNoCredit = "no-credit"
)

// Encode returns the event's quotes: the number and the flags that are set, separated by spaces.
func (o Original) Encode() string {
	text := o.Number
	if o.Partial {
		text += " " + flagPartial
	}
	if o.NoCredit {
		text += " " + flagNoCredit
	}
	return text
}

func decodeOriginal(quotes string) Original {
	words := strings.Split(quotes, " ")
	return Original{words[0], slices.Contains(words, flagPartial), slices.Contains(words, flagNoCredit)}
}

// Recorded describes an invoice that a restore has recorded again. The indexes in its document are
// those of the lost log.
type Recorded struct {
	Restore uint64 `cbor:"1,keyasint"` // the first index at which the two logs differ
	// Partial means that this log may lack usage or records that the invoice has billed.
	Partial bool `cbor:"2,keyasint,omitempty"`
}

// takeNumber returns the number of a new invoice or credit note, with the write that takes it. One that is
// recorded again keeps its own, of a series that has ended.
func takeNumber(v ledger.View, ev *ledger.Event, series string) (o Original, d ledger.Decision) {
	if ev.Lost {
		if o = decodeOriginal(ev.Verdict.Quotes); (&kind.MoveBody{Number: o.Number}).Check() != nil {
			return o, meter.Refuse(verify.OutcomeInvalid, "the lost document has no valid number")
		}
		if _, _, used := invoices.At(v, []byte(o.Number), versions.Latest); used {
			return o, meter.Refuse(verify.OutcomeExists, "another invoice has the number "+o.Number)
		}
		return o, d
	}
	if ledger.AwaitsReview(v) {
		return o, meter.Refuse(verify.OutcomeConflict, "invoicing is paused after a restore; a tenant admin resumes it on the console's page Restore")
	}
	number, taken := next(v, series)
	return Original{Number: number}, ledger.Decision{Writes: []ledger.Write{taken}}
}
