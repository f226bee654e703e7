package display

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/oversight/kind"
)

var totalScopes = map[kind.TotalScope]string{
	kind.ScopeAgent: "this agent", kind.ScopePerson: "all agents of the same owner",
	kind.ScopeAccount: "this account", kind.ScopeTenant: "the whole tenant",
}

// Total is a running total that a rule read.
type Total struct {
	Name   string
	Value  string // such as "1,491.00 USD"
	Covers string // such as "in one calendar day, for this agent, with the same customer"
}

// DescribeTotal formats the value of a running total. It returns false if none of the request's rules
// reads the total.
func DescribeTotal(r Request, t *kind.Total, value int64) (Total, bool) {
	read := regexp.MustCompile(`\btotals"?\]?\s*(\.\s*|\[\s*")` + t.Name + `\b`) // a name has no special characters
	if !slices.ContainsFunc(r.Rules, func(rule Rule) bool { return read.MatchString(rule.Text) }) {
		return Total{}, false
	}
	covers := "in one calendar " + string(t.Period)
	if t.Period == "" {
		covers = "in " + windowText(time.Duration(t.Window))
	}
	covers += ", for " + totalScopes[t.Scope]
	if len(t.GroupBy) > 0 {
		covers += ", with the same " + strings.Join(t.GroupBy, " and ")
	}
	return Total{Name: t.Name, Value: totalValue(r, t, value), Covers: covers}, true
}

// totalValue returns a total in the unit that a rule declares for its argument, or else as a number.
func totalValue(r Request, t *kind.Total, value int64) string {
	number := strconv.FormatInt(value, 10)
	if t.Amount == "" {
		return number
	}
	if places := int(t.Decimals); places > 0 {
		number = fmt.Sprintf("%0*d", places+1, value)
		number = number[:len(number)-places] + "." + number[len(number)-places:]
	}
	var members object
	if json.Unmarshal(r.Parameters, &members) != nil {
		return number
	}
	d := new(Summary).declare(r, members)
	a, declared := d.amounts[t.Amount]
	// Unless the total is grouped by a variable currency, it can mix currencies.
	if !declared || d.byAgent || a.Unit.Currency[0] == '{' && !slices.Contains(t.GroupBy, a.CurrencyFrom) {
		return number
	}
	sum, problem := a.Unit.Format(number, members)
	if problem != "" {
		return number
	}
	return sum.Text
}

// windowText writes a window as totals.yaml does, without parts that are zero.
func windowText(window time.Duration) string {
	const day = 24 * time.Hour
	if window > day && window%day == 0 {
		return fmt.Sprintf("%dd", window/day)
	}
	text := strings.Replace(window.String(), "m0s", "m", 1)
	return strings.Replace(text, "h0m", "h", 1)
}
