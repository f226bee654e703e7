package tenant

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// keyGate gets every event that a session signs as the authority. The ledger accepts that key for any
// change, so only this gate keeps a planner's mistake from bypassing the rule of two admins.
type keyGate struct {
	send func(context.Context, *cretov1.SubmitRequest) ([]*creto.Result, error)

	twoAdmins bool // the rule is on
	declared  bool // the ledger has this process's reason for an emergency
	// exempt is that of the item which is being applied.
	exempt adminkinds.Exemption
	// draft, if set, takes the events in place of the ledger.
	draft *draft
}

// draft has the events of a change request that is not sent yet.
type draft struct {
	sender nhi.ID
	events []change.Event
}

// isDrafting implements creto.AgentConfig.Unnumbered. The key never sends a draft's events.
func (g *keyGate) isDrafting() bool { return g.draft != nil }

// submit implements creto.AgentConfig.Submit.
func (g *keyGate) submit(ctx context.Context, req *cretov1.SubmitRequest) (results []*creto.Result, _ error) {
	if g.draft == nil && (!g.twoAdmins || g.declared) {
		return g.send(ctx, req)
	}
	events, err := change.EventsOf(req)
	if err != nil {
		return nil, err
	}
	if g.draft != nil {
		g.draft.events = append(g.draft.events, events...)
		for range events {
			results = append(results, change.Pending())
		}
		return results, nil
	}
	for _, e := range events {
		if !g.allows(e.Kind) {
			return nil, fmt.Errorf("%s needs two admins, so setup did not sign it; make this change in the console, or pass --emergency REASON", e.Kind)
		}
	}
	return g.send(ctx, req)
}

// allows reports whether the rule leaves an event to the authority's key.
func (g *keyGate) allows(kind string) bool {
	row, _ := adminkinds.Of(kind)
	return row.Exempt == adminkinds.Always || row.Exempt == adminkinds.ByBody && g.exempt == adminkinds.ByBody
}

// readTwoAdmins reports whether the rule of two admins is on.
func readTwoAdmins(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (bool, error) {
	settings, err := cretov1.NewChangeServiceClient(conn).GetChangeSettings(ctx, &cretov1.GetChangeSettingsRequest{Tenant: tenant[:]})
	if err != nil {
		return false, fmt.Errorf("read the rule of two admins: %w", err)
	}
	return settings.GetTwoAdmins(), nil
}

// declareEmergency records why authority signs protected events. It covers only the events of that value.
func declareEmergency(ctx context.Context, authority *creto.Agent, reason string) error {
	addendum, digest := approvalapi.NewAddendum([]byte(reason))
	err := change.Submit(ctx, change.SignedBy(authority), setuprun.EmergencyKind, nhi.ID{}, &setuprun.EmergencyBody{Reason: digest}, addendum)
	if err != nil {
		return fmt.Errorf("record the reason for using the authority's key: %w", err)
	}
	return nil
}

// DeclareException must precede a protected event that authority signs outside a plan. If the rule of
// two admins is on, it records the reason and returns true. admin has a cluster admin's certificate.
func DeclareException(ctx context.Context, admin *creto.Client, authority *creto.Agent, reason string) (bool, error) {
	on, err := readTwoAdmins(ctx, admin, authority.Tenant())
	if !on {
		return false, err
	}
	return true, declareEmergency(ctx, authority, reason)
}
