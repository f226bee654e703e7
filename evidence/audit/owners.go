package audit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Keys of the bodies of a claim and of a standing grant.
const (
	claimPrompted   = 5
	standingAlways  = 8
	standingCommand = 9
)

// ownerPrompt starts the decided_by of a request that the client's prompt decided.
const ownerPrompt = "owner-prompt:"

// owners finds the requests that policy left to the agent's owner. An export lacks the policy's
// decision, so it recognizes them by how they end.
type owners struct {
	decidedBy map[uint64]string // by request
	always    map[uint64]bool   // the "always" grants
	earlier   map[uint64]bool   // standing grants that were used, but that the export lacks
	vote      uint64            // the latest, which precedes the grant or denial that it causes
	voter     nhi.ID
}

// findOwners reads the log.
func (s *source) findOwners(ctx context.Context) (*owners, error) {
	o := &owners{decidedBy: map[uint64]string{}, always: map[uint64]bool{}, earlier: map[uint64]bool{}}
	return o, s.scanAll(ctx, func(e *entry) {
		if e.accepted() && e.is("approval.*", "system.approval.*") && len(o.decidedBy)+len(o.always) < maxAllowed {
			o.add(e, s.header.A)
		}
	})
}

func (o *owners) add(e *entry, first uint64) {
	person, known := e.accountable() // for the ledger's entries, the root of the request's delegation chain
	request, byOwner := e.body().at(1).uint(), known && !person.IsZero() && person == o.voter
	switch votes := e.body().at(12).items(); {
	case e.is("approval.vote", "approval.decide"):
		o.vote, o.voter = e.Index, person
	case e.is("approval.standing") && e.body().at(standingAlways).bool():
		o.always[e.Index] = true
	case e.is("approval.claim") && e.body().at(claimPrompted).bool() && o.decidedBy[request] == "":
		o.decidedBy[request] = fmt.Sprint(ownerPrompt, e.Index)
	case e.is("system.approval.denied") && byOwner && e.body().at(4).text() == "owner":
		o.decidedBy[request] = "owner:" + person.String()
	case !e.is("system.approval.granted") || len(votes) != 1:
	case byOwner && votes[0].uint() == o.vote:
		o.decidedBy[request] = "owner:" + person.String()
	case o.always[votes[0].uint()]:
		o.decidedBy[request] = fmt.Sprint("owner-always:", votes[0].uint())
	case votes[0].uint() < min(first, request) && len(o.earlier) < maxOutside:
		o.earlier[votes[0].uint()] = true
	}
}

// ofOwner reports whether an entry is only about requests that were left to the agent's owner. It is
// false before format v3.
func (e *entry) ofOwner() bool {
	if e.owners == nil || !e.accepted() {
		return false
	}
	if e.is("approval.decide") {
		ballots := e.body().at(1).items()
		return len(ballots) > 0 && !slices.ContainsFunc(ballots, func(b value) bool { return e.owners.decidedBy[b.at(1).uint()] == "" })
	}
	ext, request := subjectOf(e)
	return ext == extApproval && e.owners.decidedBy[request] != "" || e.owners.always[e.Index]
}

// describe keeps an owner's decision from reading as that of an approver.
func (o *owners) describe(request uint64, r *requestResult) {
	switch by := o.decidedBy[request]; {
	case by == "":
	case r.Result == resultApproved && strings.HasPrefix(by, ownerPrompt):
		r.Result, r.DecidedBy = "owner_prompted", by
	case r.Result == resultApproved:
		r.Result, r.DecidedBy = "owner_confirmed", by
	case r.Result == "denied", r.Result == "withdrawn":
		r.DecidedBy = by
	}
}

// findAlways returns the "always" grants before the export that confirmed its requests.
func (b *Builder) findAlways(ctx context.Context, s *source) (indexes []uint64, err error) {
	if err := s.load(); err != nil || !s.manifest.hasOwners() {
		return nil, err
	}
	o, err := s.findOwners(ctx)
	if err != nil {
		return nil, err
	}
	for _, index := range slices.Sorted(maps.Keys(o.earlier)) {
		r, err := cretov1.NewEventServiceClient(b.Client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: b.Tenant[:], Index: index, WithoutSignature: true})
		if err != nil && status.Code(err) != codes.OutOfRange { // pruned
			return nil, fmt.Errorf("read standing grant %d: %w", index, err)
		}
		if decode(r.GetEvent().GetPayload()).at(eventBody, standingAlways).bool() {
			indexes = append(indexes, index)
		}
	}
	return indexes, nil
}
