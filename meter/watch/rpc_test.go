package watch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// house is a tenant with two teams in one organisation, whose log is followed while it grows.
type house struct {
	*ledgertest.Fixture
	org, red, blue nhi.ID
	service        *service
}

func newHouse(t testing.TB) *house {
	t.Helper()
	m := meter.New()
	h := &house{org: ledgertest.ID("org"), red: ledgertest.ID("red"), blue: ledgertest.ID("blue")}
	h.Fixture = ledgertest.NewWith(t, ledgertest.Options{Level: 2, Kinds: slices.Concat(m.Kinds(), customer.New(m).Kinds()), Config: func(c *ledger.Config) {
		c.Tree = func(v ledger.View) registry.Tree { return meter.Tree{View: v} }
	}})
	h.service = &service{meter: m, logs: logs{h.Fixture}, pacing: pacing{rest: time.Microsecond, beat: time.Hour, patience: time.Minute}}
	h.admit(kind.Account, kind.AccountBody{ID: h.org, Type: "org"})
	h.admit(kind.Account, kind.AccountBody{ID: h.red, Parent: h.org, Type: "team"})
	h.admit(kind.Account, kind.AccountBody{ID: h.blue, Parent: h.org, Type: "team"})
	return h
}

func (h *house) admit(k string, body any) ledger.EventResult {
	h.T.Helper()
	return h.Accepted(h.Submit(h.Event(h.Authority, k, body))...)
}

func (h *house) use(account nhi.ID, name string, n uint64) ledger.EventResult {
	h.T.Helper()
	s := h.Event(h.Authority, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: name, N: n}}})
	s.Event.Account = account
	return h.Submit(s)[0]
}

// logs are read beside the goroutine that the fixture belongs to.
type logs struct{ f *ledgertest.Fixture }

func (l logs) Snapshot(_ context.Context, tenant nhi.ID, _ cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error {
	s, err := l.f.Log.Read()
	if err != nil {
		return err
	}
	defer s.Close()
	t, err := s.Tenant(tenant)
	if err != nil {
		return err
	}
	head, err := s.Head(t.Slot)
	if err != nil {
		return err
	}
	return ledger.Guard(func() error { return fn(s, t, &cretov1.ReadInfo{TreeSize: head.Size, TimeNs: s.Time()}) })
}

func (l logs) Changed(context.Context, nhi.ID) <-chan struct{} { return l.f.Log.Applied() }

// reader is the caller's end of a stream.
type reader struct {
	grpc.ServerStream
	ctx  context.Context
	sent chan *cretov1.WatchResponse
}

func (r *reader) Context() context.Context { return r.ctx }

func (r *reader) SendHeader(metadata.MD) error { return nil }

func (r *reader) Send(m *cretov1.WatchResponse) error {
	select {
	case r.sent <- m:
		return nil
	case <-r.ctx.Done():
		return r.ctx.Err()
	}
}

// watch begins a stream that ends with the test.
func (h *house) watch(req *cretov1.WatchRequest) (messages func(n int) []string) {
	h.T.Helper()
	req.Tenant = h.Tenant[:]
	ctx, cancel := context.WithCancel(h.T.Context())
	r := &reader{ctx: ctx, sent: make(chan *cretov1.WatchResponse)}
	ended := make(chan error, 1)
	go func() { ended <- h.service.Watch(req, r) }()
	h.T.Cleanup(func() {
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			h.T.Errorf("stream: got %v, want it ended by its caller", err)
		}
	})
	return func(n int) (out []string) {
		h.T.Helper()
		for range n {
			select {
			case m := <-r.sent:
				out = append(out, h.text(m))
			case err := <-ended:
				ended <- err
				h.T.Fatalf("stream ended after %q: %v", out, err)
			case <-time.After(time.Minute):
				h.T.Fatalf("got %q, want %d messages", out, n)
			}
		}
		return out
	}
}

func (h *house) name(id []byte) string {
	for name, a := range map[string]nhi.ID{"tenant": h.Tenant, "org": h.org, "red": h.red, "blue": h.blue} {
		if string(id) == string(a[:]) {
			return name
		}
	}
	return fmt.Sprintf("%x", id)
}

