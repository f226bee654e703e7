package audit

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
)

func TestOnlyUnusedAndRefusedSparesAreLeftOut(t *testing.T) {
	f := newFixture(t)
	f.ledger.Level = level.SpareCalls
	spare := func(edits ...edit) uint64 {
		return f.add("inference.reserve", body{9: "USD", 10: 900, 13: int64(time.Hour), reserveSpare: 1}, append(edits, viaGateway)...)
	}
	giveBack := func(call uint64, edits ...edit) uint64 {
		return f.add("inference.settle", body{1: call, settleUnused: true}, append(edits, viaGateway)...)
	}
	var calls []string
	want := func(call uint64, result string) uint64 {
		calls = append(calls, fmt.Sprint(call, ",", result))
		return call
	}
	f.settle(want(f.reserve(), callSettled), 5)
	forged := f.add("inference.reserve", body{reserveSpare: 1}, refused(verify.OutcomeDenied)) // not a gateway's

	giveBack(spare())
	spare(refused(verify.OutcomeLimit))
	spare(refused(verify.OutcomeDenied))
	giveBack(1, refused(verify.OutcomeNotFound))
	used := usedBody(want(spare(), callSettled), 20, "")
	used[settleSent] = time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC).UnixNano()
	f.add("inference.settle", used, viaGateway, charged(20))

	// None of these hides its call.
	giveBack(want(f.reserve(viaGateway), callNotBilled))
	billed := usedBody(want(spare(), callSettled), 30, "")
	billed[settleUnused] = true
	f.add("inference.settle", billed, viaGateway, charged(30))
	sent := want(spare(), callNotBilled)
	f.add("inference.settle", body{1: sent, 8: true, settleSent: 1}, viaGateway)
	giveBack(sent)
	answered := want(spare(), callNotBilled)
	f.add("inference.progress", body{2: []body{{1: answered, 3: "req_1"}}})
	giveBack(answered)
	f.resolve(want(spare(), callResolved), 0, "crash")
	want(spare(), callOpen)

	pack, summary := f.build(packOfAll())
	if summary.UnusedSpares != 1 || summary.RefusedSpares != 3 {
		t.Errorf("got %d unused and %d refused spares, want 1 and 3", summary.UnusedSpares, summary.RefusedSpares)
	}
	if page := readText(pack, "index.html"); !strings.Contains(page, "without a charge: 1. Refused: 3.") {
		t.Error("index.html does not count the spares")
	}
	dir, summary := f.build(population(listCalls))
	if summary.Population.Rows != uint64(len(calls)) {
		t.Errorf("got %d rows, want %d", summary.Population.Rows, len(calls))
	}
	for _, got := range [][]string{columnsOf(pack, "entries/model-calls.csv", "index", "call_result"), columnsOf(dir, "population.csv", "index", "call_result")} {
		if diff := cmp.Diff(calls, got); diff != "" {
			t.Errorf("calls (-want +got):\n%s", diff)
		}
	}
	if got := column(dir, "population.csv", "details")[1]; !strings.HasPrefix(got, "sent at 2026-03-04T05:06:07") {
		t.Errorf("got the details %q, want the time of sending", got)
	}
	sample := t.TempDir() + "/sample"
	must((&Builder{Trust: f.trust()}).Sample(t.Context(), dir, 100, "seed", sample))
	if got := columnsOf(sample, "sample.csv", "index", "call_result"); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(calls))) {
		t.Errorf("got the sample %v, want %v", got, calls)
	}
	dir, _ = f.build(population("refusals"))
	for _, got := range [][]string{column(dir, "population.csv", "index"), column(pack, "entries/policy-refusals.csv", "index")} {
		if !slices.Equal(got, []string{fmt.Sprint(forged)}) {
			t.Errorf("got the refusals %v, want only %d", got, forged)
		}
	}
}
