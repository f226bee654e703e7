package limits

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestMeterWarnings(t *testing.T) {
	for _, tt := range []struct {
		definition *cretov1.Meter
		want       string
	}{
		{nil, "no meter m is defined"},
		{&cretov1.Meter{Aggregation: "sum"}, ""},
		{&cretov1.Meter{Aggregation: "sum", Property: "tokens"}, "computed from tokens"},
		{&cretov1.Meter{Aggregation: "sum", Kind: "prompt", Property: "tokens"}, ""},
		{&cretov1.Meter{Aggregation: "count", Kind: "prompt"}, ""},
		{&cretov1.Meter{Aggregation: "count"}, "a quota adds the amounts"},
		{&cretov1.Meter{Aggregation: "count", Kind: "approval.request", Standard: true}, "a quota adds the amounts"},
		{&cretov1.Meter{Aggregation: "unique_count", Kind: "login", Property: "user"}, "aggregates by unique_count, but a quota adds"},
		{&cretov1.Meter{Aggregation: "max"}, "aggregates by max"},
		{&cretov1.Meter{Aggregation: "latest"}, "aggregates by latest"},
	} {
		got := strings.Join(Meter{"m", tt.definition}.Warnings(), "\n")
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%v: got %q, want %q", tt.definition, got, tt.want)
		}
	}
}

func TestRestart(t *testing.T) {
	monthly := kind.QuotaBody{Meter: "a", Period: kind.Month}
	for text, want := range map[string]string{
		"a 1/week":  "the limit per week counts from now on: it omits what was used so far under the limit per month",
		"a 1/month": "",
		"b 1/week":  "",
	} {
		meter, limit, _ := strings.Cut(text, " ")
		l, err := Parse(meter, limit)
		if got := Restart(&l.Quota, []kind.QuotaBody{monthly}); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}
