package daemon

import (
	"context"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/egress"
	"github.com/creto-systems/creto/sandbox/kind"
)

// linger is how long the node remembers a closed sandbox, for calls from a server that is behind.
const linger = 10 * time.Second

// follow reconciles the node with a server's state, unless it has seen a newer one.
func (n *Node) follow(state *cretov1.NodeState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if state.GetLogSize() < n.state.GetLogSize() {
		return
	}
	n.state = state
	if len(state.GetSandboxes()) > 0 && (n.policy == nil || state.GetPolicyEpoch() != n.policyEpoch) {
		var err error
		n.policyEpoch = state.GetPolicyEpoch()
		if n.policy, err = egress.CompilePolicy(n.policyEpoch, state.GetHardPolicies(), state.GetSoftPolicies()); err != nil {
			n.Log.Error("policies not compiled; all egress is denied", "epoch", n.policyEpoch, "err", err)
		}
	}
	// A sandbox can have been allocated just before its template was replaced.
	wanted := n.addTemplates(n.attached, state.GetTemplates())
	n.followSandboxes(n.attached, state.GetSandboxes())
	n.removeTemplates(wanted)
	n.changed.notify()
}

func (n *Node) followSandboxes(ctx context.Context, sandboxes []*cretov1.SandboxAssignment) {
	listed := make(map[uint64]bool, len(sandboxes))
	for _, facts := range sandboxes {
		listed[facts.GetClaim()] = true
		if s := n.sessions[facts.GetClaim()]; s != nil {
			s.update(n.policy, facts)
		} else if a, err := kind.DecodeAssignment(facts.GetAssignment()); err != nil || a.Claim != facts.GetClaim() || a.Node != n.ID {
			n.Log.Error("invalid assignment ignored", "sandbox", facts.GetClaim(), "err", err)
		} else {
			n.startSession(ctx, a, facts)
		}
	}
	for claim, s := range n.sessions {
		if !listed[claim] {
			s.end(kind.EndNodeLost, "the ledger has closed the sandbox")
			s.unlist()
		}
	}
}

func (n *Node) startSession(ctx context.Context, a *kind.Assignment, facts *cretov1.SandboxAssignment) {
	s, listed := n.newSession(ctx, a)
	s.template = n.templates[a.TemplateID]
	switch {
	case facts.GetBound():
		s.end(kind.EndNodeStopped, "the node was restarted")
	case n.stopping:
		s.end(kind.EndNodeStopped, "the node is shutting down")
	}
	s.update(n.policy, facts)
	n.sessions[a.Claim] = s
	n.claims++
	n.tasks.Go(func() {
		s.run(listed)
		n.notify()
		// While the ledger lists the sandbox, the entry keeps it from being started again.
		<-listed.Done()
		_ = ctxtime.Sleep(ctx, linger)
		if size, unread := s.processes.buffered(); unread {
			n.retained.hold(ctx, size)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.sessions, a.Claim)
		n.changed.notify()
	})
}
