package catalog

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

// measured has two accounts that used two models over two days.
func measured(t *testing.T) (f *ledgertest.Fixture, org, team nhi.ID) {
	t.Helper()
	f = newFixture(t)
	org, team = ledgertest.ID("org"), ledgertest.ID("team")
	f.Accepted(f.Submit(f.Event(f.Authority, kind.Account, kind.AccountBody{ID: org, Type: "org"}))...)
	f.Accepted(f.Submit(f.Event(f.Authority, kind.Account, kind.AccountBody{ID: team, Parent: org, Type: "team"}))...)
	f.Accepted(f.Submit(f.Event(f.Authority, kind.Set, kind.QuotaBody{Account: f.Tenant, Meter: "tok", Period: kind.Total, Limit: 1000, Mode: kind.Block}))...)
	for _, u := range []struct {
		account     nhi.ID
		n           uint64
		model, user string
	}{{org, 10, "a", "x"}, {team, 20, "b", "y"}, {team, 5000, "b", "z"}, {team, 30, "a", "x"}} { // the third is refused
		f.Advance(16 * time.Hour)
		s := f.Event(f.Authority, kind.Usage, kind.UsageBody{
			Quantities: []verify.Quantity{{Meter: "tok", N: u.n}}, Dims: []kind.Dim{{Name: "model", Value: u.model}, {Name: "user", Value: u.user}},
		})
		s.Event.Account = u.account
		f.Submit(s)
	}
	return f, org, team
}

func ask(t *testing.T, f *ledgertest.Fixture, q Question) (string, error) {
	t.Helper()
	s := f.Read()
	defer s.Close()
	tenant, err := s.Tenant(f.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	a, err := Measure(t.Context(), meter.New(), s, tenant, q, f.Now)
	if err != nil {
		return "", err
	}
	var out []string
	for _, r := range a.Rows {
		value, _ := r.Value().Decimal(a.Definition.Scale)
		line := fmt.Sprintf("%s=%s/%d", strings.Join(r.Group, ","), value, r.Count())
		if q.Window != 0 || q.Minutes {
			line = time.Unix(0, r.From).UTC().Format(time.DateOnly) + " " + line
		}
		out = append(out, line)
	}
	if !a.Whole {
		out = append(out, "not whole")
	}
	if a.Until != 0 {
		out = append(out, "until "+time.Unix(0, a.Until).UTC().Format(time.DateTime))
	}
	return strings.Join(out, "; "), nil
}

func TestMeasure(t *testing.T) {
	f, org, team := measured(t)
	define := func(b kind.MeterBody) {
		t.Helper()
		b.Unit, b.Version = "x", max(b.Version, 1)
		f.Accepted(f.Submit(f.Event(f.Authority, kind.MeterDefine, b))...)
	}
	define(kind.MeterBody{Name: "users", Aggregation: kind.UniqueCount, Property: "user"})
	define(kind.MeterBody{Name: "calls", Aggregation: kind.Count, Property: "tok", Filters: []kind.Filter{{Dimension: "model", Values: []string{"a"}}}})
	define(kind.MeterBody{Name: "most", Aggregation: kind.Max, Property: "tok"})
	define(kind.MeterBody{Name: "accounts", Aggregation: kind.Count, Kind: kind.Account})
	for _, c := range []struct {
		name string
		q    Question
		want string
	}{
		{"a name without a definition", Question{Meter: "tok"}, "=60/3"},
		{"by model", Question{Meter: "tok", GroupBy: []string{"model"}}, "a=40/2; b=20/1"},
		{"by day", Question{Meter: "tok", Window: kind.Day}, "2026-01-01 =10/1; 2026-01-02 =20/1; 2026-01-03 =30/1"},
		{"by day of another place", Question{Meter: "tok", Window: kind.Day, Zone: "UTC"}, "2026-01-01 =10/1; 2026-01-02 =20/1; 2026-01-03 =30/1"},
		{"by minute", Question{Meter: "tok", Minutes: true}, "2026-01-01 =10/1; 2026-01-02 =20/1; 2026-01-03 =30/1"},
		{"of an account and below", Question{Meter: "tok", Accounts: []nhi.ID{org}}, "=60/3"},
		{"below only", Question{Meter: "tok", Accounts: []nhi.ID{team}, GroupBy: []string{"user", "model"}}, "x,a=30/1; y,b=20/1"},
		{"below any of several, once", Question{Meter: "tok", Accounts: []nhi.ID{team, org}}, "=60/3"},
		{"filtered", Question{Meter: "tok", Filters: []kind.Filter{{Dimension: "user", Values: []string{"y", "z"}}}}, "=20/1"},
		{"values of a dimension", Question{Meter: "users"}, "=2/3"},
		{"events that pass", Question{Meter: "calls"}, "=2/2"},
		{"the largest of another quantity", Question{Meter: "most", Accounts: []nhi.ID{team}}, "=30/2"},
		{"events of another kind", Question{Meter: "accounts"}, "=2/2"},
		{"of an agent", Question{Meter: "most", Agent: f.Authority.ID}, "=30/3"},
		{"of another agent", Question{Meter: "most", Agent: nhi.ID{1}}, ""},
		{"of another agent, by sums", Question{Meter: "tok", Agent: nhi.ID{1}}, ""},
		{"more leaves than a call reads", Question{Meter: "users", most: 1, Progress: func(_, _ uint64) error { return nil }}, "=2/3"},
		{"more events than a call reads", Question{Meter: "accounts", most: 1, Progress: func(_, _ uint64) error { return nil }}, "=2/2"},
		{"nothing", Question{Meter: "other"}, ""},
	} {
		got, err := ask(t, f, c.q)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.name, diff)
		}
	}
}

