package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/lane"
)

// TestOversight39VotesUnderLeaderKills keeps 10,000 requests pending while two approvers race to
// approve and deny the oldest ones and the leader is killed repeatedly. CRETO_VOTE_TIME sets the
// duration.
func TestOversight39VotesUnderLeaderKills(t *testing.T) {
	lane.Long(t)
	const pending, workers, votesPerSecond = 10_000, 16, 1000
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("CRETO_VOTE_TIME"), "10m"))
	if err != nil || duration <= 0 {
		t.Fatalf("CRETO_VOTE_TIME=%q is not a positive duration", os.Getenv("CRETO_VOTE_TIME"))
	}
	h := newHarness(t, Options{})
	tenant := h.tenant()
	backlog, err := tenant.NewBacklog(t.Context(), pending)
	h.ok(err)
	race := &voteRace{load: h.load(tenant, 1), states: make(map[uint64]string), took: make(map[string][]time.Duration)}
	for i, approver := range backlog.Approvers { // each prefers another node
		client, err := tenant.Dial(i, i+1, (i+2)%3)
		h.ok(err)
		approver.Agent, err = tenant.ActOn(client, approver, tenant.ID)
		h.ok(err)
	}

	var stop atomic.Bool
	pace := time.NewTicker(2 * time.Second / votesPerSecond) // a round has two votes
	defer pace.Stop()
	idle := make(chan *Requester, len(backlog.Requesters))
	for _, r := range backlog.Requesters {
		idle <- r
	}
	g, ctx := errgroup.WithContext(t.Context())
	for range workers {
		g.Go(func() error {
			for !stop.Load() {
				<-pace.C
				r := <-idle
				if err := race.round(ctx, tenant, backlog.Approvers, r); err != nil {
					return err
				}
				idle <- r
			}
			return nil
		})
	}
	start, kills := time.Now(), 0
	for interval := min(30*time.Second, duration/4); ; kills++ {
		select {
		case <-time.After(time.Until(start.Add(time.Duration(kills+1) * interval))):
		case <-ctx.Done():
		}
		if ctx.Err() != nil || kills > 0 && time.Since(start) >= duration {
			break
		}
		leader, err := h.Leader(t.Context())
		h.ok(err)
		h.ok(h.Kill(leader))
		h.resume(race.load)
		h.ok(h.StartNode(leader))
		h.ok(h.WaitNode(t.Context(), leader))
	}
	stop.Store(true)
	h.ok(g.Wait())
	t.Logf("%d requests decided in %v through %d leader kills: %.0f votes/s", len(race.states),
		time.Since(start).Round(time.Second), kills, float64(len(race.took[kind.Vote]))/time.Since(start).Seconds())
	for _, name := range []string{kind.Request, kind.Vote} {
		took := slices.Sorted(slices.Values(race.took[name]))
		if len(took) == 0 {
			t.Fatalf("no %s was answered", name)
		}
		t.Logf("%s: p50 %v, p99 %v", name, took[len(took)/2], took[len(took)*99/100])
	}

	if logged := h.decisions(tenant); !maps.Equal(logged, race.states) {
		t.Errorf("the log's %d decisions differ from the %d that voters were told", len(logged), len(race.states))
	}
	want := maps.Clone(race.states)
	for _, r := range backlog.Requesters {
		for _, vote := range r.Pending {
			want[vote.Request] = "pending"
		}
	}
	got := h.requestStates(tenant)
	for id, state := range want {
		if got[id] != state && (state != "approved" || got[id] != "lapsed") { // no grant is claimed
			t.Fatalf("request %d: got %q, want %s", id, got[id], state)
		}
	}
	if len(got) != pending+len(race.states) {
		t.Errorf("got %d requests, want %d pending and %d decided", len(got), pending, len(race.states))
	}
	h.end()
}

// voteRace records what voters were told.
type voteRace struct {
	load *Load // resends until there is a result, and keeps it for the invariant checker

	mu     sync.Mutex
	states map[uint64]string          // guarded by mu; by decided request
	took   map[string][]time.Duration // guarded by mu; by event kind
}

