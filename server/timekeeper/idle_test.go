package timekeeper

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/lane"
)

// voter is a node whose clock shows the fixture's time plus an offset.
type voter struct {
	*Keeper
	f      *ledgertest.Fixture
	offset time.Duration
	down   bool
}

func (v *voter) Now() time.Time { return time.Unix(0, v.f.Now).Add(v.offset) }

// virtualCluster runs three keepers on one ledger in virtual time. The first one leads.
type virtualCluster struct {
	*ledgertest.Fixture
	nodes  []*voter
	leader *Keeper
	logged int    // bytes of proposed rounds
	refuse error  // of the next proposal
	full   bool   // the disk is below its reserve
	onAsk  func() // runs once, while the leader waits for the second node
}

func newVirtualCluster(t *testing.T, o ledgertest.Options) *virtualCluster {
	t.Helper()
	o.Voters = 3
	c := &virtualCluster{Fixture: ledgertest.NewWith(t, o)}
	for _, id := range c.Voters {
		v := &voter{f: c.Fixture}
		var err error
		v.Keeper, err = New(Config{
			Node: id.ID, Key: id.Key, LedgerID: c.LedgerID, Test: o.Test, Clock: v, Ledger: c.Log,
			Random: zeros{}, Logger: slog.New(slog.DiscardHandler), Ask: c.ask, Propose: c.propose,
		})
		if err != nil {
			t.Fatal(err)
		}
		c.nodes = append(c.nodes, v)
	}
	c.leader = c.nodes[0].Keeper
	c.leader.handedOver = time.Now().Add(time.Hour) // there is no Raft to hand over
	c.run(3)
	return c
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

func (c *virtualCluster) ask(_ context.Context, id nhi.ID, nonce [16]byte, previous nhi.Digest) (statement, signature []byte, err error) {
	for i, v := range c.nodes {
		if v.cfg.Node != id || v.down {
			continue
		}
		if i == 1 && c.onAsk != nil {
			c.onAsk()
			c.onAsk = nil
		}
		return v.Observe(nonce, previous)
	}
	return nil, nil, errors.New("node is down")
}

func (c *virtualCluster) propose(data []byte) Wait {
	if c.full {
		return func(context.Context) (any, error) { return nil, consensus.ErrDiskFull }
	}
	return c.proposeUrgent(data)
}

func (c *virtualCluster) proposeUrgent(data []byte) Wait {
	var out any
	err := c.refuse
	if c.refuse = nil; err == nil {
		c.logged += len(data)
		out, err = c.TryApplyRaw(data)
	}
	if r, ok := out.(ledger.CertifyResult); ok {
		for _, v := range c.nodes {
			v.Applied(&r)
		}
	}
	return func(context.Context) (any, error) { return out, err }
}

// run lets seconds pass, with a round at the end of each.
func (c *virtualCluster) run(seconds int) {
	c.T.Helper()
	for range seconds {
		c.Advance(certifyInterval)
		if _, err := c.leader.round(context.Background(), c.Term); err != nil {
			c.T.Fatal(err)
		}
	}
}

func (c *virtualCluster) certificate() *timecert.Certificate { return c.leader.Result().Certificate }

// wantEvent commits an event as a node does, and checks its stamp.
func (c *virtualCluster) wantEvent(name string, want verify.QualityCode, stamp int64) {
	c.T.Helper()
	c.leader.Flush()
	c.Register(name, registry.Service)
	snap := c.Read()
	defer snap.Close()
	q, err := snap.Quality()
	if err != nil || q.Code != want || time.Duration(snap.Time()-stamp).Abs() > time.Microsecond {
		c.T.Fatalf("event %s: got quality %+v at %d, %v; want %v at %d", name, q, snap.Time(), err, want, stamp)
	}
}

func TestIdleLogGrowth(t *testing.T) {
	lane.Volume(t)
	const seconds, limit = 30, 1060 // bytes per second
	for name, tc := range map[string]struct {
		options ledgertest.Options
		prepare func(*virtualCluster)
		defers  bool
	}{
		"healthy":        {ledgertest.Options{Level: level.V3}, func(*virtualCluster) {}, true},
		"voter down":     {ledgertest.Options{Level: level.V3}, func(c *virtualCluster) { c.nodes[2].down = true }, true},
		"voter outvoted": {ledgertest.Options{Level: level.V3}, func(c *virtualCluster) { c.nodes[2].offset = time.Hour }, true},
		"level 2":        {ledgertest.Options{Level: level.V2}, func(*virtualCluster) {}, false},
		"test ledger":    {ledgertest.Options{Level: level.V3, Test: true}, func(*virtualCluster) {}, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newVirtualCluster(t, tc.options)
			tc.prepare(c)
			c.run(2)
			c.logged = 0
			before := c.certificate().Number
			for range seconds {
				c.run(1)
				if left := c.nodes[1].headroom(); left < timecert.CeilingAfter {
					t.Fatalf("a follower reports %v until the ceiling", left)
				}
			}
			rate, certificates := c.logged/seconds, c.certificate().Number-before
			if tc.defers && (rate > limit || certificates == 0) || !tc.defers && certificates != seconds {
				t.Errorf("got %d certificates and %d bytes per second", certificates, rate)
			}
		})
	}
}

