package cluster

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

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
// It runs "creto cluster join", so that this package does not link the server.
func (c *Cluster) Join(ctx context.Context, through int) (int, error) {
	secret := make([]byte, 32)
	rand.Read(secret)
	token := "creto-join-" + hex.EncodeToString(secret)
	err := do(ctx, c.Admin.Agent, ledger.KindJoinTokenAdd, &ledger.JoinTokenBody{
		Token: sha256.Sum256([]byte(token)), Role: registry.RoleVoter, Expires: time.Now().Add(time.Hour).UnixNano(),
	})
	if err != nil {
		return 0, err
	}
	l, n, err := c.addresses(len(c.Nodes))
	if err != nil {
		return 0, err
	}
	dir := filepath.Join(c.opt.Dir, "cluster", fmt.Sprintf("node%d", len(c.Nodes)+1))
	var joined struct {
		NodeID nhi.ID `json:"node_id"`
	}
	// A join that an election interrupts goes on with the same token and directory.
	err = Eventually(ctx, 30*time.Second, "admission", func(ctx context.Context) error {
		var stderr strings.Builder
		cmd := exec.CommandContext(ctx, c.opt.Bin, "cluster", "join", "--addr", c.Nodes[through].GRPC, "--ca", c.Init.AdminSVID.Bundle,
			"--join-token-file", "-", "--dir", dir, "--listen-peer", l.Peer, "--listen-grpc", l.GRPC, "--advertise-peer", n.Peer,
			"--advertise-grpc", n.GRPC, "--listen-read", l.Read, "--plain-read", "--listen-metrics", l.Metrics, "--plain-metrics", "-o", "json")
		cmd.Stdin, cmd.Stderr = strings.NewReader(token), &stderr
		out, err := cmd.Output()
		if err != nil {
			return fmt.Errorf("creto cluster join: %w\n%s", err, &stderr)
		}
		return json.Unmarshal(out, &joined)
	})
	if err != nil {
		return 0, err
	}
	if err := c.configure(dir, l, n); err != nil {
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
