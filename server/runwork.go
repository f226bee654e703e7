package server

import (
	"context"
	"runtime"
	"time"

	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/workstore"
	"github.com/creto-systems/creto/server/datadir"
)

// newWorkStore returns the store for the saved work of runs.
func newWorkStore(s *Server) *workstore.Store {
	peers := func() (sources []workstore.Source) {
		for _, id := range s.book.nodes() {
			if id == s.identity.ID || !s.isMember(id, registry.RoleVoter) {
				continue
			}
			sources = append(sources, func(ctx context.Context, req *cretov1.ReadWorkCopyRequest) (*cretov1.ReadWorkCopyResponse, error) {
				conn, err := s.conns.to(id)
				if err != nil {
					return nil, err
				}
				return cretov1.NewNodeServiceClient(conn).ReadWorkCopy(ctx, req)
			})
		}
		return sources
	}
	free := func() (uint64, bool) { return s.raft.State().DiskFree, runtime.GOOS == "linux" }
	now := func() time.Time { return s.clock.Now() }
	return &workstore.Store{Dir: s.cfg.Path(datadir.RunWorkDir), Peers: peers, Free: free, Now: now, Log: s.log}
}

// ReadWorkCopy serves another node.
func (n *nodeService) ReadWorkCopy(ctx context.Context, req *cretov1.ReadWorkCopyRequest) (*cretov1.ReadWorkCopyResponse, error) {
	return n.s.runWork.ReadCopy(ctx, req)
}
