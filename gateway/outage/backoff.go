package outage

import (
	"maps"
	"sync"
	"time"

	"github.com/creto-systems/creto/nhi"
)

const (
	// PauseAfter is how many unresolved calls in a row pause an agent, and how many agents with
	// one pause everybody. One agent's requests therefore cannot close a model for the others.
	PauseAfter   = 3
	firstPause   = 2 * time.Second
	longestPause = 5 * time.Minute
	forgetOutage = time.Hour // after its last failure
)

// Backoff limits the holds that a failing deployment without the recommended defaults leaves behind.
// While calls to one of its models keep ending unresolved, it admits one at a time as a probe, with
// exponential backoff.
type Backoff struct {
	mu      sync.Mutex
	byModel map[string]*modelOutage
}

// modelOutage has the unresolved calls since a model's last complete answer.
type modelOutage struct {
	all    streak // counts agents
	agents map[nhi.ID]*streak
}

// streak is a run of unresolved calls, and the pause that it has caused.
type streak struct {
	failures int
	last     time.Time // of the last failure
	pause    time.Duration
	probe    *Permit
}

// Permit allows one call to be sent.
type Permit struct {
	backoff *Backoff
	model   string
	agent   nhi.ID
	probes  []*streak
}

// Admit returns nil and the time to wait if the call must not be sent.
func (s *Backoff) Admit(model string, agent nhi.ID, now time.Time) (*Permit, time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, o := &Permit{backoff: s, model: model, agent: agent}, s.byModel[model]
	if o == nil {
		return a, 0
	}
	var wait time.Duration
	for _, b := range []*streak{&o.all, o.agents[agent]} {
		if b == nil || b.failures < PauseAfter {
			continue
		}
		pause := b.pause
		if o.agents[agent] == nil {
			pause /= 2 // agents whose own requests fail must not take every probe
		}
		if wait = max(wait, b.last.Add(pause).Sub(now)); b.probe != nil {
			wait = max(wait, firstPause)
		}
		a.probes = append(a.probes, b)
	}
	if wait > 0 {
		return nil, wait
	}
	for _, b := range a.probes {
		b.probe = a
	}
	return a, 0
}

// Failures returns how many calls of an agent to a model have ended unresolved since its last answer.
func (s *Backoff) Failures(model string, agent nhi.ID) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o := s.byModel[model]; o != nil && o.agents[agent] != nil {
		return o.agents[agent].failures
	}
	return 0
}

// Release lets the next probe start.
func (a *Permit) Release() {
	if len(a.probes) == 0 {
		return
	}
	a.backoff.mu.Lock()
	defer a.backoff.mu.Unlock()
	for _, b := range a.probes {
		if b.probe == a {
			b.probe = nil
		}
	}
}

// Succeeded ends the model's outage.
func (a *Permit) Succeeded() {
	a.backoff.mu.Lock()
	defer a.backoff.mu.Unlock()
	delete(a.backoff.byModel, a.model)
}

// Failed records a call that the deployment left unresolved. It reports whether that starts a pause.
func (a *Permit) Failed(now time.Time) (paused bool) {
	s := a.backoff
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byModel, func(_ string, o *modelOutage) bool { return now.Sub(o.all.last) > forgetOutage })
	o := s.byModel[a.model]
	if o == nil {
		if s.byModel == nil {
			s.byModel = map[string]*modelOutage{}
		}
		o = &modelOutage{all: streak{pause: firstPause}, agents: map[nhi.ID]*streak{}}
		s.byModel[a.model] = o
	}
	own := o.agents[a.agent]
	if own == nil {
		own = &streak{pause: firstPause}
		o.agents[a.agent] = own
		o.all.failures++
		paused = o.all.failures == PauseAfter
	}
	own.failures++
	own.last, o.all.last = now, now
	for _, b := range a.probes { // calls that were already running do not lengthen the pause
		b.pause = min(2*b.pause, longestPause)
	}
	return paused || own.failures == PauseAfter
}
