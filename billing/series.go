package billing

import (
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
)

var _ ledger.Restorer = Billing{}

// suffixKey is where TableSeries has the suffix of the last restore. No series has this name.
var suffixKey = []byte{0}

type seriesRow struct {
	N uint64 `cbor:"1,keyasint"`
}

// Restored gives every series a new suffix, because the lost part of the log may have used more numbers.
func (Billing) Restored(v ledger.View, r ledger.Restore) ledger.Decision {
	if v.Active() < level.RestoreSeries {
		return ledger.Decision{}
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: TableSeries, Key: suffixKey, Value: seriesSuffix(r.Prepared)}}}
}

// seriesSuffix returns a hyphen and a time's second in six digits of Crockford's base 32, which repeat
// after 34 years. The longest series then has room for 13 digits within kind.MaxInvoiceNumber.
func seriesSuffix(ns int64) []byte {
	const digits = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
	suffix := []byte{'-'}
	for shift := 25; shift >= 0; shift -= 5 {
		suffix = append(suffix, digits[ns/int64(time.Second)>>shift&31])
	}
	return suffix
}

// next returns the next number of a series, and the write that takes it. A refused event has no
// writes, so a series has no gaps.
func next(v ledger.View, series string) (number string, w ledger.Write) {
	if v.Active() >= level.RestoreSeries {
		suffix, _ := v.Get(TableSeries, suffixKey)
		series += string(suffix)
	}
	n := lastNumber(v, series) + 1
	return formatNumber(series, n), rows.Put(TableSeries, []byte(series), &seriesRow{n})
}

func lastNumber(v ledger.View, series string) uint64 {
	if last, ok := rows.Get[seriesRow](v, TableSeries, []byte(series)); ok {
		return last.N
	}
	return 0
}

func formatNumber(series string, n uint64) string { return fmt.Sprintf("%s-%06d", series, n) }
