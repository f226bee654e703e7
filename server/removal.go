package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Raft tells nothing to a node that was replaced while it was away. The lost majority of a recovered
// cluster can even elect a leader, and serve calls from its own ledger. So a node asks its peers.

const removalInterval = 3 * time.Second

// errRemoved is the answer to a node whose identity the ledger has revoked.
var errRemoved = refuse(KindDenied, "the calling node was removed from this cluster")

// removals knows which nodes the cluster goes on without.
type removals struct{ s *Server }

// watch stops this node for good once a peer shows that it is one of them.
func (r removals) watch(ctx context.Context) error {
	s := r.s
	for {
		if st := s.raft.State(); st.Leader.ID == "" || st.Leader.ID == st.ID { // a follower leaves it to its leader
			for _, peer := range st.Servers {
				if id, err := nhi.ParseID(peer.ID); err == nil && id != s.identity.ID && r.knownTo(ctx, id) {
					s.onFatal(consensus.ExitRemoved, fmt.Errorf("node %s shows that the cluster was recovered or changed without this node; disable its service", id))
					return nil
				}
			}
		}
		if err := ctxtime.Sleep(ctx, removalInterval); err != nil {
			return err
		}
	}
}

// knownTo reports whether a peer knows of this node's removal.
func (r removals) knownTo(ctx context.Context, peer nhi.ID) bool {
	s := r.s
	conn, err := s.conns.to(peer)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, removalInterval)
	defer cancel()
	theirs, err := cretov1.NewClusterServiceClient(conn).Status(ctx, &cretov1.StatusRequest{})
	if err != nil {
		return status.Code(err) == codes.PermissionDenied && status.Convert(err).Message() == errRemoved.Message
	}
	isSelf := func(m *cretov1.Member) bool { return m.GetNodeId() == s.identity.ID.String() }
	if theirs.GetRecoveredNs() == 0 || slices.ContainsFunc(theirs.GetMembers(), isSelf) {
		return false
	}
	snap, err := s.ledger.Read()
	if err != nil { // the node is still joining
		return false
	}
	defer snap.Close()
	own, err := recoveredAt(snap)
	return err == nil && own < theirs.GetRecoveredNs()
}

// recoveredAt returns StatusResponse.RecoveredNs.
func recoveredAt(snap *ledger.Snapshot) (ns int64, _ error) {
	system, err := snap.View(ledger.Tenant{Slot: ledger.SystemSlot})
	if err != nil {
		return 0, err
	}
	err = ledger.Guard(func() error {
		if last, ok := ledger.LastRestore(system); ok && last.How == ledger.Recovered {
			ns = last.Time
		}
		return nil
	})
	return ns, err
}

// include reports whether the ledger has revoked a node's identity.
func (r removals) include(id nhi.ID) bool {
	members, err := r.s.views.members()
	return err == nil && slices.ContainsFunc(members, func(m ledger.Member) bool { return m.ID == id && m.State == ledger.MemberRemoved })
}
