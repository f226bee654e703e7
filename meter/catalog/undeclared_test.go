package catalog

import (
	"errors"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func TestQuestionsFailIfEventsOmittedTheirDimension(t *testing.T) {
	f, org, team := measured(t)
	used := []verify.Quantity{{Meter: "tok", N: 1}}
	report := func(declared ...string) {
		dims, _ := dimension.Declared{"tok": declared}.Split(used, []kind.Dim{{Name: "model", Value: "c"}, {Name: "user", Value: "w"}})
		s := f.Event(f.Authority, kind.Usage, kind.UsageBody{Quantities: used, Dims: dims})
		s.Event.Account = org
		f.Accepted(f.Submit(s)...)
		f.Advance(time.Minute)
	}
	report("model")
	declaredAt := f.Now
	report("model", "user")
	f.Accepted(f.Submit(f.Event(f.Authority, kind.MeterDefine, kind.MeterBody{Name: "users", Version: 1, Unit: "x", Aggregation: kind.UniqueCount, Property: "user"}))...)
	is := func(name, value string) []kind.Filter {
		return []kind.Filter{{Dimension: name, Values: []string{value}}}
	}
	for name, tt := range map[string]struct {
		Question
		want string // empty for the error
	}{
		"group":               {Question{Meter: "tok", GroupBy: []string{"user"}}, ""},
		"filter":              {Question{Meter: "tok", Filters: is("user", "x")}, ""},
		"later meter":         {Question{Meter: "users"}, ""},
		"declared group":      {Question{Meter: "tok", GroupBy: []string{"model"}}, "a=40/2; b=20/1; c=2/2"},
		"after declaring":     {Question{Meter: "tok", GroupBy: []string{"user"}, From: declaredAt}, "w=1/1"},
		"filtered out anyway": {Question{Meter: "tok", GroupBy: []string{"user"}, Filters: is("model", "a")}, "x=40/2"},
		"another account":     {Question{Meter: "tok", GroupBy: []string{"user"}, Accounts: []nhi.ID{team}}, "x=30/1; y=20/1"},
	} {
		got, err := ask(t, f, tt.Question)
		if e, undeclared := errors.AsType[*UndeclaredError](err); got != tt.want || tt.want == "" && (!undeclared || e.Dimension != "user") {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, tt.want)
		}
	}
}
