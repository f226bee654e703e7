package ledger

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func newEraseRequestCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "request REQUEST", Short: "Erase the arguments of a tool call or approval request",
		Long: `Erase a request's arguments, and the reasons, comments and suggestions about it. If the agent used a
suggestion, the original request and the new one are both erased. The request can no longer be
claimed. Its evidence still verifies, and says that the arguments were erased.

REQUEST is the request's number. For a denied call, use the index of its leaf, from
creto event list --kind approval.request.

Requires the tenant's authority key (--as) and permission to read the event, or an admin's login
under the rule of two admins.`,
		Example: "  creto erase request 120 --as acme/authority.key",
		Args:    cmdenv.ExactArgs("REQUEST"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseIndex("request", args[0])
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				tenant := w.Tenant()
				r, err := cretov1.NewEventServiceClient(w.Client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant[:], Index: id, WithoutSignature: true})
				if err != nil {
					return err
				}
				if err := checkErasableRequest(r.GetEvent()); err != nil {
					return err
				}
				return submitErasure(ctx, env, w, registry.KindErase, &registry.EraseBody{Index: id})
			})
		},
	}
}

// checkErasableRequest refuses a leaf that is not a request with arguments to erase, so that a wrong
// number erases nothing else, and success always means that the arguments are gone.
func checkErasableRequest(e *cretov1.EventView) error {
	notFound := func(hint, format string, args ...any) error {
		return &exit.Failure{Code: exit.NotFound, Err: fmt.Errorf(format, args...), Hints: []string{hint}}
	}
	id := e.GetIndex()
	ev, err := nhi.DecodeEvent(e.GetPayload())
	switch {
	case len(e.GetPayload()) == 0:
		return exit.LocalError(fmt.Errorf("you may not read the payload of leaf %d", id), fmt.Sprintf("to erase it unchecked, run `creto erase leaf %d`", id))
	case err != nil || ev.Kind != kind.Request:
		return notFound("see `creto approval list`", "leaf %d is not an approval request", id)
	}
	if b, err := kind.DecodeRequestBody(ev.Body); err != nil || !b.Action.Erasable() {
		return notFound(fmt.Sprintf("only `creto retention set approvals=DAYS` removes them; `creto erase leaf %d` erases the reason", id),
			"the parameters of request %d are in the log and cannot be erased", id)
	}
	if state := e.GetAddendaState(); state != "present" {
		return notFound("see `creto retention show` and `creto erase status`", "nothing to erase: the arguments of request %d were %s", id, state)
	}
	return nil
}
