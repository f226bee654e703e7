package outage

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
)

func TestOutageLeavesFewHolds(t *testing.T) {
	var s Backoff
	start, holds := time.Unix(0, 0), 0
	for second := range 600 {
		now := start.Add(time.Duration(second) * time.Second)
		for agent := range byte(20) {
			if a, _ := s.Admit("m", nhi.ID{agent}, now); a != nil {
				holds++
				a.Failed(now)
				a.Release()
			}
		}
	}
	if holds < 6 || holds > 13 {
		t.Errorf("got %d holds in ten minutes, want 6 to 13", holds)
	}

	now := start.Add(600*time.Second + longestPause)
	probe, _ := s.Admit("m", nhi.ID{1}, now)
	if second, wait := s.Admit("m", nhi.ID{2}, now); probe == nil || second != nil || wait <= 0 {
		t.Fatalf("got probes %v and %v, want only the first", probe, second)
	}
	probe.Release() // as after a refused reservation
	if probe, _ = s.Admit("m", nhi.ID{2}, now); probe == nil {
		t.Fatal("a released probe blocks the next one")
	}
	probe.Succeeded()
	for range 2 {
		if a, _ := s.Admit("m", nhi.ID{1}, now); a == nil {
			t.Error("a call is refused after the outage")
		}
	}
}

func TestOneAgentPausesOnlyItself(t *testing.T) {
	var s Backoff
	now, bad := time.Unix(0, 0), nhi.ID{1}
	for range 100 {
		now = now.Add(longestPause)
		a, _ := s.Admit("m", bad, now)
		a.Failed(now)
		a.Release()
	}
	if a, wait := s.Admit("m", bad, now); a != nil || wait != longestPause {
		t.Errorf("got %v and a wait of %s, want the longest pause", a, wait)
	}
	if a, _ := s.Admit("other", bad, now); a == nil {
		t.Error("another model is paused")
	}
	for range 2 {
		if a, _ := s.Admit("m", nhi.ID{2}, now); a == nil {
			t.Error("another agent is paused")
		}
	}
}
