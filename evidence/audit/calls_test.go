package audit

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/lane"
)

func viaGateway(l *verify.Leaf) { l.Assurance = verify.AssuranceGateway }

func (f *fixture) reserve(edits ...edit) uint64 {
	return f.add("inference.reserve", body{4: "large", 9: "USD", 10: 900, 13: int64(time.Hour)}, edits...)
}

func usedBody(call, cost uint64, reason string) body {
	if cost == 0 {
		return body{1: call, 9: reason}
	}
	return body{1: call, 2: map[string]int{meter.TokensInput: 10, meter.TokensCacheRead: 5, meter.TokensOutput: 7}, 4: cost, 9: reason}
}

func charged(cost uint64) edit {
	if cost == 0 {
		return func(*verify.Leaf) {}
	}
	return amount("cost_usd", cost)
}

func (f *fixture) settle(call, cost uint64) uint64 {
	return f.add("inference.settle", usedBody(call, cost, ""), charged(cost))
}

func (f *fixture) resolve(call, cost uint64, reason string) {
	f.add("inference.resolve", usedBody(call, cost, reason), by(f.approver))
	f.add("system.inference.resolved", usedBody(call, cost, reason), system, charged(cost))
}

// columnsOf returns some columns of each row, joined by commas.
func columnsOf(dir, file string, names ...string) []string {
	rows := column(dir, file, names[0])
	for _, name := range names[1:] {
		for i, cell := range column(dir, file, name) {
			rows[i] += "," + cell
		}
	}
	return rows
}

// addCalls adds calls with every result, and calls that cross both ends of the period.
func addCalls(f *fixture) (from, to time.Time) {
	earlier := f.reserve()
	from = f.now().Add(1)
	f.resolve(earlier, 1, "invoice")
	f.settle(f.reserve(), 20)
	f.settle(f.reserve(), 0)
	f.reserve(refused(verify.OutcomeQuotaExhausted))
	f.add("inference.settle", body{1: f.reserve(), 8: true, 9: "timeout"})
	writtenOff := f.reserve()
	f.add("inference.settle", body{1: writtenOff, 8: true, 11: 400})
	f.resolve(writtenOff, 0, hostileText)
	f.add("inference.settle", usedBody(writtenOff, 350, ""), viaGateway, refused(verify.OutcomeNotFound))
	running, forgotten := f.reserve(), f.reserve()
	f.reserve()
	to = f.now().Add(1)
	f.settle(running, 300)
	f.resolve(forgotten, 4000, "late")
	return from, to
}

func TestCallResults(t *testing.T) {
	f := newFixture(t)
	from, to := addCalls(f)
	inPeriod := func(m Manifest) Manifest { m.From, m.To = from, to; return m }
	admin := f.approver.String()
	want := []string{
		"settled,15,7,0.000000020,0.000000900,USD,",
		"not_billed,0,0,0.000000000,0.000000900,USD,",
		"unresolved,,,,0.000000900,USD,",
		"resolved_by_hand,0,0,0.000000000,0.000000400,USD," + admin,
		"settled,15,7,0.000000300,0.000000900,USD,",
		"resolved_by_hand,15,7,0.000004000,0.000000900,USD," + admin,
		"open,,,,0.000000900,USD,",
	}
	results := func(dir, file string) []string {
		return columnsOf(dir, file, "call_result", "input_tokens", "output_tokens", "cost", "held", "currency", "resolved_by")
	}
	dir, s := f.build(inPeriod(population(listCalls)))
	equal(t, "population", results(dir, "population.csv"), want...)
	if header, _, _ := strings.Cut(readText(dir, "population.csv"), "\n"); !strings.HasPrefix(header, byteOrderMark+strings.Join(columns, ",")+",") {
		t.Errorf("the released columns moved: %s", header)
	}
	costs := []evidence.AuditCost{{Currency: "USD", Calls: "0.000004320", Later: "0.000004300", Other: "0.000000001", Recorded: "0.000000021", Held: "0.000001800"}}
	pack, packed := f.build(inPeriod(packOfAll()))
	if !slices.Equal(s.Costs, costs) || !slices.Equal(packed.Costs, costs) {
		t.Errorf("got costs %+v and %+v, want %+v", s.Costs, packed.Costs, costs)
	}
	equal(t, "pack", results(pack, "entries/model-calls.csv"), want...)
	sample := filepath.Join(t.TempDir(), "sample")
	must((&Builder{Trust: f.trust()}).Sample(t.Context(), dir, 100, "seed", sample))
	equal(t, "sample", slices.Sorted(slices.Values(results(sample, "sample.csv"))), slices.Sorted(slices.Values(want))...)

	equal(t, "exceptions", []string{packed.Pack.ExceptionText()}, "unresolved-calls (3), calls-resolved-by-hand (2), refused-settlements (1)")
	equal(t, "resolutions", columnsOf(pack, "entries/calls-resolved-by-hand.csv", "actor", "held", "cost", "reason"),
		admin+",0.000000900,0.000000001,invoice", admin+`,0.000000400,0.000000000,<script>alert(1)</script>;'=1+1\u202e`)
	if got := readText(pack, "entries/unresolved-calls.csv"); !strings.Contains(got, "resolved by hand after the period") {
		t.Errorf("got unresolved calls %s, want the later resolution", got)
	}
}

