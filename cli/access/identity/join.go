package identity

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/kind"
)

func newIdentityJoinCmd(env *cmdenv.Env) *cobra.Command {
	b := new(kind.JoinBody)
	c := &cobra.Command{
		Use: "join PERSON OTHER", Short: "State that two identities are one person, or that they are not",
		Long: `If one of the two is a held sign-in, its account at the identity provider moves to the other, and
the held identity is revoked. Whoever has that account can then act as the other person, so ask
that person first: a matching name or e-mail address proves nothing.

Otherwise both identities stay and keep their own roles. They count as one person wherever two
people are required, and suspending or revoking one suspends the other. A join is permanent.

Signed by a tenant admin or the tenant's authority.`,
		Example: "  creto identity join ada-01jq4x ada\n  creto identity join sam-01jq5b sam --different",
		Args:    cmdenv.ExactArgs("PERSON", "OTHER"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if b.Human, err = env.ResolveIdentity(c.Context(), args[0]); err != nil {
				return err
			}
			if b.Other, err = env.ResolveIdentity(c.Context(), args[1]); err != nil {
				return err
			}
			body, err := kind.EncodeBody(b)
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.Do(ctx, kind.Join, body)
				if err != nil {
					return err
				}
				noteStanding(ctx, env, w, b.Human)
				noteStanding(ctx, env, w, b.Other)
				return env.PrintObject(signing.SubmittedOf(r))
			})
		},
	}
	c.Flags().BoolVar(&b.Different, "different", false, "they are two people: release a held sign-in, and stop doctor from reporting the pair")
	return c
}

// noteJoined says what became of the identities that are joined to a person's.
func noteJoined(ctx context.Context, env *cmdenv.Env, w *signing.Actor, id nhi.ID) {
	person, _ := approvers.Get(ctx, w.Client, w.Tenant(), id) // the connection may not read people
	for _, text := range person.GetSamePersonAs() {
		if other, err := nhi.ParseID(text); err == nil {
			noteStanding(ctx, env, w, other)
		}
	}
}

// noteStanding says what a join left of a person, if the connection can read that.
func noteStanding(ctx context.Context, env *cmdenv.Env, w *signing.Actor, id nhi.ID) {
	switch a, err := approvers.Get(ctx, w.Client, w.Tenant(), id); {
	case err != nil:
	case len(a.GetHeldFor()) > 0:
		env.Infof("%q (%s) is still held, because it also matches %s", a.GetName(), id, a.GetHeldFor()[0])
	case len(a.GetSamePersonAs()) > 0:
		env.Infof("%q (%s) is %s, and joined to %s", a.GetName(), id, a.GetStatus(), strings.Join(a.GetSamePersonAs(), ", "))
	case a.GetSso() && a.GetStatus() == registry.Active.String():
		env.Infof("%q (%s) is active and linked to the identity provider", a.GetName(), id)
	default:
		env.Infof("%q (%s) is %s", a.GetName(), id, a.GetStatus())
	}
}
