package server

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/timekeeper"
)

// clockSyncTimeout is how long a node waits for the test clocks of its peers.
const clockSyncTimeout = 4 * time.Second

// lastTestTime leaves room for deadlines before nanoseconds since 1970 overflow, in 2262.
var lastTestTime = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)

// SetClock moves the clock of a test ledger, on this node or on all.
func (c *clusterService) SetClock(ctx context.Context, req *cretov1.SetClockRequest) (*cretov1.SetClockResponse, error) {
	s := c.s
	clock, err := s.testClock()
	if err != nil {
		return nil, err
	}
	s.clockChange.Lock()
	defer s.clockChange.Unlock()
	// The nodes of a development cluster share the clock in their options.
	if req.GetAllNodes() && s.opt.Clock == nil {
		err = s.moveAllClocks(ctx, clock, req)
	} else {
		err = moveClock(clock, req)
	}
	if err != nil {
		return nil, err
	}
	s.poke()
	return &cretov1.SetClockResponse{TimeNs: clock.Now().UnixNano(), Frozen: clock.Frozen()}, nil
}

func (s *Server) testClock() (*timekeeper.TestClock, error) {
	clock, ok := s.clock.(*timekeeper.TestClock)
	if !ok || !s.identity.Genesis.Test {
		return nil, &Error{
			Kind: KindDenied, Message: "the clock of this ledger cannot be moved",
			Hint: "use a test ledger, created by `creto dev` or `creto init --test`",
		}
	}
	return clock, nil
}

func moveClock(clock *timekeeper.TestClock, req *cretov1.SetClockRequest) error {
	switch by := req.GetAdvanceNs(); {
	case by < 0:
		return refuse(KindInvalid, "the clock cannot move backward")
	case req.GetFreeze() && req.GetThaw():
		return refuse(KindInvalid, "freeze and thaw cannot be combined")
	case by > 0 && by > lastTestTime.UnixNano()-clock.Now().UnixNano():
		return refuse(KindInvalid, "the clock cannot move beyond the year 2200")
	}
	if req.GetFreeze() {
		clock.Freeze()
	}
	clock.Advance(time.Duration(req.GetAdvanceNs()))
	if req.GetThaw() {
		clock.Thaw()
	}
	return nil
}

// moveAllClocks gives every member the same setting. It starts from the clock that is furthest
// ahead, so a node whose clock was reset by a restart rejoins the others.
func (s *Server) moveAllClocks(ctx context.Context, own *timekeeper.TestClock, req *cretov1.SetClockRequest) error {
	settings, err := s.syncPeerClocks(ctx, nil)
	if err != nil {
		return &Error{
			Kind: KindUnavailable, Message: "no clock was changed: " + err.Error(),
			Hint: "start or upgrade that node, then retry",
		}
	}
	latest := new(timekeeper.TestClock)
	latest.Set(own.Setting())
	for _, setting := range settings {
		peer := new(timekeeper.TestClock)
		if peer.Set(setting.GetOffsetNs(), setting.GetFrozenNs()); setting != nil && peer.Now().After(latest.Now()) {
			latest = peer
		}
	}
	if err := moveClock(latest, req); err != nil {
		return err
	}
	own.Set(latest.Setting())
	// A caller that disconnects now must not leave the clocks apart.
	if _, err := s.syncPeerClocks(context.WithoutCancel(ctx), settingOf(latest)); err != nil {
		// Not "unavailable": a retry would advance the clocks twice.
		return &Error{
			Kind: KindConflict, Message: "only some clocks were changed: " + err.Error(),
			Hint: "when that node is back, run `creto dev clock advance 1s` to align them",
		}
	}
	return nil
}

// syncPeerClocks calls SyncClock on every other member. This node's own result is nil.
func (s *Server) syncPeerClocks(ctx context.Context, setting *cretov1.ClockSetting) ([]*cretov1.ClockSetting, error) {
	ctx, cancel := context.WithTimeout(ctx, clockSyncTimeout)
	defer cancel()
	servers := s.raft.State().Servers
	settings := make([]*cretov1.ClockSetting, len(servers))
	var calls errgroup.Group
	for i, server := range servers {
		calls.Go(func() error {
			id, err := nhi.ParseID(server.ID)
			if err != nil || id == s.identity.ID {
				return err
			}
			cc, err := s.conns.to(id)
			if err != nil {
				return fmt.Errorf("cannot reach node %s: %w", id, err)
			}
			req := &cretov1.SyncClockRequest{Setting: setting}
			resp, err := cretov1.NewTestClockServiceClient(cc).SyncClock(ctx, req, grpc.WaitForReady(true))
			if err != nil {
				return fmt.Errorf("cannot reach the clock of node %s (%s)", id, status.Code(err))
			}
			settings[i] = resp.GetSetting()
			return nil
		})
	}
	return settings, calls.Wait()
}

func settingOf(clock *timekeeper.TestClock) *cretov1.ClockSetting {
	offset, frozen := clock.Setting()
	return &cretov1.ClockSetting{OffsetNs: offset, FrozenNs: frozen}
}

type testClockService struct {
	cretov1.UnsafeTestClockServiceServer
	s *Server
}

// SyncClock reads or replaces this node's test clock for a peer.
func (t *testClockService) SyncClock(_ context.Context, req *cretov1.SyncClockRequest) (*cretov1.SyncClockResponse, error) {
	clock, err := t.s.testClock()
	if err != nil {
		return nil, err
	}
	if setting := req.GetSetting(); setting != nil {
		clock.Set(setting.GetOffsetNs(), setting.GetFrozenNs())
		t.s.poke()
	}
	return &cretov1.SyncClockResponse{Setting: settingOf(clock)}, nil
}
