package server

import (
	"context"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/evidence/activity"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/toolapi"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/server/domains"
	"github.com/creto-systems/creto/server/internal/owndata"
)

// newToolService wires ToolService to the node.
func newToolService(s *Server) *toolapi.Service {
	return toolapi.New(toolapi.Config{
		Approvals: s.newApprovalService(), Oversight: s.domains.Oversight, Token: signer{s}.token, Policies: domains.CompiledPolicies(),
		Tokens: newTokenIssuer(s), IsGateway: isGateway, Submit: s.submitAsNode, Now: s.now, RunOfToken: sandbox.RunOfToken,
		PersonalAgent: func(v ledger.View, human nhi.ID) nhi.ID { return signin.GetPerson(v, human).Agent },
	})
}

func isGateway(ctx context.Context) bool {
	c, ok := ctx.Value(callKey{}).(*call)
	return ok && (c.held.own | c.held.token).Has(roles.Inference)
}

// activityReader returns the caller's right to arguments, as GetEvent and DescribeApproval grant it.
func activityReader(ctx context.Context, state *approvalapi.State) activity.Reader {
	own := owndata.State{View: state.View, Snapshot: state.Log(), Now: state.Log().Time()}
	viewers := ctx.Value(callKey{}).(*call).viewersIn(own)
	var account nhi.ID
	if owner, ok := viewerOf(ctx).(owndata.Owner); ok {
		account = owner.Account
	}
	return activity.Reader{
		Account: account,
		OwnOnly: viewerOf(ctx) != nil, All: allows(ctx, roles.EventAddenda), Requests: allows(ctx, roles.ApprovalRead),
		Reads: func(e *ledger.StoredEvent) (bool, error) {
			for _, viewer := range viewers {
				if ok, err := viewer.ReadsEvent(own, e); ok || err != nil {
					return ok, err
				}
			}
			return false, nil
		},
	}
}
