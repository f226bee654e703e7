package billing

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// resolveSubscription returns the subscription with an ID or an external ID. Text that has the form
// of an ID is an external ID only if a subscription has it as one.
func resolveSubscription(ctx context.Context, env *cmdenv.Env, text string) (nhi.ID, error) {
	own, notID := nhi.ParseID(text)
	payer, err := resolvePayer(ctx, env, &cretov1.ResolvePayerRequest{Of: &cretov1.ResolvePayerRequest_ExternalSubscriptionId{ExternalSubscriptionId: text}})
	switch id := names.ToID(payer.GetSubscription()); {
	case !id.IsZero():
		return id, nil
	case notID == nil: // an ID needs no permission to read payers
		return own, nil
	case err != nil:
		return nhi.ID{}, err
	}
	return nhi.ID{}, exit.LocalError(fmt.Errorf("no subscription has the ID or external ID %q", text), "`creto subscription list` shows the IDs")
}