// The sum of the events is the sum that the meter keeps, leases included.
func TestMeasureAgreesWithUsage(t *testing.T) {
	f, org, _ := measured(t)
	s := f.Event(f.Authority, kind.Reserve, kind.ReserveBody{Meter: "tok", Want: 100, TTL: int64(time.Hour)})
	s.Event.Account = org
	lease := f.Accepted(f.Submit(s)...).Index
	f.Accepted(f.Submit(f.Event(f.Authority, kind.Settle, kind.SettleBody{Lease: lease, Amount: 7, From: 0, To: 1}))...)
	f.Accepted(f.Submit(f.Event(f.Authority, kind.Close, kind.CloseBody{Lease: lease, Spent: 9}))...)
	got, err := ask(t, f, Question{Meter: "tok", Accounts: []nhi.ID{org}})
	var sum, count uint64
	f.WithView(f.Tenant, func(v ledger.View) {
		u, err := meter.New().QueryUsage(v, meter.UsageQuery{Account: org, Meter: "tok", From: 1, To: f.Now + int64(time.Hour)}, f.Now)
		if err != nil || len(u.Rows) != 1 {
			t.Fatalf("got %+v, %v", u, err)
		}
		sum, count = u.Rows[0].Sum, u.Rows[0].Count
	})
	if want := fmt.Sprintf("=%d/%d", sum, count); err != nil || got != want || sum != 69 {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

// Sums by the hour and the events themselves give the same, also after a team has moved, and for hours that are not whole.
func TestSumsAreThoseOfEvents(t *testing.T) {
	f, org, team := measured(t)
	f.Accepted(f.Submit(f.Event(f.Authority, kind.MeterDefine, kind.MeterBody{Name: "calls", Version: 1, Unit: "x", Aggregation: kind.Count, Property: "tok"}))...)
	check := func() {
		t.Helper()
		start := ledgertest.Start.UnixNano()
		for _, q := range []Question{
			{Meter: "tok"}, {Meter: "calls"}, {Meter: "tok", Accounts: []nhi.ID{org}}, {Meter: "tok", Accounts: []nhi.ID{team}, Window: kind.Day}, {Meter: "calls", Window: kind.Hour},
			{Meter: "tok", Window: kind.Week}, {Meter: "tok", Window: kind.Month}, {Meter: "tok", From: start + int64(17*time.Hour), To: start + int64(40*time.Hour)},
			{Meter: "tok", From: start + int64(16*time.Hour+time.Minute), To: f.Now}, {Meter: "none"},
		} {
			got, err := ask(t, f, q)
			if err != nil {
				t.Fatal(err)
			}
			q.most = MaxLeaves
			want, err := ask(t, f, q)
			if err != nil || got != want || got == "" && q.Meter != "none" {
				t.Errorf("%+v: got %q, %v, want %q", q, got, err, want)
			}
		}
	}
	check()
	other := ledgertest.ID("other")
	f.Accepted(f.Submit(f.Event(f.Authority, kind.Account, kind.AccountBody{ID: other, Type: "org"}))...)
	f.Accepted(f.Submit(f.Event(f.Authority, kind.MoveAccount, kind.MoveAccountBody{Account: team, Parent: other}))...)
	check()
}

// A question that would read too much is answered up to where it stopped, and says so; the rest is another question.
func TestMeasureSaysWhereItEnds(t *testing.T) {
	f, _, _ := measured(t)
	first := f.Stored(0).Leaf.Index
	var uses []int64
	for i := first; len(uses) < 4; i++ {
		if l := f.Stored(i).Leaf; l.Kind == kind.Usage {
			uses = append(uses, l.Time)
		}
	}
	q := Question{Meter: "tok", GroupBy: []string{"model"}, From: uses[0], most: 2}
	got, err := ask(t, f, q)
	if want := "a=10/1; b=20/1; until " + time.Unix(0, uses[2]).UTC().Format(time.DateTime); err != nil || got != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	q.From = uses[2]
	if got, err = ask(t, f, q); err != nil || got != "a=30/1" {
		t.Errorf("the rest: got %q, %v, want a=30/1", got, err)
	}
}

// Quantities of different scales are never added up.
func TestMeasureRefuses(t *testing.T) {
	f, _, _ := measured(t)
	before := f.Now
	b := kind.MeterBody{Name: "tok", Version: 1, Unit: "token", Scale: 3, Aggregation: kind.Sum}
	changed := f.Accepted(f.Submit(f.Event(f.Authority, kind.MeterDefine, b))...)
	_, err := ask(t, f, Question{Meter: "tok"})
	if scale, ok := errors.AsType[*ScaleError](err); !ok || scale.Index != changed.Index {
		t.Errorf("across a change of scale: got %v, want leaf %d named", err, changed.Index)
	}
	if got, err := ask(t, f, Question{Meter: "tok", To: before}); err != nil || got != "=60/3" {
		t.Errorf("before it: got %s, %v, want 60", got, err)
	}
	if got, err := ask(t, f, Question{Meter: "tok", From: changed.Time}); err != nil || got != "" {
		t.Errorf("after it: got %s, %v, want nothing", got, err)
	}
	f.Accepted(f.Submit(f.Event(f.Authority, kind.MeterDefine, kind.MeterBody{Name: "level", Version: 1, Unit: "seat", Aggregation: kind.WeightedSum}))...)
	for name, q := range map[string]Question{
		"levels by day": {Meter: "level", Window: kind.Day}, "time backwards": {Meter: "tok", From: 5, To: 5}, "no name": {Meter: "No"},
	} {
		if _, err := ask(t, f, q); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

// The day on which summer time begins has 23 hours. In UTC, Berlin's days begin on the day before.
func TestDaysOfAQuestionFollowSummerTime(t *testing.T) {
	lane.Reads(t, "meter/testdata")
	f := newFixture(t)
	rules, err := os.ReadFile("../testdata/Europe_Berlin.tzif")
	if err != nil {
		t.Fatal(err)
	}
	f.Accepted(f.Submit(f.SystemEvent(f.Admin, kind.Zone, kind.ZoneBody{Zone: "Europe/Berlin", Rules: rules}))...)
	for i, hour := range []int{-2, -1, 21, 22} {
		f.Advance(time.Date(2026, 3, 29, hour, 30, 0, 0, time.UTC).Sub(time.Unix(0, f.Now)))
		s := f.Event(f.Authority, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "tok", N: 1 << i}}})
		s.Event.Account = f.Tenant
		f.Accepted(f.Submit(s)...)
	}
	got, err := ask(t, f, Question{Meter: "tok", Window: kind.Day, Zone: "Europe/Berlin"})
	if want := "2026-03-27 =1/1; 2026-03-28 =6/2; 2026-03-29 =8/1"; err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

// A definition with a scale stands in a question's way only if the name was used before it.
func TestScaleOfAFirstDefinition(t *testing.T) {
	f, org, _ := measured(t)
	use := func(name string) {
		s := f.Event(f.Authority, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: name, N: 1501}}})
		s.Event.Account = org
		f.Accepted(f.Submit(s)...)
	}
	for _, tt := range []struct {
		name  string
		early bool
		pause time.Duration
	}{{"a", false, 0}, {"b", false, time.Hour}, {"c", true, 0}, {"d", true, time.Hour}} {
		if tt.early {
			use(tt.name)
		}
		f.Advance(tt.pause)
		f.Accepted(f.Submit(f.Event(f.Authority, kind.MeterDefine, kind.MeterBody{Name: tt.name, Version: 1, Unit: "GB", Scale: 3, Aggregation: kind.Sum}))...)
		f.Advance(tt.pause)
		use(tt.name)
		for _, most := range []uint64{0, MaxLeaves} { // by sums, and by events
			got, err := ask(t, f, Question{Meter: tt.name, most: most})
			if _, mixed := errors.AsType[*ScaleError](err); mixed != tt.early || !mixed && got != "=1.501/1" {
				t.Errorf("%+v, %d leaves: got %q, %v, want 1.501 unless it was used early", tt, most, got, err)
			}
		}
	}
}
