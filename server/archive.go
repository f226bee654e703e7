package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/ops/archive"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// archiveCluster implements [archive.Cluster].
type archiveCluster struct{ s *Server }

func (c archiveCluster) Leading() bool { return c.s.raft.Leading() }
func (c archiveCluster) Now() int64    { return c.s.now() }

func (c archiveCluster) Propose(ctx context.Context, command *ledger.Command) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeWait)
	defer cancel()
	return c.s.propose(ctx, command)
}

func (c archiveCluster) Anchor(ctx context.Context, tenant nhi.ID, index uint64) (ledger.Anchor, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := c.s.waitPublished(ctx, tenant, index); err != nil {
		return ledger.Anchor{}, err
	}
	return c.s.anchor()
}

func (c archiveCluster) Audited(ctx context.Context) uint64 {
	return auditLimit{c.s}.auditedByFollowers(ctx)
}

// archiveService implements ArchiveService.
type archiveService struct {
	cretov1.UnsafeArchiveServiceServer
	s *Server
}

// WriteArchive has the leader write a tenant's next segment.
func (r *archiveService) WriteArchive(ctx context.Context, req *cretov1.WriteArchiveRequest) (*cretov1.WriteArchiveResponse, error) {
	s := r.s
	if s.archiver == nil {
		return nil, errNoArchive
	}
	if s.raft.Leading() {
		return r.write(ctx, req)
	}
	leader, err := s.leader()
	if err != nil {
		return nil, err
	}
	conn, err := s.conns.to(leader)
	if err != nil || leader == s.identity.ID {
		return nil, edge.Unavailable("the leader is not ready", nil)
	}
	resp, err := cretov1.NewArchiveServiceClient(conn).ForwardArchive(ctx, &cretov1.ForwardArchiveRequest{Request: req})
	return resp.GetResponse(), err
}

// ForwardArchive is WriteArchive from a follower.
func (r *archiveService) ForwardArchive(ctx context.Context, req *cretov1.ForwardArchiveRequest) (*cretov1.ForwardArchiveResponse, error) {
	if r.s.archiver == nil {
		return nil, errNoArchive
	}
	if !r.s.raft.Leading() {
		return nil, edge.Unavailable("this node is not the leader", nil)
	}
	resp, err := r.write(ctx, req.GetRequest())
	return &cretov1.ForwardArchiveResponse{Response: resp}, err
}

var errNoArchive = &Error{Kind: KindConflict, Message: "no archive is configured", Hint: "set archive in node.yaml on every node, or start creto dev with --archive URL"}

func (r *archiveService) write(ctx context.Context, req *cretov1.WriteArchiveRequest) (*cretov1.WriteArchiveResponse, error) {
	resp := &cretov1.WriteArchiveResponse{Size: req.GetSize()}
	var tenant ledger.Tenant
	read := func(c cretov1.Consistency) error {
		return r.s.tenantRead(ctx, req.GetTenant(), c, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) (err error) {
			if tenant = t; resp.Size == 0 {
				resp.Size = info.GetTreeSize()
			}
			resp.Archive, err = tenantArchive(snap, t)
			return err
		})
	}
	if err := read(cretov1.Consistency_CONSISTENCY_LINEARIZABLE); err != nil {
		return nil, err
	}
	if tenant.Slot == ledger.SystemSlot {
		return nil, &Error{Kind: KindInvalid, Message: "the system log is not archived", Hint: "name a tenant"}
	}
	if req.GetFindMissing() {
		return resp, r.findMissing(ctx, tenant, resp)
	}
	var err error
	switch resp.Done, err = r.s.archiver.Flush(ctx, tenant, resp.Size); {
	case errors.Is(err, ledger.ErrLockTooLong):
		return nil, &Error{Kind: KindConflict, Message: err.Error(), Cause: err}
	case err != nil:
		return nil, &Error{Kind: KindUnavailable, Message: "cannot write the archive: " + validText(err), Cause: err, Hint: "nodes keep the events, and the leader retries"}
	}
	if resp.Done {
		if err := r.confirm(ctx, tenant, resp); err != nil {
			return nil, err
		}
	}
	return resp, read(cretov1.Consistency_CONSISTENCY_STALE)
}