// text is a message in one line.
func (h *house) text(m *cretov1.WatchResponse) string {
	parts := []string{fmt.Sprint(m.GetIndex())}
	if m.GetKind() != "" {
		parts = append(parts, m.GetKind(), h.name(m.GetAccount()))
	}
	for _, q := range m.GetUsed() {
		parts = append(parts, fmt.Sprintf("used %s=%d", q.GetMeter(), q.GetN()))
	}
	if r := m.GetRefused(); r != nil {
		parts = append(parts, fmt.Sprintf("refused %s=%d of %d at %s", r.GetMeter(), r.GetWant(), r.GetRemaining(), h.name(r.GetAccount())))
	}
	if t := m.GetThreshold(); t != nil {
		parts = append(parts, fmt.Sprintf("%s=%d reached %d%% of %d at %s", t.GetMeter(), t.GetUsed(), t.GetPercent(), t.GetLimit(), h.name(t.GetAccount())))
	}
	for _, c := range m.GetCounters() {
		parts = append(parts, fmt.Sprintf("left %s/%s=%d-%d at %s", c.GetMeter(), c.GetPeriod(), c.GetRemaining(), c.GetOpen(), h.name(c.GetAccount())))
	}
	return strings.Join(parts, " ")
}

func want(t *testing.T, got []string, lines ...string) {
	t.Helper()
	if diff := cmp.Diff(lines, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A stream says what each leaf has changed at the account and below, and what others leave of the quotas above it.
func TestWatch(t *testing.T) {
	h := newHouse(t)
	h.admit(kind.Set, kind.QuotaBody{Account: h.org, Meter: "tok", Period: kind.Total, Limit: 100, Mode: kind.Block, Thresholds: []uint16{50}})
	at := h.admit(kind.Set, kind.QuotaBody{Account: h.red, Meter: "tok", Period: kind.Day, Limit: 60, Mode: kind.Block}).Index
	next := h.watch(&cretov1.WatchRequest{Account: h.red[:]})
	want(t, next(1), fmt.Sprintf("%d left tok/day=60-0 at red left tok/total=100-0 at org", at))

	i := h.use(h.red, "tok", 5).Index
	want(t, next(1), fmt.Sprintf("%d usage red used tok=5 left tok/day=55-0 at red left tok/total=95-0 at org", i))

	h.use(h.blue, "other", 1) // concerns nobody here
	i = h.use(h.blue, "tok", 45).Index
	// The threshold is reached at an account above: that its quota has less left is all that there is to say.
	want(t, next(1), fmt.Sprintf("%d left tok/total=50-0 at org", i+1))

	i = h.use(h.red, "tok", 51).Index
	want(t, next(1), fmt.Sprintf("%d usage red refused tok=51 of 50 at org", i))

	s := h.Event(h.Authority, kind.Reserve, kind.ReserveBody{Meter: "tok", Want: 20, TTL: int64(time.Hour)})
	s.Event.Account = h.red
	lease := h.Accepted(h.Submit(s)...).Index
	want(t, next(1), fmt.Sprintf("%d quota.reserve red left tok/day=35-20 at red left tok/total=30-20 at org", lease))
	i = h.admit(kind.Close, kind.CloseBody{Lease: lease, Spent: 3}).Index
	want(t, next(1), fmt.Sprintf("%d quota.close red used tok=3 left tok/day=52-0 at red left tok/total=47-0 at org", i))

	i = h.admit(kind.Raise, kind.RaiseBody{Account: h.red, Meter: "tok", Period: kind.Day, By: 10, Until: h.Now + int64(time.Hour), Reason: "more"}).Index
	want(t, next(1), fmt.Sprintf("%d quota.raise red left tok/day=62-0 at red", i))
}

// Whoever watches all gets usage under ids of other systems where it was charged, thresholds, and what each subject and meter is asked for.
func TestWatchTenant(t *testing.T) {
	h := newHouse(t)
	h.admit(kind.Set, kind.QuotaBody{Account: h.org, Meter: "tok", Period: kind.Total, Limit: 100, Mode: kind.Block, Thresholds: []uint16{50}})
	h.admit(kind.CustomerSet, kind.CustomerBody{ID: nhi.ID{5}, Account: h.blue, Currency: "EUR", Externals: []nhi.Digest{kind.External(h.Tenant, kind.ExternalCustomer, "cus")}})
	usage, quotas := h.watch(&cretov1.WatchRequest{About: "usage", Meters: []string{"tok"}}), h.watch(&cretov1.WatchRequest{About: "quotas"})
	usage(1)
	quotas(1)
	s := h.Event(h.Authority, kind.ExternalUsage, kind.ExternalUsageBody{
		External: kind.External(h.Tenant, kind.ExternalCustomer, "cus"), Quantities: map[string]uint64{"tok": 70, "calls": 1},
	})
	s.Event.Account = h.Tenant
	i := h.Accepted(h.Submit(s)...).Index
	want(t, usage(1), fmt.Sprintf("%d usage.external blue used tok=70", i))
	want(t, quotas(2), fmt.Sprintf("%d usage.external blue left tok/total=30-0 at org", i), fmt.Sprintf("%d system.quota.threshold org tok=70 reached 50%% of 100 at org", i+1))
}

// Wherever a stream ends, the next one goes on behind the last message: what both say is what one says that never ended.
func TestResume(t *testing.T) {
	h := newHouse(t)
	const events = 12
	var all []string
	for i := range events {
		r := h.use([]nhi.ID{h.red, h.blue}[i%2], "tok", uint64(i+1))
		all = append(all, fmt.Sprintf("%d usage %s used tok=%d", r.Index, []string{"red", "blue"}[i%2], i+1))
	}
	first := uint64(0)
	for i := range all {
		want(t, h.watch(&cretov1.WatchRequest{About: "usage", FromIndex: &first})(events-i), all[i:]...)
		var last uint64
		if _, err := fmt.Sscan(all[i], &last); err != nil {
			t.Fatal(err)
		}
		first = last + 1
	}
}

// What changes without a leaf is said by itself.
func TestPeriodBegins(t *testing.T) {
	h := newHouse(t)
	h.service.beat = 5 * time.Millisecond
	h.admit(kind.Set, kind.QuotaBody{Account: h.red, Meter: "tok", Period: kind.Total, Limit: 10, Mode: kind.Block})
	h.admit(kind.Raise, kind.RaiseBody{Account: h.red, Meter: "tok", Period: kind.Total, By: 5, Until: h.Now + int64(time.Minute), Reason: "more"})
	at := h.use(h.red, "tok", 4).Index
	next := h.watch(&cretov1.WatchRequest{Account: h.red[:], About: "quotas"})
	want(t, next(1), fmt.Sprintf("%d left tok/total=11-0 at red", at))
	h.Advance(2 * time.Minute)
	h.Certify()
	want(t, next(1), fmt.Sprintf("%d left tok/total=6-0 at red", at))
}

func TestWatchRefuses(t *testing.T) {
	h := newHouse(t)
	h.admit(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 90}}})
	gone := h.use(h.red, "tok", 1).Index
	h.Advance(91 * 24 * time.Hour)
	h.Certify()
	h.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: h.Tenant, Class: ledger.RetainUsage})
	ask := func(req *cretov1.WatchRequest) error {
		req.Tenant = h.Tenant[:]
		return h.service.Watch(req, &reader{ctx: t.Context()})
	}
	err := ask(&cretov1.WatchRequest{FromIndex: &gone})
	if pruned, ok := errors.AsType[*ledger.PrunedError](err); !ok || pruned.Since != gone+1 {
		t.Errorf("from a pruned leaf: got %v, want an error that names leaf %d", err, gone+1)
	}
	beyond := gone + 1000
	if err := ask(&cretov1.WatchRequest{FromIndex: &beyond}); !errors.Is(err, ledger.ErrRange) {
		t.Errorf("from behind the end: got %v, want %v", err, ledger.ErrRange)
	}
	for name, c := range map[string]struct {
		req  *cretov1.WatchRequest
		want codes.Code
	}{
		"no such account":   {&cretov1.WatchRequest{Account: make([]byte, 16)}, codes.NotFound},
		"half an account":   {&cretov1.WatchRequest{Account: []byte{1}}, codes.InvalidArgument},
		"what is no meter":  {&cretov1.WatchRequest{Meters: []string{"No Meter"}}, codes.InvalidArgument},
		"what is not there": {&cretov1.WatchRequest{About: "weather"}, codes.InvalidArgument},
	} {
		if err := ask(c.req); status.Code(err) != c.want {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
	}
}

