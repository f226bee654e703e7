package approvals

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/lane"
)

var seeds = flag.Uint64("seeds", 4, "number of random histories in TestHonestEvidenceVerifies")

const stepsPerSeed = 280

// paths must each occur over all seeds.
var paths = []string{
	"outcome pending", "outcome approved", "outcome denied", "outcome edited", "outcome responded", "outcome expired", "outcome cancelled",
	"outcome withdrawn", "outcome lapsed", "outcome claimed", "outcome executed", "outcome failed", "outcome unknown",
	"timeout", "early: the channel does not exist", "early: rejected", "early: connection refused", "rate limit",
	"several chains", "substitute", "group member", "standing grant", "break-glass", "review", "superseding request", "bulk vote", "late report",
	"not counted: it was late", "not counted: it was withdrawn", "not counted: the agent commented afterwards",
	"not counted: the cluster was restored afterwards", "claim after a restore", "recovery", "lost text", "role change",
	"claim refused: on_hold", "claim refused: stopped", "claim refused: approver_gone",
}

// history is one random run.
type history struct {
	*world
	random   *rand.Rand
	counts   map[string]int
	requests []uint64
	failures map[string]error // by channel
	level    uint32

	suspended, demoted *ledgertest.Identity

	state []byte   // the last backup
	saved *history // as it was then
}

// TestHonestEvidenceVerifies drives requests through random histories. After each step, the client
// must accept every open request. The evidence of every request must verify, and agree with the ledger.
func TestHonestEvidenceVerifies(t *testing.T) {
	lane.Volume(t)
	counts := map[string]int{}
	ran := uint64(0)
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			ran++
			synctest.Test(t, func(t *testing.T) { run(t, seed, counts) })
		})
	}
	for _, path := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%6d %s", counts[path], path)
	}
	for _, path := range paths {
		if counts[path] == 0 && ran >= 4 {
			t.Errorf("got no case of %q; adjust the weights of the steps", path)
		}
	}
}

func run(t *testing.T, seed uint64, counts map[string]int) {
	featureLevel := uint32(level.Supported)
	if seed%4 == 2 {
		featureLevel = level.V3
	}
	h := &history{world: newWorld(t, featureLevel), random: rand.New(rand.NewPCG(seed, 0)), counts: counts, level: featureLevel, failures: map[string]error{}}
	h.send = func(d *outbox.Delivery) error {
		err := h.failures[d.Channel.Name]
		if e, ok := errors.AsType[*outbox.SendError](err); ok && e.RateLimited && featureLevel < level.Resilience {
			return nil // the log of that level has no rate limits
		}
		if e, ok := errors.AsType[*outbox.SendError](err); ok && e.RateLimited && d.Message.Required {
			counts["rate limit"]++
		}
		return err
	}
	var steps []step
	for _, s := range h.steps() {
		steps = append(steps, slices.Repeat([]step{s}, s.weight)...)
	}
	for i := range stepsPerSeed {
		s := pick(h, steps...)
		s.run()
		for _, a := range h.in(kind.StatePending, kind.StateApproved) {
			if _, err := h.question(a.ID, i%2 == 0); err != nil {
				t.Fatalf("after step %d (%s), the client refuses an honest request: %v", i, s.name, err)
			}
		}
	}
	h.checkEvidence(h.requests...)
}

func pick[T any](h *history, from ...T) T { return from[h.random.IntN(len(from))] }

func (h *history) oneIn(n int) bool { return h.random.IntN(n) == 0 }

// in returns the requests that are in one of some states.
func (h *history) in(states ...kind.State) (found []*oversight.Approval) {
	h.WithView(h.Tenant, func(v ledger.View) {
		for _, id := range h.requests {
			if state, _ := oversight.StateOf(v, id); slices.Contains(states, state) {
				a, _ := oversight.GetApproval(v, id)
				found = append(found, a)
			}
		}
	})
	return found
}

func (h *history) checkEvidence(ids ...uint64) {
	h.seal()
	for _, id := range ids {
		a := h.get(id)
		file, err := h.fetch(id)
		if err != nil {
			h.t.Fatalf("fetch request %d (%s): %v", id, a.Outcome(), err)
		}
		s, err := h.verify(file)
		if err != nil {
			h.t.Fatalf("verify request %d (%s): %v", id, a.Outcome(), err)
		}
		text := strings.Join(s.Lines(), "\n")
		if s.Outcome != a.Outcome() {
			h.t.Fatalf("got the outcome %s in the evidence, want the ledger's %s:\n%s", s.Outcome, a.Outcome(), text)
		}
		if len(s.Restores) != len(a.Restores) {
			h.t.Fatalf("got %d restores in the evidence, want %d:\n%s", len(s.Restores), len(a.Restores), text)
		}
		for _, v := range s.Votes {
			approves := v.Decision == kind.Approve.String() || v.Decision == kind.BreakGlass.String()
			if n := len(a.Restores); n > 0 && v.Index < a.Restores[n-1].Index && v.Counted && approves {
				h.t.Fatalf("an approval from before a restore counts:\n%s", text)
			}
		}
		for _, e := range s.Escalations {
			// The channel chat is never worse than rate limited, and these chains fail over to it.
			if e.Undeliverable != nil && (e.Chain == "chat" || e.Chain == "mixed") {
				h.t.Fatalf("a rate limit changed who may approve:\n%s", text)
			}
		}
		h.count(s)
	}
}

// count notes the paths that verified evidence shows.
func (h *history) count(s *approval.Summary) {
	note := func(path string, taken bool) {
		if taken {
			h.counts[path]++
		}
	}
	note("outcome "+s.Outcome, true)
	note("several chains", len(s.Chains) > 1 && s.Claim != nil)
	note("break-glass", s.BreakGlass)
	note("review", s.Review != nil)
	note("superseding request", s.Supersedes != 0)
	note("late report", s.Report != nil && s.Outcome == kind.StateUnknown.String())
	note("claim after a restore", len(s.Restores) > 0 && s.Claim != nil)
	note("lost text", s.Reason.Lost)
	note("recovery", len(s.Restores) > 0 && s.Restores[0].Recovered)
	for _, e := range s.Escalations {
		if note("timeout", e.Undeliverable == nil); e.Undeliverable != nil {
			note("early: "+e.Undeliverable.Errors[0], true)
		}
	}
	for _, v := range s.Votes {
		note("not counted: "+v.NotCounted, !v.Counted)
		note("standing grant", v.Counted && v.Standing != nil)
		note("bulk vote", v.Counted && v.Requests > 1)
		for _, b := range v.Eligible {
			note("substitute", v.Counted && b.SubstituteFor != nil)
			note("group member", v.Counted && b.Group != "")
		}
	}
}

func (h *history) minutes(most int) time.Duration {
	return time.Duration(1+h.random.IntN(most)) * time.Minute
}
