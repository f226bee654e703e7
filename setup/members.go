package setup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/hosts"
)

// membership is the work that makes the file's hosts the cluster's voters. A voter is removed only
// after its successor has a vote, so a mistake in hosts costs no node.
type membership struct {
	*cluster
	steps     steps
	later     steps // once every new node runs
	added     []int // the hosts that get a new node in this run
	unstarted []int // those, and the hosts whose new node from an earlier run is still here
	stopped   bool  // a host has its new node, which does not run
	// leaving are the voters that the file does not list, and that stay until a later run.
	leaving []*cretov1.Member
}

func planMembers(c *cluster, leader hosts.Probe) (*membership, error) {
	m := &membership{cluster: c}
	probes := c.hosts.Probes
	byHost := make([]*cretov1.Member, len(probes))
	for _, member := range leader.Status.GetMembers() {
		switch i := c.File.HostAt(member.GetRaftAddr()); {
		case i >= 0:
			byHost[i] = member
		case member.GetVoter():
			m.leaving = append(m.leaving, member)
		default:
			m.planRemoval(&m.steps, member)
		}
	}
	if m.voters(byHost) > len(probes)+1 { // an interrupted replacement leaves one more
		return nil, c.File.ErrorAt("hosts", "the node at %s is missing, and setup does not shrink a cluster; list it again, or run `creto cluster remove %s` with the keys from --export",
			m.leaving[0].GetRaftAddr(), m.leaving[0].GetNodeId())
	}
	if err := m.planWiped(byHost); err != nil {
		return nil, err
	}
	var learners []int
	for i, member := range byHost {
		if member == nil {
			m.added = append(m.added, i)
			m.steps.add(consent.ID{Verb: consent.AddNode, Object: c.File.Hosts[i]},
				func(ctx context.Context) error { return m.add(ctx, i) }, "add %s at %s", filepath.Base(c.hosts.NodeDir(i)), c.File.Hosts[i])
		}
		if !member.GetVoter() {
			learners = append(learners, i)
		}
		switch waits := !member.GetVoter() && !probes[i].Answered(); {
		case member == nil, waits && c.hosts.HasDir(i):
			m.unstarted = append(m.unstarted, i)
		case waits:
			m.stopped = true
		}
	}
	// Two voters tolerate no failure and have two nodes that can fail, so all new nodes must run first.
	if len(m.added) > 0 || slices.ContainsFunc(learners, func(i int) bool { return !probes[i].Answered() }) {
		m.later, _ = m.planVotes(learners, byHost)
		return m, nil
	}
	votes, staying := m.planVotes(learners, byHost)
	m.steps = append(m.steps, votes...)
	m.leaving = staying
	return m, nil
}

// voters counts the voters at the file's hosts, and the leaving ones.
func (m *membership) voters(byHost []*cretov1.Member) int {
	n := len(m.leaving)
	for _, member := range byHost {
		if member.GetVoter() {
			n++
		}
	}
	return n
}

// planVotes promotes each learner, and removes a leaving voter whenever there is one too many. It also
// returns the leaving voters that stay.
func (m *membership) planVotes(learners []int, byHost []*cretov1.Member) (list steps, staying []*cretov1.Member) {
	staying = m.leaving
	voters := m.voters(byHost)
	removeSurplus := func() {
		if voters > len(byHost) {
			m.planRemoval(&list, staying[0])
			staying = staying[1:]
			voters--
		}
	}
	removeSurplus()
	for _, i := range learners {
		list.add(consent.ID{Verb: consent.PromoteNode, Object: m.File.Hosts[i]},
			func(ctx context.Context) error { return m.promote(ctx, byHost[i]) }, "promote %s to a voter", filepath.Base(m.hosts.NodeDir(i)))
		voters++
		removeSurplus()
	}
	return list, staying
}

// lines returns the lines of the plan. They include the later steps if the driver starts the new nodes.
func (m *membership) lines() []consent.Change {
	start := m.hosts.Driver.PlanStart(m.unstarted)
	if start.Apply == nil {
		return m.steps.changes()
	}
	return slices.Concat(m.steps.changes(), start.Changes, m.later.changes())
}

// apply takes the steps. If the driver then starts the new nodes, it returns the plan that has given
// them their votes, and otherwise m.
func (m *membership) apply(ctx context.Context) (*membership, error) {
	// This comes before keys are made for these hosts, so that a mistake leaves nothing behind.
	if err := m.hosts.Driver.CheckEmpty(ctx, slices.DeleteFunc(slices.Clone(m.added), m.hosts.HasDir)); err != nil {
		return nil, err
	}
	if err := m.take(ctx, m.steps); err != nil || len(m.later) == 0 {
		return m, err
	}
	if started, err := m.startJoined(ctx); err != nil || !started {
		return m, err
	}
	leader, err := m.awaitLeader(ctx)
	if err != nil {
		return nil, err
	}
	m.Replace = "" // that host now has its new node
	next, err := planMembers(m.cluster, leader)
	if err != nil {
		return nil, err
	}
	return next, m.take(ctx, next.steps)
}

