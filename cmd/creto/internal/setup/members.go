package setup

import (
	"context"
	"fmt"
	"os"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// membership is the work that makes the file's hosts the cluster's voters. A voter is removed only
// after its successor has a vote, so a mistake in hosts costs no node.
type membership struct {
	*Setup
	steps []plannedStep
	added []int // the hosts that get a new node in this run
	// leaving are the voters that the file does not list, and that stay until a later run.
	leaving []*cretov1.Member
}

func (m *membership) plan(do func(context.Context) error, format string, args ...any) {
	m.steps = append(m.steps, plannedStep{fmt.Sprintf(format, args...), do})
}

func (s *Setup) planMembers(probes []probe, leader probe) (*membership, error) {
	m, byHost := &membership{Setup: s}, make([]*cretov1.Member, len(probes))
	voters := 0
	for _, member := range leader.status.GetMembers() {
		if member.GetVoter() {
			voters++
		}
		switch i := s.File.hostAt(member.GetRaftAddr()); {
		case i >= 0:
			byHost[i] = member
		case member.GetVoter():
			m.leaving = append(m.leaving, member)
		default:
			m.planRemoval(member)
		}
	}
	if voters > len(probes)+1 { // an interrupted replacement leaves one more
		return nil, s.File.ErrorAt("hosts", "the node at %s is missing, and setup does not shrink a cluster; list it again, or run `creto cluster remove %s` with the keys from --export",
			m.leaving[0].GetRaftAddr(), m.leaving[0].GetNodeId())
	}
	if err := m.planWiped(probes, byHost); err != nil {
		return nil, err
	}
	var learners []int
	for i, member := range byHost {
		if member == nil {
			m.added = append(m.added, i)
			m.plan(func(ctx context.Context) error { return m.add(ctx, i) }, "add %s at %s", s.dirs.names[i], s.File.Hosts[i])
		} else if !member.GetVoter() {
			learners = append(learners, i)
		}
	}
	// Two voters tolerate no failure and have two nodes that can fail, so all new nodes must run first.
	if len(m.added) > 0 || slices.ContainsFunc(learners, func(i int) bool { return !probes[i].answered() }) {
		return m, nil
	}
	removeSurplus := func() {
		if voters > len(probes) {
			m.planRemoval(m.leaving[0])
			m.leaving, voters = m.leaving[1:], voters-1
		}
	}
	removeSurplus()
	for _, i := range learners {
		m.plan(func(ctx context.Context) error { return m.promote(ctx, byHost[i]) }, "promote %s to a voter", s.dirs.names[i])
		voters++
		removeSurplus()
	}
	return m, nil
}

func (m *membership) planRemoval(member *cretov1.Member) {
	// A node refuses to leave fewer than three voters without force.
	m.plan(func(ctx context.Context) error {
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
	if p := m.probeAll(ctx, addr)[0]; p.status.GetNodeId() != member.GetNodeId() || p.status.GetLeaderId() == "" {
		return nil
	}
	wait, delay := m.File.Drain.wait(), m.File.Drain.delay()
	m.Log("Draining the node at %s. Its running calls have %v to finish.", member.GetRaftAddr(), wait)
	ctx, cancel := context.WithTimeout(ctx, delay+wait+waitTimeout)
	defer cancel()
	client, err := creto.Dial(ctx, m.clientOptions(addr))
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
func (m *membership) planWiped(probes []probe, byHost []*cretov1.Member) error {
	if m.Replace == "" {
		return nil
	}
	i := slices.Index(m.File.Hosts, m.Replace)
	switch {
	case i < 0 && slices.Contains(m.File.Sandboxes.Hosts, m.Replace):
		return nil
	case i < 0:
		return m.File.ErrorAt("hosts", "--replace names %s, which is not in this list; to replace a host with another, edit the list and omit the flag", m.Replace)
	case probes[i].answered():
		return fmt.Errorf("the node at %s runs; --replace is for a host that has lost its node's directory", m.Replace)
	case byHost[i] == nil:
		return nil // an interrupted run has removed it
	}
	old := byHost[i]
	byHost[i] = nil
	m.plan(func(ctx context.Context) error {
		// The directory goes first, or a run after an interruption would take it for the new node's.
		if dir := m.nodeDir(i); exists(dir) {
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
		case l.status.GetNodeId() != member.GetNodeId():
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

// revokeNode ends the identity of a node that is no member. Until then, the nodes accept it as a peer.
func (s *Setup) revokeNode(ctx context.Context, id nhi.ID) error {
	return s.atLeader(ctx, "a leader", func(l *leaderConn) error {
		r, err := cretov1.NewIdentityServiceClient(l.client).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: make([]byte, len(id)), Id: id[:]})
		if err != nil || r.GetIdentity().GetStatus() == registry.Revoked.String() {
			return err
		}
		return l.submit(ctx, s.recovery.Admins[0], ledger.KindNodeRemove, &ledger.NodeRemoveBody{ID: id})
	})
}

// leaderConn is a connection to the leader as the first admin.
type leaderConn struct {
	probe
	client *creto.Client
	admin  *creto.Agent
}

// atLeader calls do with the current leader, and repeats that while the cluster is unavailable.
func (s *Setup) atLeader(ctx context.Context, what string, do func(*leaderConn) error) error {
	return s.await(ctx, what, creto.Unavailable, func() error {
		leader, ok := s.findLeader(ctx, s.probe(ctx))
		if !ok {
			return status.Error(codes.Unavailable, errNoLeader.Error())
		}
		client, err := creto.Dial(ctx, s.clientOptions(leader.addr))
		if err != nil {
			return err
		}
		defer client.Close()
		admin, err := creto.Connect(ctx, creto.AgentConfig{Client: client, Signer: s.adminKey, ID: s.recovery.Admins[0].ID})
		if err != nil {
			return err
		}
		return do(&leaderConn{leader, client, admin})
	})
}

// member returns nil for a node that is none.
func (l *leaderConn) member(id nhi.ID) *cretov1.Member {
	for _, m := range l.status.GetMembers() {
		if m.GetNodeId() == id.String() {
			return m
		}
	}
	return nil
}

func (l *leaderConn) changeMember(ctx context.Context, change *ledger.MemberBody, force bool) error {
	body, err := change.Encode()
	if err != nil {
		return err
	}
	signed, err := l.admin.Sign(ledger.KindMember, body)
	if err != nil {
		return err
	}
	answer, err := cretov1.NewClusterServiceClient(l.client).ChangeMember(ctx, &cretov1.ChangeMemberRequest{Envelope: signed.Message(), Force: force})
	if err != nil {
		return err
	}
	result, err := creto.ResultOf(answer.GetResult(), "")
	if err != nil {
		return err
	}
	return result.Err()
}
