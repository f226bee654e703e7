package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxEarlierTotal bounds the value that a test or explanation gives a total.
const maxEarlierTotal = 1 << 62

// Total is a running total as a totals file declares it.
type Total struct {
	Name       string   `yaml:"name" json:"name"`
	Operations []string `yaml:"operations,flow" json:"operations"`
	Amount     string   `yaml:"amount,omitempty" json:"amount,omitempty"`
	Decimals   uint32   `yaml:"decimals,omitempty" json:"decimals,omitempty"`
	Count      bool     `yaml:"count,omitempty" json:"count,omitempty"`
	GroupBy    []string `yaml:"group_by,omitempty,flow" json:"group_by,omitempty"`
	Scope      string   `yaml:"scope" json:"scope"`
	Period     string   `yaml:"period,omitempty" json:"period,omitempty"`
	Window     Duration `yaml:"window,omitempty" json:"window,omitempty"`
}

// EncodeTotals checks a totals file and returns it as it is published.
func EncodeTotals(text string) ([]byte, error) {
	var file []Total
	doc, err := yamlfile.ParseConfig([]byte(text), &file)
	if err != nil {
		return nil, err
	}
	totals := make([]kind.Total, len(file))
	for i, t := range file {
		totals[i] = kind.Total{
			Name: t.Name, Operations: t.Operations, Amount: t.Amount, Decimals: t.Decimals, GroupBy: t.GroupBy,
			Scope: kind.TotalScope(t.Scope), Period: kind.Period(t.Period), Window: int64(t.Window),
		}
		_, err := kind.EncodeTotals(totals[:i+1])
		if err == nil && t.Count == (t.Amount != "") {
			err = fmt.Errorf("total %q: set either amount, the argument to add up, or count: true", t.Name)
		}
		if err != nil {
			return nil, doc.ErrorAt(fmt.Sprintf("[%d]", i), err.Error())
		}
	}
	return kind.EncodeTotals(totals)
}

// DecodeTotals converts published totals to their form in a file.
func DecodeTotals(encoded []byte) ([]Total, error) {
	totals, err := kind.DecodeTotals(encoded)
	var file []Total
	for _, t := range totals {
		file = append(file, Total{
			Name: t.Name, Operations: t.Operations, Amount: t.Amount, Decimals: t.Decimals, Count: t.Amount == "", GroupBy: t.GroupBy,
			Scope: string(t.Scope), Period: string(t.Period), Window: Duration(t.Window),
		})
	}
	return file, err
}

// FormatTotals returns published totals as a totals file, or "" if there are none.
func FormatTotals(encoded []byte) (string, error) {
	file, err := DecodeTotals(encoded)
	if len(file) == 0 {
		return "", err
	}
	return formatYAML(file)
}

// TotalValue is a running total as the rules saw it.
type TotalValue struct {
	Name    string
	Earlier int64 // assumed for the earlier actions
	Amount  int64 // of this action
}

// addTotals sets context.totals as the server does, given the totals before the action. denied is
// set if a total cannot count the action.
func addTotals(req *authz.Request, totals []kind.Total, earlier map[string]int64) (values []TotalValue, denied *Result, err error) {
	for _, name := range slices.Sorted(maps.Keys(earlier)) {
		if !slices.ContainsFunc(totals, func(t kind.Total) bool { return t.Name == name && t.Counts(req.Action) }) {
			return nil, nil, fmt.Errorf("the policy declares no total %q that counts %s", name, req.Action)
		}
		if n := earlier[name]; n < 0 || n > maxEarlierTotal {
			return nil, nil, fmt.Errorf("total %q is %d; it must be from 0 to 2^62", name, n)
		}
	}
	if len(totals) == 0 {
		return nil, nil, nil
	}
	record := make(map[string]authz.Value)
	for _, t := range totals {
		if !t.Counts(req.Action) {
			continue
		}
		amount, _, problem := oversight.TotalInput(&t, req)
		if problem != nil {
			return nil, &Result{Outcome: Error, Deciding: []string{kind.TotalPolicy(t.Name)}, Invalid: problem.Error()}, nil
		}
		values = append(values, TotalValue{t.Name, earlier[t.Name], amount})
		record[t.Name] = authz.Long(earlier[t.Name] + amount)
	}
	req.Reserve(authz.KeyTotals, authz.Record(record))
	return values, nil, nil
}

// lintTotals warns about rules that would read an argument where their author expects a total.
func (s *Source) lintTotals() []string {
	if encoded, err := EncodeTotals(s.Totals); err != nil || len(encoded) > 0 {
		return nil
	}
	if e, err := authz.Compile(authz.Bundle{Hard: []byte(s.Hard), Soft: []byte(s.Soft)}); err != nil || !e.ReadsTotals() {
		return nil
	}
	return []string{fmt.Sprintf("rules read context.totals, but %s declares no totals, so they read the agent's own argument of that name",
		cmp.Or(s.TotalsName, TotalsFile))}
}
