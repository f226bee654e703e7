package server

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rfc3161"
	"github.com/creto-systems/creto/ledger/rfc3161/rfc3161test"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/timekeeper"
	"github.com/creto-systems/creto/test/lane"
)

// wrongClock is the machine's clock, off by what a test says.
type wrongClock struct {
	offset  atomic.Int64 // of the wall reading
	hidden  atomic.Bool  // its monotonic reading is off as well: no step is seen, as if it had always been wrong
	start   time.Time
	bound   time.Duration
	vouched atomic.Bool // for 5 ms
}

func (c *wrongClock) Now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

func (c *wrongClock) Read() timekeeper.Reading {
	now, offset := time.Now(), c.offset.Load()
	r := timekeeper.Reading{Wall: now.UnixNano() + offset, Mono: int64(now.Sub(c.start)), MaxError: c.bound}
	if c.vouched.Load() {
		r.MaxError = 5 * time.Millisecond
	}
	if c.hidden.Load() {
		r.Mono += offset
	}
	return r
}

// startClocks starts three nodes with a clock each, on a ledger that is no test ledger.
func startClocks(t *testing.T) (*cluster, []*wrongClock) {
	t.Helper()
	var own []*wrongClock
	cfg := DevConfig{production: true}
	for range 3 {
		c := &wrongClock{start: time.Now().Add(-time.Hour), bound: 5 * time.Millisecond}
		own, cfg.clocks = append(own, c), append(cfg.clocks, c)
	}
	return startDev(t, cfg), own
}

// qualityAt is the quality of the last stamp as node i says it.
func (c *cluster) timeStatus(i int) *cretov1.TimeStatus {
	c.t.Helper()
	r, err := (&clusterService{s: c.Servers()[i]}).Status(c.t.Context(), nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return r.GetTime()
}

// A new cluster certifies its time; every answer says so; the status of every node names every clock.
func TestTimeIsCertified(t *testing.T) {
	lane.Integration(t)
	c, _ := startClocks(t)
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	eventually(t, "a certificate", func() bool { return c.timeStatus(0).GetQuality() == "GOOD" })
	r := c.submit(cc, key, c.usage(service, 1))
	if r.GetTimeQuality() != "GOOD" {
		t.Errorf("result: got quality %q, want GOOD", r.GetTimeQuality())
	}
	got, err := cretov1.NewEventServiceClient(cc).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:], Index: r.GetIndex()})
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := verify.DecodeLeaf(got.GetEvent().GetLeaf())
	if err != nil || leaf.Quality.Code != verify.QualityGood || len(leaf.Quality.Cert) != 8 {
		t.Errorf("leaf: got quality %+v, %v, want good, with the certificate's number", leaf.Quality, err)
	}
	if q := got.GetRead().GetTimeQuality(); q != "GOOD" {
		t.Errorf("read: got quality %q, want GOOD", q)
	}
	for i := range c.Servers() {
		eventually(t, "all clocks agree", func() bool {
			st := c.timeStatus(i)
			n := 0
			for _, k := range st.GetClocks() {
				if k.GetState() == "agrees" {
					n++
				}
			}
			return n == 3 && st.GetCertificate() > 0 && st.GetHighNs()-st.GetLowNs() <= int64(timecert.MaxWidth)
		})
	}
	// The next leader goes on with certificates of its own term.
	i := c.Leader()
	if i < 0 {
		t.Fatal("no leader")
	}
	before := c.timeStatus(i)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := c.Servers()[i].raft.TransferLeadership(ctx); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a certificate of the next term", func() bool {
		st := c.timeStatus(i)
		return st.GetTerm() > before.GetTerm() && st.GetQuality() == "GOOD"
	})
	if after := c.timeStatus(i); after.GetTakenNs() <= before.GetTakenNs() {
		t.Errorf("certificate %d was taken at %d, after %d at %d", after.GetCertificate(), after.GetTakenNs(), before.GetCertificate(), before.GetTakenNs())
	}
}

