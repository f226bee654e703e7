package kind

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi/canon"
)

// Limits of running totals.
const (
	MaxTotals          = 16 // in one policy
	MaxTotalsBytes     = 16 << 10
	MaxTotalOperations = 32
	MaxTotalGroupBy    = 4
	MaxTotalDecimals   = 9
	MinTotalWindow     = time.Minute
	MaxTotalWindow     = 366 * 24 * time.Hour

	maxTotalName  = 48
	maxTotalField = 128
)

// TotalScope says whose actions share a running total.
type TotalScope string

// The scopes.
const (
	ScopeAgent   TotalScope = "agent"   // the identity that acts
	ScopePerson  TotalScope = "person"  // the root of its delegation chain
	ScopeAccount TotalScope = "account" // the account that it acts in
	ScopeTenant  TotalScope = "tenant"
)

// Period is a calendar period in the tenant's time zone.
type Period string

// The periods. A week starts on Monday.
const (
	PeriodHour  Period = "hour"
	PeriodDay   Period = "day"
	PeriodWeek  Period = "week"
	PeriodMonth Period = "month"
)

// Total declares a running total, which rules read as context.totals.NAME. A field is the name of
// an argument as rules see it, with dots between the names of nested objects.
type Total struct {
	Name       string     `cbor:"1,keyasint"`
	Operations []string   `cbor:"2,keyasint"`           // exact names, sorted
	Amount     string     `cbor:"3,keyasint,omitempty"` // the field to add up; empty counts actions
	Decimals   uint32     `cbor:"4,keyasint,omitzero"`  // the amount is multiplied by 10^Decimals
	GroupBy    []string   `cbor:"5,keyasint,omitempty"` // fields; each combination of values has its own total
	Scope      TotalScope `cbor:"6,keyasint"`
	Period     Period     `cbor:"7,keyasint,omitempty"`
	Window     int64      `cbor:"8,keyasint,omitzero"` // ns: a rolling window, instead of Period
}

// Counts reports whether the total counts an operation.
func (t *Total) Counts(operation string) bool { return slices.Contains(t.Operations, operation) }

// EncodeTotals sorts and checks a policy's totals and returns them as PublishBody.Totals.
func EncodeTotals(totals []Total) ([]byte, error) {
	if len(totals) == 0 {
		return nil, nil
	}
	totals = slices.Clone(totals)
	slices.SortFunc(totals, func(a, b Total) int { return strings.Compare(a.Name, b.Name) })
	for i := range totals {
		totals[i].Operations = slices.Compact(slices.Sorted(slices.Values(totals[i].Operations)))
	}
	if err := checkTotals(totals); err != nil {
		return nil, err
	}
	b, err := canon.Marshal(totals)
	if err != nil {
		return nil, fmt.Errorf("encode totals: %w", err)
	}
	if len(b) > MaxTotalsBytes {
		return nil, invalid("totals", fmt.Sprintf("take %d bytes; the limit is %d", len(b), MaxTotalsBytes))
	}
	return b, nil
}

// DecodeTotals parses and checks PublishBody.Totals, which may be empty.
func DecodeTotals(b []byte) ([]Total, error) {
	if len(b) == 0 {
		return nil, nil
	}
	var totals []Total
	if err := canon.UnmarshalMax(b, &totals, MaxTotalsBytes); err != nil {
		return nil, fmt.Errorf("decode totals: %w", err)
	}
	if err := checkTotals(totals); err != nil {
		return nil, err
	}
	return totals, nil
}

func checkTotals(totals []Total) error {
	if len(totals) == 0 || len(totals) > MaxTotals {
		return invalid("policy", fmt.Sprintf("declares %d totals; the limit is 1 to %d", len(totals), MaxTotals))
	}
	for i := range totals {
		t := &totals[i]
		if !validTotalName(t.Name) {
			return invalid("total", fmt.Sprintf("name %+.64q must have 1 to %d characters of a-z, 0-9 and _, and start with a letter", t.Name, maxTotalName))
		}
		problem := t.problem()
		if i > 0 && totals[i-1].Name >= t.Name {
			problem = "the name is used twice or is out of order"
		}
		if problem != "" {
			return invalid("total", fmt.Sprintf("%q: %s", t.Name, problem))
		}
	}
	return nil
}

// problem returns the first mistake in a declaration, or "".
func (t *Total) problem() string {
	switch {
	case len(t.Operations) == 0 || len(t.Operations) > MaxTotalOperations:
		return fmt.Sprintf("list 1 to %d operations", MaxTotalOperations)
	case t.Decimals > MaxTotalDecimals || t.Decimals > 0 && t.Amount == "":
		return fmt.Sprintf("decimals needs an amount, and is at most %d", MaxTotalDecimals)
	case len(t.GroupBy) > MaxTotalGroupBy:
		return fmt.Sprintf("group by at most %d fields", MaxTotalGroupBy)
	case !slices.Contains([]TotalScope{ScopeAgent, ScopePerson, ScopeAccount, ScopeTenant}, t.Scope):
		return "scope must be agent, person, account or tenant"
	case (t.Period == "") == (t.Window == 0):
		return "set either period or window"
	case t.Window == 0 && !slices.Contains([]Period{PeriodHour, PeriodDay, PeriodWeek, PeriodMonth}, t.Period):
		return "period must be hour, day, week or month; for a duration, set window"
	case t.Period == "" && (t.Window < int64(MinTotalWindow) || t.Window > int64(MaxTotalWindow)):
		return "window must be from 1m to 366d"
	}
	for i, op := range t.Operations {
		if len(op) > MaxOperation || !plain(op) || strings.Contains(op, "*") {
			return fmt.Sprintf("operation %+.64q is not the exact name of an operation", op)
		}
		if i > 0 && t.Operations[i-1] >= op {
			return "operations must be sorted and unique"
		}
	}
	fields := t.GroupBy
	if t.Amount != "" {
		fields = append([]string{t.Amount}, fields...)
	}
	for _, field := range fields {
		if len(field) > maxTotalField || !plain(field) || slices.Contains(strings.Split(field, "."), "") {
			return fmt.Sprintf("field %+.64q is not a name such as amount or invoice.payee", field)
		}
	}
	return ""
}

func validTotalName(name string) bool {
	return name != "" && len(name) <= maxTotalName && 'a' <= name[0] && name[0] <= 'z' &&
		strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789_") == ""
}

const totalPolicyPrefix = "total:"

// TotalPolicy is the policy ID under which an action is denied because a total cannot count it. No
// rule can have such an ID.
func TotalPolicy(name string) string { return totalPolicyPrefix + name }

// TotalHint explains a denial that names a TotalPolicy. It is empty for any other.
func TotalHint(policies []string) string {
	for _, id := range policies {
		if name, ok := strings.CutPrefix(id, totalPolicyPrefix); ok {
			return fmt.Sprintf("the running total %q cannot count the action: its amount is missing, negative, too large or has too many decimals, "+
				"or an argument that it groups by is missing; creto policy explain names the argument", name)
		}
	}
	return ""
}
