package receivables

import (
	"fmt"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestBalances(t *testing.T) {
	acme, globex := []byte("acme............"), []byte("globex..........")
	records := []*cretov1.Invoice{
		{Customer: acme, Currency: "EUR", AmountDue: 100, DueDate: "2027-02-28"},
		{Customer: acme, Currency: "EUR", AmountDue: 2000, DueDate: "2027-03-01"}, // today is the last day to pay
		{Customer: acme, Currency: "EUR", AmountDue: 30000},
		{Customer: acme, Currency: "EUR", DueDate: "2026-01-01", Overpaid: 7},
		{Customer: globex, Currency: "JPY", CreditChange: 500},
		{Customer: globex, Currency: "JPY", CreditChange: -200},
		{Number: "INV-000009", State: "void"},
	}
	var got string
	for _, b := range Balances(records, time.Date(2027, 3, 1, 23, 59, 0, 0, time.UTC)) {
		got += fmt.Sprintln(b.Currency, b.Total(), b.Open, b.Overdue, b.NoDueDate, b.Credit, b.Overpaid)
	}
	if want := "EUR 321 321 1 300 0 0.07\nJPY -300 0 0 0 300 0\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
