package update

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrRefused reports an intact bundle that the cluster's state rules out.
var ErrRefused = errors.New("refused")

// CheckAccepted returns nil if the release is the newest one that the cluster has accepted.
func CheckAccepted(ctx context.Context, conn grpc.ClientConnInterface, r *Release) error {
	for event, err := range systemEvents(ctx, conn, update.KindAccepted, 1) {
		if err != nil {
			return err
		}
		var newest update.Accepted
		if err := canon.Unmarshal(event.GetPayload(), &newest); err != nil {
			return fmt.Errorf("read leaf %d of the system log: %w", event.GetIndex(), err)
		}
		switch order := update.CompareVersions(r.Version, newest.Version); {
		case newest.Manifest == r.Signed.Digest():
			return nil
		case order < 0:
			return fmt.Errorf("%w: version %s is older than the accepted version %s", ErrRefused, r.Version, newest.Version)
		case order == 0:
			return fmt.Errorf("%w: the cluster accepted a different bundle for version %s", ErrRefused, newest.Version)
		}
		break
	}
	return fmt.Errorf("%w: two admins have not accepted version %s", ErrRefused, r.Version)
}

// CheckCluster returns an error if the node that answers runs a later version. The log has no record
// of versions that were installed without a bundle, so Apply cannot check that.
func CheckCluster(ctx context.Context, conn grpc.ClientConnInterface, r *Release) error {
	status, err := cretov1.NewClusterServiceClient(conn).Status(ctx, &cretov1.StatusRequest{})
	switch {
	case err != nil:
		return err
	case update.CompareVersions(r.Version, status.GetVersion()) < 0:
		return fmt.Errorf("%w: version %s is older than %s, which node %s runs", ErrRefused, r.Version, status.GetVersion(), status.GetNodeId())
	}
	return nil
}

// Vote is one admin's recorded acceptance of a release.
type Vote struct {
	Release
	update.Tally
	Index uint64
	Time  int64
}

// Votes returns the recorded votes for releases, newest first.
func Votes(ctx context.Context, conn grpc.ClientConnInterface) ([]Vote, error) {
	var votes []Vote
	for event, err := range systemEvents(ctx, conn, update.KindAccept, 20) {
		if err != nil {
			return nil, err
		}
		vote, err := decodeVote(event)
		if err != nil {
			return nil, fmt.Errorf("read leaf %d of the system log: %w", event.GetIndex(), err)
		}
		votes = append(votes, vote)
	}
	return votes, nil
}

func decodeVote(view *cretov1.EventView) (Vote, error) {
	leaf, err := verify.DecodeLeaf(view.GetLeaf())
	if err != nil {
		return Vote{}, err
	}
	event, err := nhi.DecodeEvent(view.GetPayload())
	if err != nil {
		return Vote{}, err
	}
	var body update.AcceptBody
	vote := Vote{Index: leaf.Index, Time: leaf.Time}
	if err := errors.Join(canon.Unmarshal(event.Body, &body), canon.Unmarshal(view.GetDetail(), &vote.Tally)); err != nil {
		return Vote{}, err
	}
	vote.Signed = &body.Release
	vote.Manifest, err = vote.Signed.Open()
	return vote, err
}

// systemEvents yields the system log's accepted leaves of a kind, newest first, from linearizable reads.
func systemEvents(ctx context.Context, conn grpc.ClientConnInterface, kind string, pageSize uint32) iter.Seq2[*cretov1.EventView, error] {
	var system nhi.ID
	req := &cretov1.ListEventsRequest{
		Tenant: system[:], Filter: &cretov1.EventFilter{Kind: kind, Outcome: verify.OutcomeAccepted.String()},
		PageSize: pageSize, NewestFirst: true, WithPayload: true, Consistency: cretov1.Consistency_CONSISTENCY_LINEARIZABLE,
	}
	return paging.Items(ctx, cretov1.NewEventServiceClient(conn).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents)
}
