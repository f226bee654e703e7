package limits

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// fullQuota has every option, although no valid quota can.
func fullQuota() kind.QuotaBody {
	account := nhi.ID{1}
	return QuotaOf(&cretov1.Counter{
		Account: account[:], Meter: "cost_usd", Period: "7d", LimitSet: 9e9, Mode: "observe", Anchor: 15, Thresholds: []uint32{50, 80}, UntilNs: 1e18,
		Burst: 2e9, Each: new(uint64(0)), Carry: 4e9, CarryLeast: 3e9, Beyond: 5e9,
	})
}

func TestQuotaOfReadsEveryField(t *testing.T) {
	for field, value := range reflect.ValueOf(fullQuota()).Fields() {
		if value.IsZero() && field.Name != "Reason" { // the ledger does not store it
			t.Errorf("got no %s, so --keep would drop it", field.Name)
		}
	}
}

func TestEditNamesOrKeepsEveryOption(t *testing.T) {
	stored := fullQuota()
	edit := Edit{Body: kind.QuotaBody{Account: stored.Account, Meter: stored.Meter, Period: stored.Period, Last: 3, Limit: 1, Mode: kind.Block}}
	drops := []string{
		"the mode observe, so the limit blocks", "the anchor on day 15", "the alerts at 50%, 80%", "the end of observing at 2001-09-09T01:46:40Z",
		"the burst of 2.00 USD", "the limit of 0.00 USD for each account below, such as a workload's customers",
		"the carry-over of at least 3.00 USD", "the carry-over of up to 4.00 USD", "the 5.00 USD that a lease holder may overspend",
	}
	want := fullQuota()
	want.Last, want.Limit = 3, 1
	check := func() {
		t.Helper()
		got := edit.Drops(stored, MoneyMeter(stored.Meter))
		if !slices.EqualFunc(got, drops, strings.HasSuffix) {
			t.Errorf("given %q: got %q, want %q", edit.Given, got, drops)
		}
		if diff := cmp.Diff(want, edit.Keep(stored)); diff != "" {
			t.Errorf("given %q: kept quota (-want +got):\n%s", edit.Given, diff)
		}
	}
	check()

	edit.Body.Carry, edit.Given = &kind.Carry{Max: 7}, []string{"Mode", "Each", "Carry.Max"}
	want.Mode, want.Each, want.Carry.Max = kind.Block, nil, 7
	drops = slices.Concat(drops[1:5], drops[6:7], drops[8:])
	check()
	if edit.Body.Carry.Min != 0 {
		t.Errorf("got the carry %v, want Keep to leave the edit as it is", edit.Body.Carry)
	}
}
