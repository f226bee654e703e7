package cost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/lane"
)

func newTestRollups(t *testing.T) *Rollups {
	r := NewRollups(filepath.Join(t.TempDir(), "rollups"), slog.New(slog.DiscardHandler))
	r.minLeaves = 2
	return r
}

func (s *Rollups) files() []string {
	names, _ := filepath.Glob(filepath.Join(s.dir, "*")) // the pattern is valid
	return names
}

// query returns the answer as JSON, or the error.
func (h *house) query(q Question) (string, error) {
	h.T.Helper()
	s := h.Read()
	defer s.Close()
	t, err := s.Tenant(h.Tenant)
	if err != nil {
		h.T.Fatal(err)
	}
	a, err := Query(context.Background(), s, t, q, h.Now)
	if err != nil {
		return "", err
	}
	text, err := json.MarshalIndent(a, "", " ")
	if err != nil {
		h.T.Fatal(err)
	}
	return string(text), nil
}

// checkRollups compares the answers with and without rollups, and reports whether there is one.
func (h *house) checkRollups(r *Rollups, q Question) bool {
	h.T.Helper()
	want, wantErr := h.query(q)
	q.Rollups = r
	got, err := h.query(q)
	if fmt.Sprint(err) != fmt.Sprint(wantErr) || got != want {
		h.T.Fatalf("%+v: got error %v, want %v; answer (-scan +rollups):\n%s", q, err, wantErr, cmp.Diff(want, got))
	}
	return err == nil
}

var rollupMeters = slices.Concat(optionMeters, []kind.MeterBody{
	{Name: "peak", Aggregation: kind.Max},
	{Name: "last", Aggregation: kind.Latest},
	{Name: "mean", Aggregation: kind.Average},
	{Name: "held", Aggregation: kind.WeightedSum},
	{Name: "users", Aggregation: kind.UniqueCount, Property: "user"},
	{Name: "calls", Aggregation: kind.Count},
	{Name: "some", Aggregation: kind.Sum, Filters: []kind.Filter{{Dimension: "user", Values: []string{"u1", "u2"}}}},
})

// history commits random events.
type history struct {
	*house
	rand     *rand.Rand
	versions map[string]uint32
	reports  []uint64 // that can be reversed
	forged   []uint64 // that can be voided
	imports  int
	leases   int
	mapped   bool
	changes  map[string]int // counts the events that change the cost of earlier ones
}

// forge commits usage with an invalid signature, which Apply does not check.
func (h *history) forge() {
	forger := h.Register(fmt.Sprint("forger ", h.Now), registry.Agent) // a dispute suspends it
	s := h.Under(h.Delegate(nil, h.ada, forger, nil), forger, kind.Usage, h.blue, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "messages", N: 3}}})
	e, err := nhi.DecodeEnvelope(h.Sign(s))
	if err != nil {
		h.T.Fatal(err)
	}
	e.Signature[100] ^= 1
	raw, err := e.Encode()
	if err != nil {
		h.T.Fatal(err)
	}
	h.forged = append(h.forged, h.Accepted(h.SubmitSigned(h.Tenant, 1, raw)...).Index)
}

// void disputes the oldest forged event.
func (h *history) void() {
	if res := h.Apply(&ledger.Command{Type: ledger.CommandDispute, Tenant: h.Tenant, Index: h.forged[0]}).(ledger.DisputeResult); !res.Void {
		h.T.Fatalf("got %+v, want a void leaf", res)
	}
	h.forged, h.changes["void"] = h.forged[1:], h.changes["void"]+1
}

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

func (h *history) define(m kind.MeterBody) {
	h.versions[m.Name]++
	m.Version, m.Unit, m.Scale = h.versions[m.Name], "u", uint8(h.rand.IntN(2))
	if m.Property == "" {
		m.Property = "n"
	}
	if m.Aggregation == kind.Count || m.Aggregation == kind.UniqueCount {
		m.Scale = 0
	}
	h.ok(m, kind.MeterDefine)
}