// The leader's clock is an hour ahead, and it does not know: what it stamps stays at the ceiling, STALE; the followers dissent,
// and it hands over; then time is good again.
func TestRaft26LeaderClockAhead(t *testing.T) {
	lane.Integration(t)
	c, clocks := startClocks(t)
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	leader := -1
	eventually(t, "a certificate", func() bool {
		leader = c.Leader()
		return leader >= 0 && c.timeStatus(leader).GetQuality() == "GOOD"
	})
	clocks[leader].hidden.Store(true)
	clocks[leader].offset.Store(int64(time.Hour))
	began := time.Now()
	stale := 0
	var last int64
	eventually(t, "another leader", func() bool {
		r := c.submit(cc, key, c.usage(service, 1))
		if r.GetTimeNs() <= last {
			t.Fatalf("stamp %d is not after %d", r.GetTimeNs(), last)
		}
		last = r.GetTimeNs()
		if over := time.Until(time.Unix(0, last)); over > timecert.CeilingAfter+time.Second {
			t.Fatalf("stamp is %v ahead", over)
		}
		if r.GetTimeQuality() == "STALE" {
			stale++
		}
		l := c.Leader()
		return l >= 0 && l != leader
	})
	t.Logf("leadership moved after %v, %d events STALE before", time.Since(began).Round(time.Millisecond), stale)
	if stale == 0 {
		t.Error("no event was STALE under the leader with the wrong clock")
	}
	eventually(t, "dissents in the system log", func() bool {
		resp, err := cretov1.NewEventServiceClient(c.dial(0, "", true)).ListEvents(t.Context(), &cretov1.ListEventsRequest{
			Tenant: make([]byte, 16), Filter: &cretov1.EventFilter{Kind: ledger.KindDissent},
		})
		return err == nil && len(resp.GetEvents()) > 0
	})
	eventually(t, "good time", func() bool { return c.submit(cc, key, c.usage(service, 1)).GetTimeQuality() == "GOOD" })
}

// A clock that is moved says so and counts as absent, for a minute; a leader with such a clock hands over, and the others go on.
func TestSteppedClock(t *testing.T) {
	lane.Integration(t)
	c, clocks := startClocks(t)
	leader := -1
	eventually(t, "a certificate", func() bool {
		leader = c.Leader()
		return leader >= 0 && c.timeStatus(leader).GetQuality() == "GOOD"
	})
	clocks[leader].offset.Store(-int64(time.Hour))
	eventually(t, "the step is seen", func() bool {
		for _, k := range c.timeStatus((leader + 1) % 3).GetClocks() {
			if k.GetNodeId() == c.Servers()[leader].ID().String() && k.GetState() == "stepped" {
				return c.timeStatus(leader).GetOwnStepped()
			}
		}
		return false
	})
	eventually(t, "another leader", func() bool {
		l := c.Leader()
		return l >= 0 && l != leader && c.timeStatus(l).GetQuality() == "GOOD"
	})
}

// Clocks that know nothing certify nothing, and nobody hands over for it; the status says why, and whoever vouches for them makes
// time good.
func TestUnsureClocks(t *testing.T) {
	lane.Integration(t)
	var cfg DevConfig
	var clocks []*wrongClock
	for range 3 {
		c := &wrongClock{start: time.Now(), bound: 16 * time.Second}
		clocks, cfg.clocks = append(clocks, c), append(cfg.clocks, c)
	}
	cfg.production = true
	began := time.Now()
	c := startDev(t, cfg)
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	leader := c.Leader()
	eventually(t, "every node says why", func() bool {
		n := 0
		for i := range c.Servers() {
			for _, k := range c.timeStatus(i).GetClocks() {
				if k.GetState() == "unsure" {
					n++
				}
			}
		}
		return n == 9
	})
	if r := c.submit(cc, key, c.usage(service, 1)); r.GetTimeQuality() != "CARRIED" {
		t.Errorf("got quality %q, want CARRIED", r.GetTimeQuality())
	}
	// By the rule for a leader that could be replaced by a better one it would have handed over.
	eventually(t, "the time of a hand-over and two rounds", func() bool { return time.Since(began) > 5*time.Second })
	if l := c.Leader(); l != leader {
		t.Errorf("node %d leads after node %d, with a clock as useless", l, leader)
	}
	for _, clock := range clocks {
		clock.vouched.Store(true)
	}
	eventually(t, "good time", func() bool { return c.submit(cc, key, c.usage(service, 1)).GetTimeQuality() == "GOOD" })
}

