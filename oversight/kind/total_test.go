package kind_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/oversight/kind"
)

func dailyTotal() kind.Total {
	return kind.Total{
		Name: "paid", Operations: []string{"transfer", "pay"}, Amount: "invoice.amount", GroupBy: []string{"payee"},
		Scope: kind.ScopePerson, Period: kind.PeriodDay,
	}
}

func TestEncodeTotalsNamesTheMistake(t *testing.T) {
	for want, change := range map[string]func(*kind.Total){
		"start with a letter":      func(d *kind.Total) { d.Name = "per-day" },
		"list 1 to 32 operations":  func(d *kind.Total) { d.Operations = nil },
		"exact name":               func(d *kind.Total) { d.Operations = []string{"mcp.*"} },
		"decimals needs an amount": func(d *kind.Total) { d.Amount, d.Decimals = "", 2 },
		`field "invoice."`:         func(d *kind.Total) { d.Amount = "invoice." },
		`field ""`:                 func(d *kind.Total) { d.GroupBy = []string{""} },
		"scope must be":            func(d *kind.Total) { d.Scope = "" },
		"either period or window":  func(d *kind.Total) { d.Window = int64(time.Hour) },
		"for a duration":           func(d *kind.Total) { d.Period = "24h" },
		"from 1m to 366d":          func(d *kind.Total) { d.Period, d.Window = "", -1 },
		"used twice":               func(d *kind.Total) { d.Name = "other" },
	} {
		total, other := dailyTotal(), dailyTotal()
		other.Name = "other"
		change(&total)
		if _, err := kind.EncodeTotals([]kind.Total{total, other}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func FuzzDecodeTotals(f *testing.F) {
	seed, err := kind.EncodeTotals([]kind.Total{dailyTotal()})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		totals, err := kind.DecodeTotals(b)
		if err != nil {
			return
		}
		if again, err := kind.EncodeTotals(totals); err != nil || !bytes.Equal(again, b) {
			t.Errorf("encoding %x again gives %x, %v", b, again, err)
		}
	})
}
