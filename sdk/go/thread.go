package creto

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// DescribeApproval returns a request with its names, texts and comments.
func DescribeApproval(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, request uint64) (*cretov1.DescribeApprovalResponse, error) {
	return cretov1.NewApprovalServiceClient(conn).DescribeApproval(ctx, &cretov1.DescribeApprovalRequest{Tenant: tenant[:], RequestId: request})
}

// checkRevision computes the revision from the agent's comments and the restores in q.Detail, so
// that a vote covers exactly those. A caller who cannot read addenda has to use the server's revision.
func (c *approvalChecker) checkRevision(ctx context.Context, q *Question) error {
	request := q.Statement.Request
	restores := q.Detail.GetRestores()
	var cutoff int64
	for _, r := range restores {
		if cutoff = r.GetCutoffNs(); len(r.GetStatement()) != len(nhi.Digest{}) {
			return differs(request, "restore", nil)
		}
	}
	if cutoff != q.Approval.GetRestoredToNs() {
		return differs(request, "restore", nil)
	}
	addRestores := func(before uint64) {
		for ; len(restores) > 0 && restores[0].GetIndex() < before; restores = restores[1:] {
			q.Revision = kind.NextRevision(q.Revision, nhi.Digest(restores[0].GetStatement()))
		}
	}
	for _, comment := range q.Detail.GetComments() {
		if !comment.GetFromAgent() {
			continue
		}
		addRestores(comment.GetIndex())
		r, err := cretov1.NewEventServiceClient(c.conn).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: c.tenant[:], Index: comment.GetIndex(), WithAddenda: true, WithoutSignature: true})
		if status.Code(err) == codes.PermissionDenied {
			copy(q.Revision[:], q.Detail.GetRevision())
			q.CommentsUnchecked = true
			return nil
		}
		if err != nil {
			return fmt.Errorf("read comment %d: %w", comment.GetIndex(), err)
		}
		digest, err := commentDigest(r.GetEvent(), comment.GetText())
		if err != nil {
			return differs(request, "comment", err)
		}
		q.Revision = kind.NextRevision(q.Revision, digest)
	}
	addRestores(math.MaxUint64)
	if !equalOrAbsent(q.Detail.GetRevision(), q.Revision[:], q.Revision == nhi.Digest{}) {
		return differs(request, "list of comments", nil)
	}
	return nil
}

// commentDigest returns the digest of a comment's text. An erased comment is shown as empty.
func commentDigest(v *cretov1.EventView, shown string) (nhi.Digest, error) {
	ev, err := nhi.DecodeEvent(v.GetPayload())
	if err != nil {
		return nhi.Digest{}, err
	}
	body, err := kind.DecodeBody(kind.Comment, ev.Body)
	if err != nil {
		return nhi.Digest{}, err
	}
	digest := body.(*kind.CommentBody).Text
	matches := func(p *cretov1.Addendum) bool {
		ad := nhi.Addendum{Data: p.GetData()}
		copy(ad.Salt[:], p.GetSalt())
		return nhi.AddendumDigest(ad) == digest && strings.ToValidUTF8(string(ad.Data), "\uFFFD") == shown
	}
	if erased := shown == "" && len(v.GetAddenda()) == 0; !erased && !slices.ContainsFunc(v.GetAddenda(), matches) {
		return nhi.Digest{}, errors.New("its text does not match its digest")
	}
	return digest, nil
}

// eligibleMatches checks the humans who are shown as able to vote against those whom the chains ask.
func (q *Question) eligibleMatches(asked []nhi.ID) bool {
	p, listed := q.Approval, 0
	// If a request has group members or substitutes, the server leaves out everybody who lost their
	// seat or their role. A vote that no longer counts may be cast again.
	canLoseSeat := len(q.Detail.GetBases()) > 0
	for _, id := range asked {
		shown := slices.ContainsFunc(p.GetEligible(), func(b []byte) bool { return bytes.Equal(b, id[:]) })
		vote := slices.IndexFunc(p.GetVotes(), func(v *cretov1.Vote) bool { return bytes.Equal(v.GetApprover(), id[:]) })
		switch {
		case shown && vote >= 0 && p.GetVotes()[vote].GetCounted(), !shown && vote < 0 && !canLoseSeat:
			return false
		case shown:
			listed++
		}
	}
	return listed == len(p.GetEligible())
}