func (h *history) step() {
	r := h.rand
	switch n := r.IntN(100); {
	case n < 50:
		h.reports = append(h.reports, h.report(r, false, 0).index)
	case n < 70:
		h.use(h.below, h.bot, pick(r, h.org, h.red, h.blue), pick(r, "llm_tokens_input", "messages", "disk"), r.Uint64N(90), pick(r, "s", "l", ""))
	case n < 72:
		h.forge()
	case n < 73 && len(h.forged) > 0:
		h.void()
	case n < 74:
		move := kind.MoveAccountBody{Account: h.blue, Parent: pick(r, nhi.ID{}, h.org, h.red)}
		if h.Submit(h.Event(h.Authority, kind.MoveAccount, move))[0].Outcome.Accepted() {
			h.changes["move"]++
		}
	case n < 75 && h.leases > 0 && !h.mapped: // live has reported usage for the unknown ID
		h.ok(kind.CustomerBody{ID: h.red, Account: h.red, Currency: "EUR", Externals: []nhi.Digest{h.unknown}}, kind.CustomerSet)
		h.mapped, h.changes["mapping"] = true, h.changes["mapping"]+1
	case n < 78:
		h.imports++
		h.report(r, true, h.imports)
	case n < 80:
		h.define(pick(r, rollupMeters...))
	case n < 83 && h.leases < 4:
		h.leases++
		h.live()
	case n < 87 && len(h.reports) > 0:
		i := r.IntN(len(h.reports))
		s := h.Event(h.Authority, kind.Reverse, kind.ReverseBody{Index: h.reports[i], Reason: "wrong"})
		s.Event.Account = h.red
		h.Submit(s) // fails once the report is pruned or too old
		h.reports = slices.Delete(h.reports, i, i+1)
	case n < 93:
		h.Advance(time.Duration(r.Int64N(int64(time.Hour))))
	case n < 97:
		h.Advance(time.Duration(r.Int64N(int64(20 * time.Hour))))
	default:
		h.Advance(time.Unix(0, h.Now).Truncate(time.Hour).Add(time.Hour).Sub(time.Unix(0, h.Now)))
	}
}

func (h *history) randomBook() *price.Book {
	r := h.rand
	charges := []string{
		`{"id":"small","meter":"llm_tokens_input","where":{"model":["s"]},"tiers":[{"up_to":"100","price":"0.01"},{"price":"1","per":"300"}]}`,
		`{"id":"cpu","meter":"sandbox_cpu_ns","tiers":[{"price":"0.07","per":"3"}]}`,
		`{"id":"ask","meter":"approvals","tiers":[{"price":"2"}]}`,
		pick(r, `{"id":"mail","meter":"messages","tiers":[{"price":"1"}]}`,
			`{"id":"mail","meter":"messages","tiers":[{"up_to":"50","price":"1"},{"price":"0.1"}],"event":{"fee":"0.10","maximum":"7"}}`),
	}
	for _, m := range rollupMeters {
		if r.IntN(2) == 0 && (!m.Recurring || r.IntN(8) == 0) {
			charges = append(charges, fmt.Sprintf(`{"id":%[1]q,"meter":%[1]q,"unit":"u",%s"tiers":[{"up_to":"9","price":"2"},{"price":"1","per":"7"}]}`,
				m.Name, pick(r, "", `"group_by":["user"],`, `"where":{"user":["u0","u1"]},`)))
		}
	}
	h.priceBy(charges...)
	return h.book
}

func (h *history) randomQuestion(books []*price.Book) Question {
	r := h.rand
	at := func() int64 {
		t := time.Unix(0, h.begin+r.Int64N(h.Now-h.begin))
		return t.Truncate(pick(r, 1, time.Hour, day)).UnixNano()
	}
	q := Question{
		Book: pick(r, books...), From: pick(r, 0, at(), at()), Account: pick(r, nhi.ID{}, h.org, h.red),
		Link: pick(r, nhi.LinkID{}, nhi.LinkID{}, h.below.ID), Agent: pick(r, nhi.ID{}, nhi.ID{}, h.boss.ID),
		GroupBy: pick(r, nil, []string{"model"}, []string{"model"}, []string{"user", "model"}),
	}
	if to := at(); to > q.From {
		q.To = to
	}
	// The attribution changes as the log grows, so a rollup must not contain it.
	q.Spenders = map[string]func(ledger.View, *nhi.Event) (nhi.ID, nhi.LinkID, bool){
		kind.Settle: func(v ledger.View, _ *nhi.Event) (nhi.ID, nhi.LinkID, bool) {
			return h.boss.ID, h.top.ID, v.NextIndex()%2 == 0
		},
	}
	return q
}

// The histories share one directory and their tenant, as a node's do before and after a restore.
func TestRollupsEqualScan(t *testing.T) {
	lane.Volume(t)
	rollups := newTestRollups(t)
	asked, answered, changes := 0, 0, make(map[string]int)
	for seed := range uint64(4) {
		h := &history{house: newHouseAt(t, ledger.SupportedLevel), rand: rand.New(rand.NewPCG(seed, 19)), versions: make(map[string]uint32), changes: changes}
		for _, m := range rollupMeters {
			h.define(m)
		}
		books := []*price.Book{h.randomBook(), h.randomBook(), h.randomBook()}
		var questions []Question
		for range 8 {
			for range 30 {
				h.step()
			}
			for range 4 {
				questions = append(questions, h.randomQuestion(books))
			}
			for _, q := range questions {
				if asked++; h.checkRollups(rollups, q) {
					answered++
				}
			}
		}
	}
	if files := len(rollups.files()); answered < asked*3/4 || files < 50 {
		t.Errorf("%d of %d questions were answered, from %d rollups: the test covers too little", answered, asked, files)
	}
	if len(changes) != 3 {
		t.Errorf("got %v, want voids, moves and mappings", changes)
	}
}