// startJoined has the driver start the members that have no vote yet, and reports whether it did.
func (m *membership) startJoined(ctx context.Context) (bool, error) {
	before := m.changes
	if start := m.hosts.Driver.PlanStart(m.unstarted); start.Apply != nil {
		if err := m.confirm(start.Changes...); err != nil {
			return false, err
		}
		if err := start.Apply(ctx); err != nil {
			return false, err
		}
	}
	if m.stopped { // an earlier run has copied a node that then did not start
		m.hosts.Observe(ctx)
		if err := m.updateHosts(ctx); err != nil {
			return false, err
		}
	}
	return m.changes > before, nil
}

func (m *membership) planRemoval(list *steps, member *cretov1.Member) {
	// A node refuses to leave fewer than three voters without force.
	list.add(consent.ID{Verb: consent.RemoveNode, Object: member.GetNodeId()}, func(ctx context.Context) error {
		if err := m.drain(ctx, member); err != nil {
			return err
		}
		if err := m.remove(ctx, member, len(m.File.Hosts) == 1); err != nil {
			return err
		}
		m.Print("The node at %s is removed, and its keys are revoked. If it still runs, stop it and erase its directory.", member.GetRaftAddr())
		return nil
	}, "remove the node at %s for good; if it runs, first take it out of DNS or the load balancer", member.GetRaftAddr())
}

// drain lets the calls of a node finish before its removal, if it serves any.
func (m *membership) drain(ctx context.Context, member *cretov1.Member) error {
	addr := member.GetGrpcAddr()
	if p := m.hosts.Probe(ctx, addr)[0]; p.Status.GetNodeId() != member.GetNodeId() || p.Status.GetLeaderId() == "" {
		return nil
	}
	wait, delay := m.File.Drain.Times()
	m.Log("Draining the node at %s. Its running calls have %v to finish.", member.GetRaftAddr(), wait)
	ctx, cancel := context.WithTimeout(ctx, delay+wait+hosts.WaitTimeout)
	defer cancel()
	client, err := creto.Dial(ctx, m.hosts.ClientOptions(addr))
	if err != nil {
		return err
	}
	defer client.Close()
	r, err := cretov1.NewClusterServiceClient(client).Drain(ctx, &cretov1.DrainRequest{WaitNs: int64(wait), DelayNs: int64(delay)})
	if err != nil {
		return fmt.Errorf("drain it: %s; run setup again, or first stop that node", status.Convert(err).Message())
	}
	if n := r.GetRunningCalls(); n > 0 {
		m.Log("warning: calls still running after %v: %d. The removal ends them.", wait, n)
	}
	return nil
}

// planWiped removes the node of the host in Config.Replace, so that a new one can have its address.
func (m *membership) planWiped(byHost []*cretov1.Member) error {
	if m.Replace == "" {
		return nil
	}
	i := slices.Index(m.File.Hosts, m.Replace)
	switch {
	case i < 0 && slices.Contains(m.File.Sandboxes.Hosts, m.Replace):
		return nil
	case i < 0:
		return m.File.ErrorAt("hosts", "--replace names %s, which is not in this list; to replace a host with another, edit the list and omit the flag", m.Replace)
	case m.hosts.Probes[i].Answered():
		return fmt.Errorf("the node at %s runs; --replace is for a host that has lost its node's directory", m.Replace)
	case byHost[i] == nil:
		return nil // an interrupted run has removed it
	}
	old := byHost[i]
	byHost[i] = nil
	m.steps.add(consent.ID{Verb: consent.RemoveNode, Object: old.GetNodeId()}, func(ctx context.Context) error {
		// The directory goes first, or a run after an interruption would take it for the new node's.
		if dir := m.hosts.NodeDir(i); hosts.Exists(dir) {
			if err := os.Rename(dir, dir+".removed-"+old.GetNodeId()); err != nil {
				return err
			}
		}
		return m.remove(ctx, old, true)
	}, "remove the node at %s for good", m.Replace)
	return nil
}

func (m *membership) promote(ctx context.Context, member *cretov1.Member) error {
	id, err := nhi.ParseID(member.GetNodeId())
	if err != nil {
		return err
	}
	return m.atLeader(ctx, member.GetRaftAddr()+" to catch up", func(l *leaderConn) error {
		if l.member(id).GetVoter() {
			return nil
		}
		return l.changeMember(ctx, &ledger.MemberBody{Op: ledger.MemberPromote, Node: id}, false)
	})
}

func (m *membership) remove(ctx context.Context, member *cretov1.Member, force bool) error {
	id, err := nhi.ParseID(member.GetNodeId())
	if err != nil {
		return err
	}
	err = m.atLeader(ctx, "the removal of "+member.GetRaftAddr(), func(l *leaderConn) error {
		switch {
		case l.member(id) == nil:
			return nil
		case l.Status.GetNodeId() != member.GetNodeId():
			return l.changeMember(ctx, &ledger.MemberBody{Op: ledger.MemberRemove, Node: id}, force)
		}
		if _, err := cretov1.NewClusterServiceClient(l.client).TransferLeadership(ctx, &cretov1.TransferLeadershipRequest{}); err != nil {
			return err
		}
		return status.Error(codes.Unavailable, "the node was still the leader")
	})
	if err != nil {
		return err
	}
	if err := m.revokeNode(ctx, id); err != nil {
		return fmt.Errorf("it has no vote, but its keys are not revoked; run `creto cluster remove %s` with the keys from --export: %w", id, err)
	}
	return nil
}
