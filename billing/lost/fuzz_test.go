package lost

import (
	"bytes"
	"testing"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func FuzzDecode(f *testing.F) {
	body, _ := kind.UsageBody{Quantities: []verify.Quantity{{Meter: "units", N: 1}}, Happened: true}.Encode()
	event, _ := (&nhi.Event{V: 1, Kind: kind.Usage, Body: body, Gateway: &nhi.Gateway{}}).Encode()
	usage, number, coverage := Usage{Event: event, Committed: 2}, billing.Lost{Number: "INV-000001"}, Coverage{From: 1, Through: 2}
	for _, seed := range [][]byte{canon.MustMarshal(UsageBody{[]Usage{usage}}), canon.MustMarshal(number), canon.MustMarshal(coverage)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		same := func(b any, err error) {
			if err == nil && !bytes.Equal(canon.MustMarshal(b), data) {
				t.Errorf("%x is not the encoding of %+v", data, b)
			}
		}
		same(DecodeUsageBody(data))
		same(DecodeNumber(data))
		same(DecodeCoverage(data))
	})
}
