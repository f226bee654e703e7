package signinrule

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Below level.MCPAuthority, setup and the console gave a team the usage action so that its tool calls
// could be counted. That action also lets a login record spend that never happened.

// HasOldMCPScope reports whether a rule has exactly the scope that they gave.
func HasOldMCPScope(r *kind.Rule) bool {
	return slices.Equal(r.Actions, New(r.Group, r.Account, OldMCPScope(), Supervised(r)).Actions)
}

// WithoutUsage returns a copy of the rules in which the chosen ones with the old MCP scope have the
// new one, and the number of those.
func WithoutUsage(b *kind.RulesBody, chosen func(account nhi.ID) bool) (_ *kind.RulesBody, changed int) {
	next := *b
	next.Rules = slices.Clone(b.Rules)
	for i := range next.Rules {
		if r := &next.Rules[i]; HasOldMCPScope(r) && chosen(r.Account) {
			r.Actions = New(r.Group, r.Account, MCPScope(), Supervised(r)).Actions
			changed++
		}
	}
	return &next, changed
}

// UsageFromConsole returns the accounts whose rule got its usage action from the console. An admin can
// write the same scope, so only the log tells them apart: a node signs the console's events.
func UsageFromConsole(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (map[nhi.ID]bool, error) {
	req := &cretov1.ListEventsRequest{
		Tenant: tenant[:], Filter: &cretov1.EventFilter{Kind: kind.Rules, Outcome: verify.OutcomeAccepted.String()},
		WithPayload: true, WithoutSignatures: true,
	}
	var fromConsole map[nhi.ID]bool // has every account with the action
	for view, err := range paging.Items(ctx, cretov1.NewEventServiceClient(conn).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return nil, err
		}
		event, err := nhi.DecodeEvent(view.GetPayload())
		if err != nil {
			return nil, err
		}
		body, err := kind.Decode(kind.Rules, event.Body)
		if err != nil {
			return nil, err
		}
		next := make(map[nhi.ID]bool)
		for _, r := range body.(*kind.RulesBody).Rules {
			if earlier, had := fromConsole[r.Account]; slices.Contains(r.Actions, meter.Usage) {
				next[r.Account] = earlier || !had && event.Gateway != nil
			}
		}
		fromConsole = next
	}
	return fromConsole, nil
}

// OldMCPScope is MCPScope as stored rules from below level.MCPAuthority have it.
func OldMCPScope() []string { return WithImplied([]string{"inference.*", "mcp.*", meter.Usage}) }
