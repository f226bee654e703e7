package setup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/cmd/creto/node"
	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/lib/durable"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// growth is the work that makes every host a voter.
type growth struct {
	*Setup
	leader  string // its gRPC address
	client  *creto.Client
	members []*cretov1.Member // by host; nil for a host that must join
	add     []int
	promote []int
	steps   []string
}

func (s *Setup) planGrowth(client *creto.Client, probes []probe, leader int) (*growth, error) {
	nodes := s.File.nodes()
	g := &growth{Setup: s, leader: s.release.reach(nodes[leader].GRPC), client: client, members: make([]*cretov1.Member, len(nodes))}
	for _, m := range probes[leader].status.GetMembers() {
		i := slices.IndexFunc(nodes, func(n datadir.InitNode) bool { return n.Peer == m.GetRaftAddr() })
		if i < 0 {
			return nil, s.File.ErrorAt("hosts", "the node at %s is missing, and setup removes none; list it again, or run `creto cluster remove %s` with the keys from --export",
				m.GetRaftAddr(), m.GetNodeId())
		}
		g.members[i] = m
	}
	// Two voters tolerate no failure and have two nodes that can fail, so all new nodes must run first.
	allRun := !slices.ContainsFunc(probes, func(p probe) bool { return !p.answered() })
	for i, m := range g.members {
		if m == nil {
			g.add, g.steps = append(g.add, i), append(g.steps, fmt.Sprintf("add %s at %s", nodeName(i), s.File.Hosts[i]))
		} else if !m.GetVoter() && allRun {
			g.promote, g.steps = append(g.promote, i), append(g.steps, fmt.Sprintf("promote %s to a voter", nodeName(i)))
		}
	}
	return g, nil
}

func (g *growth) apply(ctx context.Context) error {
	admin, err := creto.Connect(ctx, creto.AgentConfig{Client: g.client, Signer: g.adminKey, ID: g.recovery.Admins[0].ID})
	if err != nil {
		return err
	}
	for _, i := range g.add {
		if err := g.join(ctx, admin, i); err != nil {
			return fmt.Errorf("write %s: %w", g.nodeDir(i), err)
		}
		key, _, err := keyfile.Read(filepath.Join(g.nodeDir(i), datadir.NodeKeyFile), nil)
		if err == nil {
			err = g.changeMember(ctx, admin, &ledger.MemberBody{Op: ledger.MemberAdd, Node: key.ID, Address: g.File.nodes()[i].Peer})
		}
		if err != nil {
			return fmt.Errorf("add the node in %s (move that directory away if it is of a removed node): %w", g.nodeDir(i), err)
		}
	}
	for _, i := range g.promote {
		id, err := nhi.ParseID(g.members[i].GetNodeId())
		if err == nil {
			err = g.await(ctx, nodeName(i)+" to catch up", creto.Unavailable, func() error {
				return g.changeMember(ctx, admin, &ledger.MemberBody{Op: ledger.MemberPromote, Node: id})
			})
		}
		if err != nil {
			return fmt.Errorf("promote %s: %w", nodeName(i), err)
		}
	}
	return nil
}

// join registers a node for host i and writes its directory, unless an interrupted run has.
func (g *growth) join(ctx context.Context, admin *creto.Agent, i int) error {
	if exists(g.nodeDir(i)) {
		return nil
	}
	token, digest, err1 := node.NewJoinToken(rand.Reader)
	body, err2 := (&ledger.JoinTokenBody{Token: digest, Role: registry.RoleVoter, Expires: time.Now().Add(time.Hour).UnixNano()}).Encode()
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if _, err := admin.Do(ctx, ledger.KindJoinTokenAdd, body); err != nil {
		return err
	}
	n, dir := g.File.nodes()[i], g.nodeDir(i)+".new"
	if err := os.RemoveAll(dir); err != nil { // its node never became a member
		return err
	}
	listen := datadir.ListenConfig{Peer: n.Peer, GRPC: n.GRPC}
	if _, err := node.JoinCluster(ctx, node.JoinConfig{Addr: g.leader, Token: token, Bundle: g.recovery.CACert, Dir: dir, Node: datadir.Config{Listen: listen}}); err != nil {
		return err
	}
	// node.yaml will list only the founders, so the other members go to the address book.
	joined, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
	if err != nil {
		return err
	}
	addresses := map[nhi.ID]string{}
	for _, p := range joined.Peers {
		addresses[p.ID] = p.GRPC
	}
	book, err := json.Marshal(addresses)
	if err := errors.Join(err, durable.Replace(filepath.Join(dir, datadir.BookFile), book, 0o600), g.completeNode(i, dir)); err != nil {
		return err
	}
	return durable.Rename(dir, g.nodeDir(i))
}

func (g *growth) changeMember(ctx context.Context, admin *creto.Agent, change *ledger.MemberBody) error {
	body, err := change.Encode()
	if err != nil {
		return err
	}
	signed, err := admin.Sign(ledger.KindMember, body)
	if err != nil {
		return err
	}
	answer, err := cretov1.NewClusterServiceClient(g.client).ChangeMember(ctx, &cretov1.ChangeMemberRequest{Envelope: signed.Message()})
	if err != nil {
		return err
	}
	result, err := creto.ResultOf(answer.GetResult(), "")
	if err != nil {
		return err
	}
	return result.Err()
}
