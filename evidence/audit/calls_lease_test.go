package audit

import (
	"testing"
	"time"

	meter "github.com/creto-systems/creto/meter/kind"
)

func TestRenewedCallIsStillOpen(t *testing.T) {
	f := newFixture(t)
	reserve := body{9: "USD", 10: 900, 13: int64(meter.CallLease)}
	renewed := f.add("inference.reserve", reserve)
	f.add("inference.reserve", reserve)
	f.ledger.Time += int64(time.Minute)
	f.add("inference.progress", body{2: []body{{1: renewed}}})
	dir, _ := f.build(population(listCalls))
	equal(t, "results", column(dir, "population.csv", "call_result"), "open", "unresolved")
}
