package cost

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

func TestSessionsSplitOnlyQueriesThatAskForThem(t *testing.T) {
	const sessions = 20
	h := newHouse(t)
	for i := range 2 * sessions {
		h.Accepted(h.Submit(h.Under(h.below, h.bot, kind.Usage, h.red, kind.UsageBody{
			Quantities: []verify.Quantity{{Meter: kind.TokensInput, N: 10}},
			Dims: []kind.Dim{
				{Name: kind.DimModel, Value: "s"}, {Name: kind.DimRepository, Value: fmt.Sprint("host/", i%4)},
				{Name: kind.DimSession, Value: fmt.Sprint(i / 2)}, {Name: kind.DimSubagent, Value: fmt.Sprint(i)},
			},
		}))...)
	}
	to := h.seal()
	if items := h.invoice(h.log(to)).Items; len(items) != 2 || len(items[0].Shares) != 1 {
		t.Errorf("got invoice lines %+v, want the tokens and the base fee", items)
	}
	for dim, want := range map[string]int{kind.DimModel: 1, kind.DimRepository: 4, kind.DimSession: sessions, kind.DimSubagent: 2 * sessions} {
		rollups := newTestRollups(t)
		if a := h.ask(Question{GroupBy: []string{dim}, Options: Options{Rollups: rollups}}); len(a.Groups) != want+1 {
			t.Errorf("by %s: got %d groups, want %d and the base fee", dim, len(a.Groups), want)
		}
		subtotals := 0
		for _, file := range rollups.files() {
			subtotals += len(rollups.load(filepath.Base(file)).Usage)
		}
		if subtotals != want {
			t.Errorf("by %s: got %d stored subtotals, want %d", dim, subtotals, want)
		}
	}
}
