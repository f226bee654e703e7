package lostevents

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/restorereview"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	maxTextBytes   = 4 << 10 // of an item's text or advice
	numbersPerNote = 100
)

func warning(text string) restorereview.Item {
	return restorereview.Item{Class: restorereview.Warning, Text: display.Line(text)}
}

// describeSummary returns notes about what was recorded again, and warnings about what was not.
func describeSummary(v ledger.View, s *lost.Summary) (items []restorereview.Item) {
	note := func(format string, args ...any) {
		items = append(items, restorereview.Item{Class: restorereview.Note, Text: fmt.Sprintf(format, args...)})
	}
	if s.Usage > 0 {
		note("Usage events: %d", s.Usage)
	}
	for numbers := range slices.Chunk(s.Invoices, numbersPerNote) {
		note("Invoices: %s", strings.Join(numbers, ", "))
	}
	for numbers := range slices.Chunk(s.CreditNotes, numbersPerNote) {
		note("Credit notes: %s", strings.Join(numbers, ", "))
	}
	if s.Records > 0 {
		note("Other billing records, such as payments and subscriptions: %d", s.Records)
	}
	for _, name := range s.Prices {
		item := warning("the price book " + name + " was approved later, and stays in force")
		item.Advice = "if its prices are wrong, publish and approve the right ones with the same date"
		items = append(items, item)
	}
	for _, u := range s.Unrecorded {
		text := fmt.Sprintf("not recorded: %s (events: %d", u.What, u.Events)
		for _, meter := range slices.Sorted(maps.Keys(u.Quantities)) {
			text += fmt.Sprintf(", %s: %s", meter, formatQuantity(v, meter, u.Quantities[meter]))
		}
		item := warning(text + "): " + u.Reason)
		item.Advice = u.Fix
		items = append(items, item)
	}
	return items
}

// formatQuantity returns a stored integer in the unit of its meter.
func formatQuantity(v ledger.View, meter string, stored uint64) string {
	if currency, ok := money.Currency(meter); ok {
		return money.Format(stored, currency)
	}
	return unitOf(v, meter).Format(stored)
}

func unitOf(v ledger.View, meter string) limits.Meter {
	d, _ := catalog.Lookup(v, meter, versions.Latest)
	return limits.Meter{Name: meter, Definition: &cretov1.Meter{Unit: d.Unit, Scale: uint32(d.Scale), Standard: d.Standard}}
}

// writeItems lists changes and notes for the review.
func writeItems(log *restorelog.Writer, tenant nhi.ID, changes []change, notes []restorereview.Item) (items []restorereview.Item, _ error) {
	for _, c := range changes {
		items = append(items, c.Item)
	}
	items = append(items, notes...)
	events := make([]restorelog.Event, len(items))
	for i := range items {
		items[i].Text, items[i].Advice = shorten(items[i].Text), shorten(items[i].Advice)
		events[i].Kind, events[i].Body = restorereview.KindItem, canon.MustMarshal(&items[i])
	}
	results, err := log.Record(tenant, events...)
	for i := range results {
		if !isAccepted(&results[i]) {
			return nil, fmt.Errorf("list %q for the review: %s, %s: %v", items[i].Text, results[i].State, results[i].Outcome, results[i].Err)
		}
	}
	return items, err
}

func isAccepted(r *ledger.EventResult) bool {
	return r.State == ledger.Sequenced && r.Outcome.Accepted()
}

func shorten(text string) string {
	if len(text) <= maxTextBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxTextBytes], "") + "…"
}

// Describe returns lines for the operator: the warnings, what was recorded again, and the number of changes.
func (t *Tenant) Describe() (lines []string) {
	changes := 0
	for _, item := range t.Items {
		switch item.Class {
		case restorereview.Warning:
			lines = append(lines, "warning: "+item.Text)
		case restorereview.Note:
			lines = append(lines, "Recorded again. "+item.Text)
		default:
			changes++
		}
	}
	if changes > 0 {
		lines = append(lines, fmt.Sprintf("Later changes for an admin to repeat or drop: %d", changes))
	}
	return lines
}
