package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// A new node at the address of a member is refused before it is in the log, where Raft's configuration would never take it.
func TestAddressOfAMemberIsRefused(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	admin := c.dial(0, "", true)
	bundle, err := os.ReadFile(c.AdminSVID.Bundle)
	if err != nil {
		t.Fatal(err)
	}
	joined := c.join(admin, &JoinConfig{
		Addr: c.Servers()[0].GRPCAddr(), Bundle: bundle, Dir: filepath.Join(t.TempDir(), "n"), Role: "voter",
		Node: datadir.Config{Listen: datadir.ListenConfig{Peer: "127.0.0.1:1", GRPC: "127.0.0.1:2", Admin: "off"}},
	})
	add := func(address string) error {
		_, err := cretov1.NewClusterServiceClient(admin).ChangeMember(t.Context(), &cretov1.ChangeMemberRequest{
			Envelope: c.sign(c.AdminKey, c.event(nhi.ID{}, c.Admin, ledger.KindMember, &ledger.MemberBody{Op: ledger.MemberAdd, Node: joined.NodeID, Address: address})),
		})
		return err
	}
	err = add(c.Servers()[0].PeerAddr())
	if err == nil || !strings.Contains(err.Error(), "already uses address") || status.Code(err) == codes.Unavailable {
		t.Errorf("the address of a member: got %v, want it refused", err)
	}
	snap, err := c.Servers()[0].ledger.Read()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	members, err := snap.Members()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range members {
		if m.ID == joined.NodeID && m.Address == c.Servers()[0].PeerAddr() {
			t.Error("the log has the member at that address")
		}
	}
}
