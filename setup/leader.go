package setup

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/hosts"
)

// leaderConn is a connection to the leader as the first admin, or with the operator's login.
type leaderConn struct {
	hosts.Probe
	client *creto.Client
	admin  *creto.Agent // nil without the recovery file
}

// atLeader calls do with the current leader, and repeats that while the cluster is unavailable.
func (c *cluster) atLeader(ctx context.Context, what string, do func(*leaderConn) error) error {
	return c.hosts.Await(ctx, what, creto.Unavailable, func() error {
		leader, ok := c.hosts.FindLeader(ctx, c.hosts.Probe(ctx, c.File.GRPCAddrs()...))
		if !ok {
			return status.Error(codes.Unavailable, errNoLeader.Error())
		}
		client, err := creto.Dial(ctx, c.hosts.ClientOptions(leader.Addr))
		if err != nil {
			return err
		}
		defer client.Close()
		if !c.recovery.HasKeys() {
			return do(&leaderConn{Probe: leader, client: client})
		}
		admin, err := creto.Connect(ctx, creto.AgentConfig{Client: client, Signer: c.recovery.AdminKey, ID: c.recovery.Admins[0].ID})
		if err != nil {
			return err
		}
		return do(&leaderConn{leader, client, admin})
	})
}

// member returns nil for a node that is none.
func (l *leaderConn) member(id nhi.ID) *cretov1.Member {
	for _, m := range l.Status.GetMembers() {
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

// revokeNode ends the identity of a node that is no member. Until then, the nodes accept it as a peer.
func (c *cluster) revokeNode(ctx context.Context, id nhi.ID) error {
	return c.atLeader(ctx, "a leader", func(l *leaderConn) error {
		r, err := cretov1.NewIdentityServiceClient(l.client).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: make([]byte, len(id)), Id: id[:]})
		if err != nil || r.GetIdentity().GetStatus() == registry.Revoked.String() {
			return err
		}
		return l.submit(ctx, c.recovery.Admins[0], ledger.KindNodeRemove, &ledger.NodeRemoveBody{ID: id})
	})
}
