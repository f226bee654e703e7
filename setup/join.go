package setup

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/hosts"
)

// add makes a node for host i, and adds it to the cluster without a vote.
func (m *membership) add(ctx context.Context, i int) error {
	return m.atLeader(ctx, "a leader", func(l *leaderConn) error {
		if err := m.join(ctx, l, i); err != nil {
			return fmt.Errorf("write %s: %w", m.hosts.NodeDir(i), err)
		}
		key, _, err := keyfile.Read(filepath.Join(m.hosts.NodeDir(i), datadir.NodeKeyFile), nil)
		if err != nil || l.member(key.ID) != nil {
			return err
		}
		if err := l.changeMember(ctx, &ledger.MemberBody{Op: ledger.MemberAdd, Node: key.ID, Address: m.File.Nodes()[i].Peer}, false); err != nil {
			return fmt.Errorf("add the node in %s (move that directory away if it is of a removed node): %w", m.hosts.NodeDir(i), err)
		}
		return nil
	})
}

// joinToken returns a new token with which one node can join.
func (l *leaderConn) joinToken(ctx context.Context, role registry.Role) (string, error) {
	token, digest, err1 := server.NewJoinToken(rand.Reader)
	body, err2 := (&ledger.JoinTokenBody{Token: digest, Role: role, Expires: time.Now().Add(time.Hour).UnixNano()}).Encode()
	if err := errors.Join(err1, err2); err != nil {
		return "", err
	}
	_, err := l.admin.Do(ctx, ledger.KindJoinTokenAdd, body)
	return token, err
}

// join registers a node for host i and writes its directory, unless an interrupted run has.
func (m *membership) join(ctx context.Context, l *leaderConn, i int) error {
	if hosts.Exists(m.hosts.NodeDir(i)) {
		return nil
	}
	token, err := l.joinToken(ctx, registry.RoleVoter)
	if err != nil {
		return err
	}
	n, dir := m.File.Nodes()[i], m.hosts.NodeDir(i)+".new"
	if err := os.RemoveAll(dir); err != nil { // its node never became a member
		return err
	}
	listen := datadir.ListenConfig{Peer: n.Peer, GRPC: n.GRPC}
	if _, err := server.JoinCluster(ctx, server.JoinConfig{Addr: m.hosts.Driver.Address(l.Addr), Token: token, Bundle: m.recovery.TrustedCAs(), Dir: dir, Node: datadir.Config{Listen: listen}}); err != nil {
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
	if err := errors.Join(err, durable.Replace(filepath.Join(dir, datadir.BookFile), book, 0o600), m.hosts.CompleteNode(i, dir)); err != nil {
		return err
	}
	return durable.Rename(dir, m.hosts.NodeDir(i))
}
