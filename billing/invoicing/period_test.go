package invoicing

import (
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// An invoice goes on where the earlier ones of its month ended, and needs the log from the first of them on.
func TestBilledUntil(t *testing.T) {
	day := func(month time.Month, day int) int64 {
		return time.Date(2026, month, day, 0, 0, 0, 0, time.UTC).UnixNano()
	}
	issued := func(state string, from, to int64) *cretov1.Invoice {
		return &cretov1.Invoice{Number: "INV-000001", State: state, Interim: state == "interim", FromNs: from, ToNs: to}
	}
	for _, tt := range []struct {
		name     string
		issued   []*cretov1.Invoice
		from, to int64
		want     int64
		fails    bool
	}{
		{"the first", nil, day(11, 1), day(12, 1), 0, false},
		{"after another month", []*cretov1.Invoice{issued("paid", day(10, 1), day(11, 1))}, day(11, 1), day(11, 10), 0, false},
		{"the rest", []*cretov1.Invoice{issued("paid", day(11, 1), day(11, 10))}, day(11, 1), day(12, 1), day(11, 10), false},
		{"a third", []*cretov1.Invoice{issued("issued", day(11, 10), day(11, 20)), issued("paid", day(11, 1), day(11, 10))}, day(11, 1), day(12, 1), day(11, 20), false},
		{"of the rest's log alone", []*cretov1.Invoice{issued("paid", day(11, 1), day(11, 10))}, day(11, 10), day(12, 1), 0, true},
		{"after a void one", []*cretov1.Invoice{issued("void", day(11, 1), day(11, 10))}, day(11, 10), day(12, 1), 0, false},
		{"the same again", []*cretov1.Invoice{issued("paid", day(11, 1), day(11, 10))}, day(11, 1), day(11, 10), 0, false},
		{"a month from the middle on", []*cretov1.Invoice{issued("paid", day(11, 1), day(11, 10))}, day(11, 10), day(12, 10), 0, false},
		{"after an interim one, into the next month", []*cretov1.Invoice{issued("interim", day(11, 15), day(11, 25))}, day(11, 15), day(12, 15), day(11, 25), false},
		{"without the log of an interim one", []*cretov1.Invoice{issued("interim", day(11, 15), day(11, 25))}, day(11, 25), day(12, 15), 0, true},
		{"after a period that ended this month", []*cretov1.Invoice{issued("interim", day(11, 15), day(12, 5)), issued("paid", day(12, 5), day(12, 15))}, day(12, 15), day(12, 20), 0, false},
	} {
		got, err := billedUntil(tt.issued, tt.from, tt.to, time.UTC)
		if got.GetToNs() != tt.want || (err != nil) != tt.fails {
			t.Errorf("%s: got %d, %v, want %d", tt.name, got.GetToNs(), err, tt.want)
		}
	}
}