func (r *archiveService) findMissing(ctx context.Context, tenant ledger.Tenant, resp *cretov1.WriteArchiveResponse) error {
	found, err := r.s.archiver.Check(ctx, tenant)
	if err != nil {
		return &Error{Kind: KindUnavailable, Message: "cannot list the archive: " + validText(err), Cause: err, Hint: "if its bucket is gone, set `archive` to an empty one"}
	}
	if resp.MissingObjects = found.Missing.Count; resp.MissingObjects > 0 {
		resp.Loss, err = found.Loss.Encode()
	}
	return err
}

// confirm fails if some of the tenant's earlier objects are missing or cannot be read at once.
func (r *archiveService) confirm(ctx context.Context, tenant ledger.Tenant, resp *cretov1.WriteArchiveResponse) error {
	switch found, err := r.s.archiver.Check(ctx, tenant); {
	case err != nil:
		resp.Unchecked = validText(err)
	case found.Missing.Count > 0:
		return &Error{
			Kind: KindConflict, Hint: "restore them from a replica or an earlier version; " + archive.AcceptLossHint + "; see docs/runbooks/archive.md",
			Message: fmt.Sprintf("the events are archived, but earlier objects are missing: %d, including %s", found.Missing.Count, found.Missing.First),
		}
	case found.Cold.Count > 0:
		return &Error{
			Kind: KindConflict, Hint: "restore them, and copy them to a class such as STANDARD; see docs/runbooks/archive.md",
			Message: fmt.Sprintf("the events are archived, but earlier objects need a restore before a read: %d, including %s", found.Cold.Count, found.Cold.First),
		}
	}
	return nil
}

func validText(err error) string { return strings.ToValidUTF8(err.Error(), "?") }

func tenantArchive(snap *ledger.Snapshot, t ledger.Tenant) (*cretov1.TenantArchive, error) {
	st, err := snap.ArchiveStatus(t.Slot)
	return &cretov1.TenantArchive{
		ToIndex: st.To, Bytes: st.Bytes, WaitingNs: st.Waiting, EvictedToIndex: st.EvictedTo, Evicted: st.Evicted, SignaturesToIndex: st.SignaturesTo,
	}, err
}

// needsArchive is false while the node has no ledger.
func needsArchive(log *ledger.Log) bool {
	snap, err := log.Read()
	if err != nil {
		return false
	}
	defer snap.Close()
	needed, _ := snap.NeedsArchive() // the scrub reports a corrupt row
	return needed
}

// archiveStatus returns nil if the node has no archive and the ledger needs none.
func archiveStatus(s *Server) *cretov1.ArchiveStatus {
	needed := needsArchive(s.ledger)
	switch {
	case s.archiver == nil && needed:
		return &cretov1.ArchiveStatus{HasOnlyCopy: true, ReadError: "events or signatures have left the nodes, but this node has no `archive` setting"}
	case s.archiver == nil:
		return nil
	}
	st := s.archiver.Status()
	out := &cretov1.ArchiveStatus{Url: s.archiver.Bucket.String(), KeepLocalNs: int64(s.cfg.KeepLocal), HasOnlyCopy: needed}
	out.KeepSignaturesNs = int64(s.archiver.SignaturesKept())
	if st.Waiting != 0 {
		out.LagNs = max(0, s.now()-st.Waiting)
	}
	if st.Err != nil {
		out.Error = validText(st.Err)
	}
	if st.ReadErr != nil {
		out.ReadError = validText(st.ReadErr)
	}
	if !st.Checked.IsZero() {
		out.CheckedNs = st.Checked.UnixNano()
	}
	out.CheckError = s.archiver.Bucket.LastCheck()
	out.MissingObjects, out.FirstMissing = st.Missing.Count, st.Missing.First
	out.ColdObjects, out.FirstCold, out.LostObjects = st.Cold.Count, st.Cold.First, st.Lost.Count
	return out
}

func archiveMetrics(s *Server) []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_archive_lag_seconds", Help: "Age of the oldest event that is not archived; 0 on followers and without an archive.",
		}, func() float64 { return time.Duration(archiveStatus(s).GetLagNs()).Seconds() }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "creto_archive_failing", Help: "1 if this node cannot read an archive object, or leads and misses one or cannot write, verify or delete one.",
		}, func() float64 {
			if s.archiver == nil && needsArchive(s.ledger) || s.archiver != nil && s.archiver.Status().Failing() {
				return 1
			}
			return 0
		}),
	}
}