// Usage that was taken back can be pruned before the leaf that says so: who goes on from there gets past it.
func TestTakenBackBeforeItWasPruned(t *testing.T) {
	h := newHouse(t)
	h.admit(ledger.KindRetentionSet, &ledger.RetentionBody{Classes: []ledger.ClassDays{{Class: ledger.RetainUsage, Days: 90}}})
	s := h.Event(h.Register("service", registry.Service), kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "tok", N: 3}}})
	s.Event.Account = h.red
	e, err := nhi.DecodeEnvelope(h.Sign(s))
	if err != nil {
		t.Fatal(err)
	}
	e.Signature = slices.Clone(e.Signature)
	e.Signature[100] ^= 1
	b, err := e.Encode()
	if err != nil {
		t.Fatal(err)
	}
	forged := h.Accepted(h.SubmitSigned(h.Tenant, 1, b)...).Index
	h.Advance(60 * 24 * time.Hour)
	h.Certify()
	void, ok := h.Apply(&ledger.Command{Type: ledger.CommandDispute, Tenant: h.Tenant, Index: forged}).(ledger.DisputeResult)
	if !ok || !void.Void {
		t.Fatalf("got %+v, want the leaf void", void)
	}
	h.Advance(31 * 24 * time.Hour)
	h.Certify()
	h.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: h.Tenant, Class: ledger.RetainUsage})
	snap, err := h.Log.Read()
	if err != nil {
		t.Fatal(err)
	}
	tenant, err := snap.Tenant(h.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	_, err = snap.Leaf(tenant.Slot, forged)
	snap.Close()
	if !errors.Is(err, ledger.ErrPruned) {
		t.Fatalf("the usage: got %v, want it pruned", err)
	}
	last := h.use(h.red, "tok", 2).Index
	next := h.watch(&cretov1.WatchRequest{Account: h.red[:], About: "usage", FromIndex: &void.Index})
	want(t, next(2), fmt.Sprintf("%d system.void red used tok=3", void.Index), fmt.Sprintf("%d usage red used tok=2", last))
}

