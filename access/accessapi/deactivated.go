package accessapi

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Deactivated reports whether SCIM last deactivated or deleted a person, which an admin's resumption
// does not undo. It reads the events below the index before, or all of them if that is 0.
func Deactivated(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, who *cretov1.Identity, before uint64) (bool, error) {
	// A deactivation suspends the person, so it cannot apply to one who has never changed.
	if who.GetType() != registry.Human.String() || who.GetSinceIndex() == who.GetRegisteredIndex() {
		return false, nil
	}
	req := &cretov1.ListEventsRequest{
		Tenant: tenant[:], NewestFirst: true, WithPayload: true, PageSize: 1000,
		Filter: &cretov1.EventFilter{
			Kind: kind.SCIMUser, Outcome: verify.OutcomeAccepted.String(), FromIndex: who.GetRegisteredIndex(), ToIndex: before,
		},
	}
	for page, err := range paging.Pages(ctx, cretov1.NewEventServiceClient(conn).ListEvents, req) {
		if err != nil {
			return false, err
		}
		for _, e := range page.GetEvents() {
			ev, err := nhi.DecodeEvent(e.GetPayload())
			if err != nil {
				return false, fmt.Errorf("read a SCIM event: %w", err)
			}
			var user kind.SCIMUserBody
			if err := canon.Unmarshal(ev.Body, &user); err != nil {
				return false, fmt.Errorf("read a SCIM event: %w", err)
			}
			if string(user.Human[:]) == string(who.GetId()) {
				return !user.Active, nil
			}
		}
	}
	return false, nil
}