func (v *voteRace) send(ctx context.Context, p *Party, s *creto.Signed) (*creto.Result, error) {
	start := time.Now()
	r, err := v.load.send(ctx, &worker{agent: p.Agent}, s)
	if r == nil {
		return nil, errors.Join(err, ctx.Err())
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.took[s.Kind] = append(v.took[s.Kind], time.Since(start))
	return r, nil
}

// round sends conflicting votes on an agent's oldest request, then opens a new request. Exactly
// the vote that is first in the log must decide, and a linearizable read must then see that.
func (v *voteRace) round(ctx context.Context, t *Tenant, approvers [2]*Party, r *Requester) error {
	vote := r.Take()
	var results [2]*creto.Result
	var g errgroup.Group
	for i, choice := range []kind.Choice{kind.Approve, kind.Deny} {
		g.Go(func() error {
			s, err := approvers[i].SignVote(vote, choice)
			if err == nil {
				results[i], err = v.send(ctx, approvers[i], s)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	first, second, want := results[0], results[1], "approved"
	if second.Index < first.Index {
		first, second, want = second, first, "denied"
	}
	if !counted(first) || counted(second) {
		return fmt.Errorf("request %d: first vote counted: %t (%v), second: %t; want only the first",
			vote.Request, counted(first), first.Err(), counted(second))
	}
	var read *cretov1.GetApprovalResponse
	if err := Eventually(ctx, resumeLimit, "a read", func(ctx context.Context) (err error) {
		req := &cretov1.GetApprovalRequest{Tenant: t.ID[:], RequestId: vote.Request}
		read, err = cretov1.NewOversightServiceClient(t.Client).GetApproval(ctx, req)
		return err
	}); err != nil {
		return err
	}
	if got := read.GetApproval().GetState(); got != want {
		return fmt.Errorf("request %d after its votes: got %s, want %s", vote.Request, got, want)
	}
	v.mu.Lock()
	v.states[vote.Request] = want
	v.mu.Unlock()

	s, action, err := r.SignPayment()
	if err != nil {
		return err
	}
	result, err := v.send(ctx, r.Party, s)
	if err != nil {
		return err
	}
	return r.Opened(result, action)
}

func counted(r *creto.Result) bool {
	voted, err := kind.DecodeVoted(r.Detail)
	return r.Err() == nil && err == nil && voted.Counted
}

// decisions returns the state that the log gives each decided request. It reports a request that
// was decided twice.
func (h *harness) decisions(t *Tenant) map[uint64]string {
	states := make(map[uint64]string)
	for name, state := range map[string]string{kind.Granted: "approved", kind.Denied: "denied", kind.Expired: "expired"} {
		req := &cretov1.ListEventsRequest{Tenant: t.ID[:], Filter: &cretov1.EventFilter{Kind: name}, PageSize: 500, WithPayload: true}
		for more := true; more; more = req.Cursor != "" {
			page, err := cretov1.NewEventServiceClient(t.Client).ListEvents(h.t.Context(), req)
			h.ok(err)
			for _, e := range page.GetEvents() {
				var id uint64
				if name == kind.Granted {
					grant, err := kind.DecodeGrant(e.GetPayload())
					h.ok(err)
					id = grant.Request
				} else {
					resolution, err := kind.DecodeResolution(e.GetPayload())
					h.ok(err)
					id = resolution.Request
				}
				if before, ok := states[id]; ok {
					h.t.Errorf("request %d was %s and also %s", id, before, state)
				}
				states[id] = state
			}
			req.Cursor = page.GetNextCursor()
		}
	}
	return states
}

// requestStates returns the current state of every request.
func (h *harness) requestStates(t *Tenant) map[uint64]string {
	states := make(map[uint64]string)
	req := &cretov1.ListApprovalsRequest{Tenant: t.ID[:], PageSize: 1000}
	for more := true; more; more = req.Cursor != "" {
		page, err := cretov1.NewOversightServiceClient(t.Client).ListApprovals(h.t.Context(), req)
		h.ok(err)
		for _, a := range page.GetApprovals() {
			states[a.GetRequestId()] = a.GetState()
		}
		req.Cursor = page.GetNextCursor()
	}
	return states
}
