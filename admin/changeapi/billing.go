package changeapi

import (
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changepreview"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/refusal"
)

// maxRefusals is how many refusals one error lists. Proxies limit the size of gRPC trailers.
const maxRefusals = 16

func (s *Service) isBilling(v ledger.View, e change.Event) bool {
	k, _ := s.Kind(e.Kind)
	return request.IsBillingKind(k, v.Active())
}

func notForBilling(kind string) error {
	return status.Errorf(codes.FailedPrecondition,
		"a billing login changes only invoices, customers' terms, funds, payment links and unresolved calls, so it cannot %s (%s); ask a tenant admin",
		changereview.Action(kind), kind)
}

// checkBillingResults refuses a login's request of billing events if the ledger would refuse some of
// them. A refusal ends a confirmation, so one customer's problem would stop all later invoices. The
// error has their results; see change.Refusals.
func (s *Service) checkBillingResults(v ledger.View, body *request.Body, plan *changereview.Plan) error {
	if body.Proposed || slices.ContainsFunc(plan.Events, func(e change.Event) bool { return !s.isBilling(v, e) }) {
		return nil
	}
	cfg := changepreview.Config{View: v, Kind: s.Kind, Admin: body.Sender, Now: s.Now()}
	refused, err := changepreview.Refused(cfg, plan.Events, maxRefusals)
	if len(refused) == 0 {
		return err
	}
	var results []protoadapt.MessageV1
	for _, d := range refused {
		var r edge.Result
		r.State, r.Kind, r.Index, r.Outcome, r.Detail = ledger.Sequenced, d.Kind, uint64(d.Position), d.Outcome, d.Detail
		results = append(results, s.Result(r))
	}
	first := refused[0]
	text := fmt.Sprintf("the ledger would refuse step %d (%s): %s", first.Position+1, first.Kind, refusal.Decode(first.Kind, first.Outcome, first.Detail).Text())
	return refusal.Status(codes.FailedPrecondition, text, results...).Err()
}