// startAnchored starts three nodes whose clocks a test can move together, and which ask authorities every second.
func startAnchored(t *testing.T, authorities ...*rfc3161test.Authority) (*cluster, []*wrongClock) {
	t.Helper()
	dir := t.TempDir()
	tc := datadir.TimeConfig{AnchorEvery: time.Second}
	for i, a := range authorities {
		path := filepath.Join(dir, fmt.Sprintf("roots%d.pem", i))
		if err := os.WriteFile(path, a.PEM(), 0o600); err != nil {
			t.Fatal(err)
		}
		tc.Anchors = append(tc.Anchors, datadir.AnchorConfig{Name: fmt.Sprintf("tsa%d.test", i), URL: a.URL, Roots: path})
	}
	var own []*wrongClock
	cfg := DevConfig{production: true, edit: func(_ int, c *datadir.Config, _ *Options) { c.Time = tc }}
	for range 3 {
		c := &wrongClock{start: time.Now().Add(-time.Hour), bound: 5 * time.Millisecond}
		c.hidden.Store(true)
		own, cfg.clocks = append(own, c), append(cfg.clocks, c)
	}
	return startDev(t, cfg), own
}

// A majority of the clocks is an hour wrong together, and certifies it. The authority's next token says so, and every time is TAINTED
// until two admins have cleared it.
func TestRaft27MajorityOfClocksWrong(t *testing.T) {
	lane.Integration(t)
	tsa := rfc3161test.New(t)
	c, clocks := startAnchored(t, tsa)
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	s := c.Servers()[0]
	quality := func() string { return c.submit(cc, key, c.usage(service, 1)).GetTimeQuality() }
	anchored := func() bool {
		for _, s := range c.Servers() {
			if numberOf(t, s, "creto_time_anchored_seconds") > 0 {
				return true
			}
		}
		return false
	}
	eventually(t, "a token in the log", anchored)
	eventually(t, "good time", func() bool { return quality() == "GOOD" })
	if got := c.timeStatus(0).GetTaint(); got != nil {
		t.Fatalf("tainted while everything is right: %v", got)
	}
	began := time.Now()
	for _, clock := range clocks[:2] {
		clock.offset.Store(int64(time.Hour))
	}
	eventually(t, "the alarm", func() bool { return quality() == "TAINTED" })
	t.Logf("TAINTED after %v, with authorities asked every second", time.Since(began).Round(time.Millisecond))
	var st *cretov1.TimeStatus
	eventually(t, "the status says so", func() bool {
		st = c.timeStatus(0)
		return st.GetTaint() != nil
	})
	if taint := st.GetTaint(); !taint.GetStampIsLate() || taint.GetAuthority() != "tsa0.test" || st.GetQuality() != "TAINTED" {
		t.Errorf("status: got %v, want that stamps are late by tsa0.test", st)
	}
	// It is looked into, and the authority and the third clock turn out to be the ones that were wrong.
	tsa.Set(func() time.Time { return time.Now().Add(time.Hour) })
	clocks[2].offset.Store(int64(time.Hour))
	index := st.GetTaint().GetIndex()
	reg, second := c.registration(nhi.ID{}, registry.Admin)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := c.Dev.submit(ctx, s, nhi.ID{}, c.AdminKey, c.Admin, registry.KindRegister, reg); err != nil {
		t.Fatal(err)
	}
	clear := &ledger.TimeClearBody{Index: index}
	if err := c.Dev.submit(ctx, s, nhi.ID{}, c.AdminKey, c.Admin, ledger.KindTimeClear, clear); err != nil {
		t.Fatal(err)
	}
	if q := quality(); q != "TAINTED" {
		t.Errorf("after one admin: got %s, want TAINTED", q)
	}
	eventually(t, "the status names the first admin", func() bool { return c.timeStatus(0).GetTaint().GetClearedBy() == c.Admin.String() })
	if err := c.Dev.submit(ctx, s, nhi.ID{}, second, reg.ID, ledger.KindTimeClear, clear); err != nil {
		t.Fatal(err)
	}
	eventually(t, "good time", func() bool { return quality() == "GOOD" })
}

