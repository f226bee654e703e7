package policy

import (
	"bytes"
	"strings"
	"testing"
)

const totalsText = `
- {name: paid, operations: [pay], amount: invoice.amount, decimals: 2, group_by: [payee], scope: person, period: day}
- {name: calls, operations: [pay, mail], count: true, scope: agent, window: 2d}
`

func TestTotalsInPolicyTests(t *testing.T) {
	s := Source{
		Hard: `@id("all") permit (principal, action, resource);
@id("limit") forbid (principal, action == Action::"pay", resource) when { context.totals.paid > 100000 };
@id("calls") forbid (principal, action == Action::"mail", resource) when { context.totals.calls > 2 };
@id("renamed") forbid (principal, action == Action::"report", resource) when { context.totals_ == 1 };`,
		Totals: totalsText,
	}
	b, err := s.Body(PlaceholderID)
	if err != nil {
		t.Fatal(err)
	}
	p, err := Compile(b)
	if err != nil {
		t.Fatal(err)
	}
	results, err := p.Test([]byte(`tests:
- {operation: pay, resource: r, parameters: {invoice: {amount: "99.50"}, payee: a}, totals: {paid: 90050}, expect: allow}
- {operation: pay, resource: r, parameters: {invoice: {amount: "99.50"}, payee: a}, totals: {paid: 90051}, expect: deny}
- {operation: pay, resource: r, parameters: {invoice: {amount: 1001}, payee: a, totals: {paid: 0}}, expect: deny}
- {operation: pay, resource: r, parameters: {invoice: {amount: "0.001"}, payee: a}, expect: error, rules: ["total:paid"]}
- {operation: pay, resource: r, parameters: {invoice: {amount: -1}, payee: a}, expect: error}
- {operation: pay, resource: r, parameters: {payee: a}, expect: error}
- {operation: pay, resource: r, parameters: {invoice: {amount: 1}, payee: [a]}, expect: error}
- {operation: mail, resource: r, totals: {calls: 1}, expect: allow}
- {operation: mail, resource: r, totals: {calls: 2}, expect: deny}
- {operation: report, resource: r, parameters: {totals: 1}, expect: deny}
`))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		if r.Failure != nil {
			t.Error(r.Failure)
		}
	}
	_, err = p.Test([]byte("tests: [{operation: mail, resource: r, totals: {paid: 1}, expect: allow}]"))
	if want := `no total "paid" that counts mail`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	if s.Totals = ""; len(s.Lint()) != 1 {
		t.Errorf("without declarations: got warnings %q, want one", s.Lint())
	}
}

func TestTotalsFileErrors(t *testing.T) {
	for entry, want := range map[string]string{
		"{name: x, operations: [pay], scope: agent, period: day}":                          "set either amount",
		"{name: x, operations: [pay], count: true, scope: team, period: day}":              "line 4",
		"{name: paid, operations: [pay], count: true, scope: agent, period: day}":          "used twice",
		"{name: x, operations: [usage], count: true, scope: agent, period: day}":           "cannot count usage",
		"{name: x, operations: [egress.connect], count: true, scope: agent, period: hour}": "cannot count egress.connect",
	} {
		s := Source{Totals: totalsText + "- " + entry}
		if _, err := s.Body(PlaceholderID); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", entry, err, want)
		}
	}
}

// FuzzTotalsFile checks that an exported totals file publishes the same declarations.
func FuzzTotalsFile(f *testing.F) {
	f.Add(totalsText)
	f.Add("# none")
	f.Fuzz(func(t *testing.T, text string) {
		encoded, err := EncodeTotals(text)
		if err != nil {
			return
		}
		exported, err := FormatTotals(encoded)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := EncodeTotals(exported); err != nil || !bytes.Equal(again, encoded) {
			t.Errorf("%s: got %x, %v, want %x", exported, again, err, encoded)
		}
	})
}