// A caller who takes nothing is cut off, and told where to go on.
func TestSlowReaderIsCutOff(t *testing.T) {
	h := newHouse(t)
	h.service.patience = 2 * time.Second
	first := h.use(h.red, "tok", 1).Index
	second := h.use(h.red, "tok", 2).Index
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := &reader{ctx: ctx, sent: make(chan *cretov1.WatchResponse, 1)} // takes the first message
	err := h.service.Watch(&cretov1.WatchRequest{Tenant: h.Tenant[:], About: "usage", FromIndex: &first}, r)
	if slow, ok := errors.AsType[*SlowError](err); !ok || slow.Next != second {
		t.Errorf("got %v, want an error that names leaf %d", err, second)
	}
}

func TestReversalIsTold(t *testing.T) {
	h := newHouse(t)
	wrong := h.use(h.red, "tok", 3).Index
	e := h.Event(h.Authority, kind.Reverse, kind.ReverseBody{Index: wrong, Reason: "wrong"})
	e.Event.Account = h.red
	index := h.Accepted(h.Submit(e)...).Index
	next := h.watch(&cretov1.WatchRequest{Account: h.red[:], About: "usage", FromIndex: &index})
	want(t, next(1), fmt.Sprintf("%d usage.reverse red used tok=3", index))
}