// Authorities that hang, refuse or lie in their certificates cost their own tokens and nothing else: writes go on, times stay good, and the
// one that works is recorded.
func TestFault21AuthoritiesHang(t *testing.T) {
	lane.Integration(t)
	hangs, refuses, works := rfc3161test.New(t), rfc3161test.New(t), rfc3161test.New(t)
	hangs.Hook(func(_ http.ResponseWriter, r *http.Request) bool {
		hangs.Hang(r)
		return true
	})
	refuses.Hook(func(w http.ResponseWriter, _ *http.Request) bool {
		http.Error(w, "come back later", http.StatusServiceUnavailable)
		return true
	})
	liar := rfc3161test.NewWith(t, x509.ExtKeyUsageServerAuth)
	c, _ := startAnchored(t, hangs, refuses, liar, works)
	cc := c.dial(0, c.ReadToken, false)
	service, key := c.register(cc, registry.Service)
	eventually(t, "a token of the one that works, and failures of the others", func() bool {
		r := c.submit(cc, key, c.usage(service, 1))
		failed, anchored := 0.0, false
		for _, s := range c.Servers() {
			failed += numberOf(t, s, "creto_time_anchor_failures_total")
			anchored = anchored || numberOf(t, s, "creto_time_anchored_seconds") > 0
		}
		return failed >= 2 && anchored && r.GetTimeQuality() == "GOOD"
	})
	resp, err := cretov1.NewEventServiceClient(c.dial(0, "", true)).ListEvents(t.Context(), &cretov1.ListEventsRequest{
		Tenant: make([]byte, 16), Filter: &cretov1.EventFilter{Kind: ledger.KindAnchor}, WithPayload: true,
	})
	if err != nil || len(resp.GetEvents()) == 0 {
		t.Fatalf("anchors in the system log: got %v, %v", resp, err)
	}
	for _, e := range resp.GetEvents() {
		ev, err := nhi.DecodeEvent(e.GetPayload())
		if err != nil {
			t.Fatal(err)
		}
		var b ledger.AnchorBody
		if err := canon.Unmarshal(ev.Body, &b); err != nil {
			t.Fatal(err)
		}
		if b.Authority != "tsa3.test" {
			t.Errorf("a token of %s is in the log", b.Authority)
		}
		// Whoever trusts the authority needs nobody else: the digest follows from the spine.
		root, err := c.Servers()[0].ledger.SpineRoot(b.Epoch)
		if err != nil || root != b.Root {
			t.Errorf("epoch %d: root %x, %v, want %x", b.Epoch, root, err, b.Root)
		}
		if tok, err := rfc3161.Verify(b.Token, ledger.AnchorDigest(c.LedgerID, b.Epoch, b.Root), works.Roots()); err != nil || tok.Time.UnixNano() != b.Time {
			t.Errorf("token of epoch %d: got %+v, %v, want the time %d", b.Epoch, tok, err, b.Time)
		}
	}
}

// numberOf is a number that a node tells its operators.
func numberOf(t *testing.T, s *Server, name string) float64 {
	t.Helper()
	all, err := s.metrics.gatherer.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all {
		if f.GetName() == name {
			m := f.GetMetric()[0]
			return m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	t.Fatalf("no metric %s", name)
	return 0
}