func TestSlowCallsKeepTheirPlaceAndResult(t *testing.T) {
	lane.Volume(t)
	f := newFixture(t)
	slow := f.add("inference.reserve", body{9: "USD", 10: 900})
	for range callWindow {
		f.add("inference.reserve", body{9: "USD"})
	}
	f.settle(slow, 5)
	f.add("inference.reserve", body{9: "USD", 13: 1})
	f.add("usage", body{})
	dir := filepath.Join(t.TempDir(), "out")
	must((&Builder{Trust: f.trust(), Export: f.export()}).Build(t.Context(), population(listCalls), dir))
	rows := columnsOf(dir, "population.csv", "index", "call_result")
	equal(t, "first and last", []string{rows[0], rows[len(rows)-1]}, "2,settled", fmt.Sprint(callWindow+4, ",unresolved"))
}

func TestCallWithoutItsSettlementsPayloadIsUnknown(t *testing.T) {
	f := newFixture(t)
	f.tenant.Leaves[f.settle(f.reserve(), 5)].Payload = nil
	f.add("usage", body{})
	dir, s := f.build(population(listCalls))
	equal(t, "result", append(column(dir, "population.csv", "call_result"), s.Costs[0].Other), unknown, "0.000000005")
}

func TestProofsFromOutsideTheExport(t *testing.T) {
	f := newFixture(t)
	call := f.reserve()
	f.add("usage", body{})
	dir, _ := f.build(population(listCalls))
	f.resolve(call, 5, "invoice")
	check(t, f.ledger.Seal())
	resolved := len(f.tenant.Leaves) - 1
	proof := must(f.ledger.EventProof(f.tenant, resolved))
	payload := slices.Clone(proof.Payload)
	proof.Payload = nil
	write := func(name string, data []byte) { check(t, os.WriteFile(filepath.Join(dir, name), data, 0o600)) }
	check(t, os.Mkdir(filepath.Join(dir, outsideDir), 0o700))
	write(outsideFile(uint64(resolved)), must(proof.Encode()))
	write(bodyFile(uint64(resolved)), payload)
	wantFailure(t, f.verify(dir), verify.ExitMalformed, "population.csv, line 2, differs")
	payload[len(payload)-1]++
	write(bodyFile(uint64(resolved)), payload)
	wantFailure(t, f.verify(dir), verify.ExitMalformed, "does not match the digest")
	write(outsideFile(uint64(resolved)), must(must(f.ledger.EventProof(f.tenant, 2)).Encode()))
	wantFailure(t, f.verify(dir), verify.ExitInclusion, "the evidence of another entry")
}

func TestOnlyWithdrawingSendersHaveHarmlessGaps(t *testing.T) {
	f := newFixture(t)
	for _, n := range []uint64{1, 3} {
		f.reserve(viaGateway, seq(1, n), refused(verify.OutcomeDenied)) // an earlier release's gateway
		f.add("sandbox.offer", body{}, seq(2, n))
		f.add("inference.settle", body{}, viaGateway, seq(3, n)) // a gateway that numbers only settlements
		f.reserve(seq(4, n), refused(verify.OutcomeUnauthorized))
		f.add("sandbox.offer", body{}, seq(5, n), refused(verify.OutcomeUnauthorized))
	}
	f.add("usage", body{})
	dir, _ := f.build(packOfAll())
	equal(t, "harmless", column(dir, "entries/"+listUnused+".csv", "index"), "7", "8")
	equal(t, "exceptions", column(dir, "entries/"+listGaps+".csv", "index"), "9", "10", "11")
}
