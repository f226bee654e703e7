package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node"
	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Lose removes a node for good: its process is killed and its directory deleted.
func (c *Cluster) Lose(i int) error {
	if err := c.Kill(i); err != nil {
		return err
	}
	c.Nodes[i].Gone = true
	return os.RemoveAll(c.Nodes[i].Dir)
}

// Join admits a new node with a token, through a node that runs, and makes its directory. It does not start it.
func (c *Cluster) Join(ctx context.Context, through int) (int, error) {
	token, digest, err := node.NewJoinToken(rand.Reader)
	if err != nil {
		return 0, err
	}
	err = do(ctx, c.Admin.Agent, ledger.KindJoinTokenAdd, &ledger.JoinTokenBody{
		Token: digest, Role: registry.RoleVoter, Expires: time.Now().Add(time.Hour).UnixNano(),
	})
	if err != nil {
		return 0, err
	}
	bundle, err := os.ReadFile(c.Init.AdminSVID.Bundle)
	if err != nil {
		return 0, err
	}
	l, n, err := c.addresses(len(c.Nodes))
	if err != nil {
		return 0, err
	}
	l.Admin = "off"
	cfg := datadir.Config{Listen: l, PlainRead: true, PlainMetrics: true, Raft: c.opt.Raft}
	cfg.Advertise.Peer, cfg.Advertise.GRPC = n.Peer, n.GRPC
	c.edit(&cfg)
	dir := filepath.Join(c.opt.Dir, "cluster", fmt.Sprintf("node%d", len(c.Nodes)+1))
	var joined *node.JoinResult
	// A join that an election interrupts goes on with the same token and directory.
	err = Eventually(ctx, 30*time.Second, "admission", func(ctx context.Context) (err error) {
		joined, err = node.JoinCluster(ctx, node.JoinConfig{Addr: c.Nodes[through].GRPC, Token: token, Bundle: bundle, Dir: dir, Node: cfg})
		return err
	})
	if err != nil {
		return 0, err
	}
	if err := c.addNode(joined.NodeID, dir, l); err != nil {
		return 0, err
	}
	return len(c.Nodes) - 1, c.Change(ctx, ledger.MemberAdd, joined.NodeID, n.Peer)
}

// Change announces and makes a change of the membership, again while the cluster cannot.
func (c *Cluster) Change(ctx context.Context, op ledger.MemberOp, id nhi.ID, address string) error {
	return Eventually(ctx, 30*time.Second, "change of membership", func(ctx context.Context) error { return c.TryChange(ctx, op, id, address) })
}

// TryChange asks for a change of the membership once.
func (c *Cluster) TryChange(ctx context.Context, op ledger.MemberOp, id nhi.ID, address string) error {
	b, err := (&ledger.MemberBody{Op: op, Node: id, Address: address}).Encode()
	if err != nil {
		return err
	}
	s, err := c.Admin.Agent.Sign(ledger.KindMember, b)
	if err != nil {
		return err
	}
	lead, err := c.Leader(ctx) // which alone takes it
	if err != nil {
		return err
	}
	r, err := cretov1.NewClusterServiceClient(c.Nodes[lead].admin).ChangeMember(ctx, &cretov1.ChangeMemberRequest{Envelope: s.Message()})
	if err != nil {
		return err
	}
	if o := r.GetResult().GetOutcome(); o != "accepted" {
		return fmt.Errorf("it is %s: %s", o, r.GetResult().GetReason())
	}
	return nil
}

// Drain makes a node ready to be stopped.
func (c *Cluster) Drain(ctx context.Context, i int) (leader string, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	r, err := cretov1.NewClusterServiceClient(c.Nodes[i].admin).Drain(ctx, &cretov1.DrainRequest{})
	return r.GetLeaderId(), err
}

// Terminate stops a node in order and returns its exit code.
func (c *Cluster) Terminate(i int) (int, error) {
	if err := c.end(i, syscall.SIGTERM); err != nil {
		return 0, err
	}
	return c.Exit(i)
}

// Healthy waits until the leader finds a node in contact and not far behind.
func (c *Cluster) Healthy(ctx context.Context, i int) error {
	return Eventually(ctx, time.Minute, fmt.Sprintf("node %d healthy", i), func(ctx context.Context) error {
		lead, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		st, err := c.Status(ctx, lead)
		if err != nil {
			return err
		}
		for _, m := range st.GetMembers() {
			if m.GetNodeId() == c.Nodes[i].ID.String() && m.GetKnown() && m.GetHealthy() {
				return nil
			}
		}
		return errors.New("it is not")
	})
}

// Remove takes a node out of the Raft configuration and revokes it on the system log.
func (c *Cluster) Remove(ctx context.Context, i int) error {
	id := c.Nodes[i].ID
	if err := c.Change(ctx, ledger.MemberRemove, id, ""); err != nil {
		return err
	}
	return do(ctx, c.Admin.Agent, ledger.KindNodeRemove, &ledger.NodeRemoveBody{ID: id})
}
