package policy

import (
	"context"
	"fmt"

	"github.com/cedar-policy/cedar-go"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Bundle returns the parts of a publication.
func Bundle(b *kind.PublishBody) authz.Bundle {
	return authz.Bundle{Hard: []byte(b.Hard), Soft: []byte(b.Soft), Chains: b.Chains, Totals: b.Totals}
}

// SourceOf returns the files of a policy. label names the humans in its chains.
func SourceOf(b authz.Bundle, label func(nhi.ID) string) (*Source, error) {
	s := &Source{Hard: string(b.Hard), Soft: string(b.Soft)}
	chains, err := kind.DecodeChains(b.Chains)
	if err != nil {
		return nil, err
	}
	if len(chains) > 0 {
		file := make([]Chain, len(chains))
		for i, c := range chains {
			file[i] = chainFile(c, label)
		}
		if s.Chains, err = formatYAML(file); err != nil {
			return nil, err
		}
	}
	s.Totals, err = FormatTotals(b.Totals)
	return s, err
}

// Humans returns the people whom chains name, sorted.
func Humans(chains []kind.Chain) (ids []nhi.ID) {
	for _, c := range chains {
		ids = kind.Union(ids, c.BreakGlass)
		for _, s := range c.Steps {
			ids = kind.Union(ids, s.Eligible)
		}
	}
	return ids
}

// LoadTotals adds the running totals to an earlier policy from oversight.PolicyHistory. It reports
// false if the policy had some, but its event was pruned or the caller cannot read it.
func (c Cluster) LoadTotals(ctx context.Context, p *oversight.Policy) (bool, error) {
	if p.Bundle.Digest() == p.Digest {
		return true, nil
	}
	r, err := cretov1.NewEventServiceClient(c.Conn).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: c.Tenant[:], Index: p.Index})
	if code := status.Code(err); code == codes.NotFound || code == codes.OutOfRange || code == codes.FailedPrecondition {
		return false, nil
	}
	if err != nil || len(r.GetEvent().GetPayload()) == 0 {
		return false, optional(err)
	}
	ev, err := nhi.DecodeEvent(r.GetEvent().GetPayload())
	if err != nil {
		return false, fmt.Errorf("read event %d: %w", p.Index, err)
	}
	b, err := kind.DecodePublishBody(ev.Body)
	if err != nil {
		return false, fmt.Errorf("read event %d: %w", p.Index, err)
	}
	p.Bundle.Totals = b.Totals
	return true, nil
}

// Usable returns the newest open requests that the caller can read, without the void ones.
func (c Cluster) Usable(ctx context.Context) (ids []uint64) {
	const maxChecked = 50 // of each state
	for _, state := range []kind.State{kind.StateApproved, kind.StatePending} {
		// The getters treat a call that failed as an empty answer.
		list, _ := cretov1.NewOversightServiceClient(c.Conn).ListApprovals(ctx, &cretov1.ListApprovalsRequest{Tenant: c.Tenant[:], State: state.String(), PageSize: maxChecked})
		for _, a := range list.GetApprovals() {
			if !c.isVoided(ctx, a.GetRequestId()) {
				ids = append(ids, a.GetRequestId())
			}
		}
	}
	return ids
}

// Voided returns the IDs of the void ones among some requests.
func (c Cluster) Voided(ctx context.Context, requests []uint64) (ids []string) {
	for _, id := range requests {
		if c.isVoided(ctx, id) {
			ids = append(ids, fmt.Sprint(id))
		}
	}
	return ids
}

func (c Cluster) isVoided(ctx context.Context, request uint64) bool {
	r, _ := cretov1.NewApprovalServiceClient(c.Conn).DescribeApproval(ctx, &cretov1.DescribeApprovalRequest{Tenant: c.Tenant[:], RequestId: request})
	return r.GetDetail().GetVoided()
}

// RuleLines returns the line at which each rule starts. Its keys are like "hard/ID" and "soft/ID".
func RuleLines(b authz.Bundle) map[string]int {
	lines := make(map[string]int)
	for set, text := range map[string][]byte{authz.SetHard: b.Hard, authz.SetSoft: b.Soft} {
		list, _ := cedar.NewPolicyListFromBytes("", text) // an invalid text has no rules
		for _, p := range list {
			lines[set+"/"+string(p.Annotations()["id"])] = p.Position().Line
		}
	}
	return lines
}
