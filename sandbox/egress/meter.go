package egress

import (
	"context"
	"net"
	"slices"
	"sync"

	"github.com/creto-systems/creto/sandbox/kind"
)

// maxDenials is the part of a sample that denials can take, so that they cannot delay allowed traffic.
const maxDenials = kind.MaxFlows / 2

type flowKey struct {
	action string
	endpoint
	method, secret, outcome string
	policies                [kind.MaxFlowPolicies]string
	epoch                   uint64
}

// A meter collects the flows of the next sample. What is allowed waits until the sample has room
// for it and the egress window covers it, so nothing leaves a sandbox without being counted.
type meter struct {
	flush func()

	mu          sync.Mutex
	changed     chan struct{} // closed and replaced when waiters may continue
	flows       []kind.Flow
	index       map[flowKey]int
	denials     int
	omitted     uint64
	sent        uint64 // since the last take
	uncommitted uint64
	window      uint64
	flushed     bool // since the last take
	closed      bool
}

func newMeter(window uint64, flush func()) *meter {
	return &meter{flush: flush, changed: make(chan struct{}), index: map[flowKey]int{}, window: window}
}

// flow returns the entry of a key, or nil if the sample is full.
func (m *meter) flow(key flowKey) *kind.Flow {
	i, ok := m.index[key]
	if !ok {
		if i = len(m.flows); i == kind.MaxFlows {
			return nil
		}
		m.index[key] = i
		m.flows = append(m.flows, kind.Flow{
			Action: key.action, Host: key.host, Port: key.port, Method: key.method, Secret: key.secret, Outcome: key.outcome, Epoch: key.epoch,
		})
		for _, id := range key.policies {
			if id != "" {
				m.flows[i].Policies = append(m.flows[i].Policies, id)
			}
		}
	}
	return &m.flows[i]
}

// flushIfDue asks for a sample while half of the window is left, so that a fast sender need not wait.
func (m *meter) flushIfDue() {
	if !m.flushed && m.flush != nil && (len(m.flows) == kind.MaxFlows || m.sent > 0 && m.sent >= m.window/2) {
		m.flushed = true
		go m.flush()
	}
}

// update calls fn with the entry of a key until it returns true.
func (m *meter) update(ctx context.Context, key flowKey, fn func(*kind.Flow) bool) error {
	for {
		m.mu.Lock()
		if m.closed || ctx.Err() != nil {
			m.mu.Unlock()
			return net.ErrClosed
		}
		f := m.flow(key)
		done, changed := f != nil && fn(f), m.changed
		m.flushIfDue()
		m.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// allow counts an allowed decision.
func (m *meter) allow(ctx context.Context, key flowKey) error {
	return m.update(ctx, key, func(f *kind.Flow) bool { f.Count++; return true })
}

// send counts as many of n bytes as the window allows, and at least one.
func (m *meter) send(ctx context.Context, key flowKey, n int) (granted int, err error) {
	err = m.update(ctx, key, func(f *kind.Flow) bool {
		part := min(uint64(n), m.window-min(m.window, m.uncommitted))
		f.Sent, m.sent, m.uncommitted, granted = f.Sent+part, m.sent+part, m.uncommitted+part, int(part)
		return part > 0
	})
	return granted, err
}

func (m *meter) receive(ctx context.Context, key flowKey, n int) error {
	return m.update(ctx, key, func(f *kind.Flow) bool { f.Received += uint64(n); return true })
}

// refuse counts any other decision, and never waits.
func (m *meter) refuse(key flowKey) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	if _, known := m.index[key]; !known && key.outcome == kind.FlowDenied {
		if m.denials++; m.denials > maxDenials {
			m.omitted++
			return
		}
	}
	if f := m.flow(key); f != nil {
		f.Count++
	} else {
		m.omitted++
	}
	m.flushIfDue()
}

// change calls fn and wakes all waiters.
func (m *meter) change(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn()
	close(m.changed)
	m.changed = make(chan struct{})
}

// Take returns what happened since the previous call: at most kind.MaxFlows flows, the number of
// refusals that did not fit, and the bytes sent. One call after Close returns all that is left.
func (s *Session) Take() (flows []kind.Flow, omitted, sent uint64) {
	m := s.meter
	m.change(func() {
		flows = slices.DeleteFunc(m.flows, func(f kind.Flow) bool { return f.Count+f.Sent+f.Received == 0 })
		omitted, sent = m.omitted, m.sent
		m.flows, m.denials, m.omitted, m.sent, m.flushed = nil, 0, 0, 0, false
		clear(m.index)
	})
	return flows, omitted, sent
}

// Committed reports that a sample with these sent bytes is in the log, which opens the window again.
func (s *Session) Committed(sent uint64) {
	m := s.meter
	m.change(func() { m.uncommitted -= min(sent, m.uncommitted) })
}