// After any idle time, an event is stamped under the newest round's certificate.
func TestEventAfterIdle(t *testing.T) {
	lane.Volume(t)
	c := newVirtualCluster(t, ledgertest.Options{Level: level.V3, Strict: true})
	for idle := range 20 {
		c.run(idle + 1)
		round := c.Now
		c.Advance(700 * time.Millisecond)
		c.wantEvent(string(rune('a'+idle)), verify.QualityGood, c.Now)
		if cert := c.certificate(); cert.Low > round || cert.High < round || len(cert.Members) != 3 {
			t.Fatalf("after %d s: got %+v, want the round of %d", idle+1, cert, round)
		}
	}
}

// A leader whose clock jumps while idle is held to the ceiling of the last good round.
func TestLeaderClockJumpsWhileIdle(t *testing.T) {
	c := newVirtualCluster(t, ledgertest.Options{Level: level.V3})
	c.run(8)
	ceiling := c.Now + int64(time.Millisecond+timecert.CeilingAfter)
	c.Advance(time.Hour)
	c.wantEvent("late", verify.QualityStale, ceiling)
}

func TestClocksFailWhileIdle(t *testing.T) {
	c := newVirtualCluster(t, ledgertest.Options{Level: level.V3})
	c.run(8)
	c.nodes[2].offset = time.Hour
	c.run(1)
	if r := c.leader.Result(); len(r.Faults) != 1 || !errors.Is(r.Faults[0].Err, ledger.ErrOutvoted) {
		t.Fatalf("one wrong clock: got faults %v, want it outvoted at once", r.Faults)
	}
	c.run(8)
	ceiling := c.Now + int64(time.Millisecond+timecert.CeilingAfter)
	c.nodes[1].offset = -time.Hour
	c.run(2)
	c.wantEvent("within the ceiling", verify.QualityGood, c.Now)
	c.run(4)
	if left := c.leader.headroom(); left >= 0 {
		t.Errorf("got %v until the ceiling, want it passed", left)
	}
	c.wantEvent("beyond the ceiling", verify.QualityStale, ceiling)
}

// A request that arrives during a round replaces the certificate that the round's observations name.
func TestFlushDuringRound(t *testing.T) {
	c := newVirtualCluster(t, ledgertest.Options{Level: level.V3})
	c.run(8)
	c.onAsk = c.leader.Flush
	c.run(1)
	if r := c.leader.Result(); !r.Certified || len(r.Faults) != 0 || r.Certificate.High < c.Now {
		t.Errorf("got %+v, want a certificate of this round", r)
	}
}

func TestRefusedFlushIsRepeated(t *testing.T) {
	c := newVirtualCluster(t, ledgertest.Options{Level: level.V3})
	c.run(8)
	c.refuse = consensus.ErrPushback
	c.leader.Flush()
	c.wantEvent("after pushback", verify.QualityGood, c.Now)
}

func TestNearlyFullLeaderCertifiesOnlyForUrgentEvents(t *testing.T) {
	for name, change := range map[string]func(*virtualCluster){
		"same term":   func(*virtualCluster) {},
		"new term":    func(c *virtualCluster) { c.Term++ },
		"a node down": func(c *virtualCluster) { c.nodes[2].down = true },
	} {
		t.Run(name, func(t *testing.T) {
			c := newVirtualCluster(t, ledgertest.Options{Level: level.V3})
			c.full = true
			change(c)
			for _, event := range []string{"set", "clear"} {
				before := c.certificate().Number
				c.run(8)
				c.leader.Flush() // an ordinary request
				c.run(8)
				if got := c.certificate().Number - before; got != 0 {
					t.Errorf("got %d certificates without an urgent event, want 0", got)
				}
				c.leader.FlushWith(c.proposeUrgent)
				c.leader.FlushWith(c.proposeUrgent)
				c.wantEvent(event, verify.QualityGood, c.Now)
				if got := c.certificate().Number - before; got != 1 {
					t.Errorf("got %d certificates for urgent events in one round, want 1", got)
				}
			}
			c.run(8)
			c.full = false
			c.wantEvent("first with space", verify.QualityGood, c.Now)
		})
	}
}