// useDaily commits n reports of the given size on each of some days.
func (h *house) useDaily(days, n int, size uint64) {
	for range days {
		events := make([]ledgertest.Signed, n)
		for i := range events {
			events[i] = h.Event(h.Authority, kind.Usage, kind.UsageBody{
				Quantities: []verify.Quantity{{Meter: kind.TokensInput, N: size}}, Dims: []kind.Dim{{Name: "user", Value: fmt.Sprint(i)}},
			})
			events[i].Event.Account = h.red
		}
		for batch := range slices.Chunk(events, 256) {
			h.Accepted(h.SubmitBatch(batch...)...)
		}
		h.Advance(day)
	}
}

func TestRollupsResumeAndSurviveRestart(t *testing.T) {
	h, rollups := newHouse(t), newTestRollups(t)
	h.useDaily(1, 3*scan.Step, 2)
	stop := errors.New("stop")
	q := Question{Book: h.book, Progress: func(uint64, uint64) error { return stop }} // after scan.Step leaves
	attempts := 0
	for err := stop; err != nil; attempts++ {
		if attempts == 10 || !errors.Is(err, stop) {
			t.Fatalf("attempt %d: %v", attempts, err)
		}
		q.Rollups = NewRollups(rollups.dir, rollups.log)
		_, err = h.query(q)
	}
	if attempts != 4 {
		t.Errorf("got %d attempts, want 4", attempts)
	}
	h.checkRollups(rollups, Question{Book: h.book})
}

func TestRollupsAreRebuilt(t *testing.T) {
	for name, spoil := range map[string]func(*testing.T, *Rollups) error{
		"deleted": func(_ *testing.T, r *Rollups) error { return os.RemoveAll(r.dir) },
		"unwritable": func(_ *testing.T, r *Rollups) error {
			return errors.Join(os.RemoveAll(r.dir), os.WriteFile(r.dir, nil, 0o600))
		},
		"truncated": func(_ *testing.T, r *Rollups) error { return os.Truncate(r.files()[0], 2) },
		"swapped":   func(_ *testing.T, r *Rollups) error { return os.Rename(r.files()[0], r.files()[1]) },
		"of another history": func(t *testing.T, r *Rollups) error {
			other := newHouse(t)
			other.useDaily(3, 10, 5)
			other.checkRollups(r, Question{Book: other.book})
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, rollups := newHouse(t), newTestRollups(t)
			h.useDaily(3, 10, 2)
			h.checkRollups(rollups, Question{Book: h.book})
			if err := spoil(t, rollups); err != nil {
				t.Fatal(err)
			}
			h.checkRollups(rollups, Question{Book: h.book})
		})
	}
}

func TestRollupsAreBounded(t *testing.T) {
	h, rollups := newHouse(t), newTestRollups(t)
	rollups.maxBytes = 8 << 10
	h.useDaily(30, 3, 2)
	h.checkRollups(rollups, Question{Book: h.book})
	var size int64
	for _, name := range rollups.files() {
		f, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		size += f.Size()
	}
	if size == 0 || size > rollups.maxBytes {
		t.Errorf("got %d bytes of rollups, want 1 to %d", size, rollups.maxBytes)
	}
}

func TestRollupsOfPrunedLeaves(t *testing.T) {
	h, rollups := newHouse(t), newTestRollups(t)
	h.ok(&ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 90}}}, ledger.KindRetentionSet)
	h.useDaily(2, 10, 2)
	h.Advance(91 * day)
	h.useDaily(3, 10, 2)
	h.checkRollups(rollups, Question{Book: h.book})
	h.Certify()
	if n := h.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: h.Tenant, Class: ledger.RetainUsage}).(ledger.PruneResult).Pruned; n != 20 {
		t.Fatalf("pruned %d leaves, want 20", n)
	}
	h.checkRollups(rollups, Question{Book: h.book})
	s, tenant := h.state()
	for from, events := range map[int64]uint64{0: 30, h.Now - int64(60*time.Hour): 20} {
		if a, err := Query(t.Context(), s, tenant, Question{Book: h.book, From: from}, h.Now); err != nil || a.Whole != (from != 0) || a.Charges[1].Events != events {
			t.Errorf("from %d: got %+v, %v, want %d events, and Whole only after the pruned ones", from, a, err, events)
		}
	}
	if err := rollups.Sweep(s); err != nil {
		t.Fatal(err)
	}
	if left := rollups.files(); len(left) != 3 {
		t.Errorf("got rollups %q, want those of the last three days", left)
	}
}
