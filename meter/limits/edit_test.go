package limits

import (
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func fullQuota() kind.QuotaBody { return QuotaOf(fullCounter()) }

// fullCounter has every option, although no valid quota can.
func fullCounter() *cretov1.Counter {
	account := nhi.ID{1}
	return &cretov1.Counter{
		Account: account[:], Meter: "cost_usd", Period: "7d", LimitSet: 9e9, Mode: "observe", Anchor: 15, Thresholds: []uint32{50, 80}, UntilNs: 1e18,
		Burst: 2e9, Each: new(uint64(0)), Carry: 4e9, CarryLeast: 3e9, Beyond: 5e9,
	}
}

func TestQuotaOfReadsEveryField(t *testing.T) {
	for field, value := range reflect.ValueOf(fullQuota()).Fields() {
		if value.IsZero() && field.Name != "Reason" { // the ledger does not store it
			t.Errorf("got no %s, so a new limit would drop it", field.Name)
		}
	}
}

func TestKeepOptions(t *testing.T) {
	want := fullQuota()
	want.Last, want.Limit = 3, 1
	given := kind.QuotaBody{Account: want.Account, Meter: want.Meter, Period: want.Period, Last: 3, Limit: 1}
	if diff := cmp.Diff(want, KeepOptions(given, fullCounter())); diff != "" {
		t.Errorf("a new limit (-want +got):\n%s", diff)
	}
	given.Mode, given.Thresholds = kind.Block, []uint16{90}
	want.Mode, want.Until, want.Burst, want.Thresholds = kind.Block, 0, 0, []uint16{90}
	if diff := cmp.Diff(want, KeepOptions(given, fullCounter())); diff != "" {
		t.Errorf("a new mode and alert (-want +got):\n%s", diff)
	}
}
