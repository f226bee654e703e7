// Package approver implements the commands that manage the people who decide approval requests.
package approver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewApproverCmd returns the "approver" command.
func NewApproverCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("approver", "Invite and manage the people who approve",
		`An approver is a human with groups, contact details and passkeys for the web console.
To remove a person's access, use "creto identity suspend" or "creto identity revoke".`,
		newInviteCmd(env), newSetCmd(env), newListCmd(env), newShowCmd(env), newAwayCmd(env),
		cmdenv.Group("passkey", "Manage an approver's passkeys", "", newRevokePasskeyCmd(env)))
}

// changeFlags adds the flags of a Change and returns a function that reads them.
func changeFlags(c *cobra.Command) func() (approvers.Change, error) {
	f := c.Flags()
	email := f.String("email", "", "`ADDRESS` for e-mail notifications")
	slack := f.String("slack", "", "Slack member `ID`, such as U012AB3CD")
	groups := f.StringArray("group", nil, "approver group `NAME`; repeatable; name all, or pass --remove to approver set")
	return func() (change approvers.Change, err error) {
		if f.Changed("email") {
			change.Email = email
		}
		if f.Changed("slack") {
			change.SlackUser = slack
		}
		if f.Changed("group") {
			change.Groups = new(slices.DeleteFunc(*groups, func(g string) bool { return g == "" }))
		}
		if err := change.Check(); err != nil {
			return change, exit.UsageError(err)
		}
		return change, nil
	}
}

func newInviteCmd(env *cmdenv.Env) *cobra.Command {
	c := &cobra.Command{
		Use: "invite NAME", Short: "Print a link with which a person sets up console access",
		Long: `Print a single-use link that creates the person's passkey and, if the tenant has an identity
provider, links their account there. Anyone with the link can become this person, so send it over
a private channel. A new invitation replaces an unused one.

An unknown NAME is registered as a human without a signing key. Such a person can own agents:
"creto agent create bot --as NAME".

Signed by the tenant's authority or a tenant admin. A registrar can invite only new people, without
--group, and they cannot vote until a tenant admin runs "creto identity confirm".

An admin's login works only under the rule of two admins. You then see the link, so the person can
never approve your requests or be your second admin.`,
		Example: "  creto approver invite ada --email ada@example.org --group finance",
		Args:    cmdenv.ExactArgs("NAME"),
	}
	readChange := changeFlags(c)
	ttl := c.Flags().Duration("ttl", approvers.DefaultTTL, "how long the link works, at most 720h")
	var duplicate bool
	signing.DuplicateNameFlag(c, &duplicate)
	c.RunE = func(c *cobra.Command, args []string) error {
		change, err := readChange()
		if err != nil {
			return err
		}
		return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
			if signing.SendsRequests(&env.Settings, signing.ByAuthority) && !w.UnderTwoAdmins() {
				return exit.UsageError(errors.New("a login cannot create an invitation, because any program on this machine could then read its link"),
					"invite the person on the console's People page", signing.HintTwoAdmins)
			}
			if change.Groups != nil && len(*change.Groups) > 0 && agents.OnlyRegistrar(ctx, w.Client, w.Tenant(), w.Key.ID) {
				return &exit.Failure{Code: exit.Refused, Err: errors.New("a registrar cannot set groups"),
					Hints: []string{"invite without --group; a tenant admin then runs `creto identity confirm` and `creto approver set --group`"}}
			}
			if _, err := nhi.ParseID(args[0]); err != nil && !duplicate {
				// The same name means the same person, who is invited again.
				err := signing.CheckNewName(ctx, env, w, args[0])
				if taken, ok := errors.AsType[*names.TakenError](err); err != nil && (!ok || taken.By.Name != args[0]) {
					return err
				}
			}
			if human, unknown := env.ResolveIdentity(ctx, args[0]); unknown == nil && !duplicate {
				if err := regroup(ctx, w, human, &change, nil); err != nil {
					return err
				}
			}
			inv, err := invite(ctx, env, w, args[0], change, *ttl)
			if err != nil && inv.Registered {
				if _, readErr := approvers.Get(ctx, w.Client, w.Tenant(), inv.Human); readErr == nil {
					env.Infof("%s is registered but not invited; repeat the command, or run `creto identity revoke %s`", args[0], inv.Human)
				}
			}
			if err != nil {
				return err
			}
			a, err := approvers.Get(ctx, w.Client, w.Tenant(), inv.Human)
			if err != nil {
				return err
			}
			return printInvitation(env, invitationView{a.GetId(), a.GetName(), inv.Registered, cmdenv.InstantNs(a.GetInvitationEndsAtNs()), inv.Link})
		})
	}
	return c
}

// invite sends the invitation's events, which need only one change request.
func invite(ctx context.Context, env *cmdenv.Env, w *signing.Actor, name string, change approvers.Change, ttl time.Duration) (inv approvers.Invitation, _ error) {
	err := w.Together(func() (err error) {
		inv, err = approvers.SignedBy(w.Client, w.Agent).Invite(ctx, name, change, ttl)
		if err == nil && w.UnderTwoAdmins() {
			env.Infof("warning: you will see the link, so %s will never be able to approve your requests or be your second admin; "+
				"to avoid that, invite them on the console's People page", name)
			w.BeforeSecondAdmin(signing.Note("Send this link privately. It works only after the second admin has confirmed: %s", inv.Link))
		}
		return err
	})
	return inv, err
}

// update resolves a name, lets the signer change that person's entry and prints the result.
func update(ctx context.Context, env *cmdenv.Env, name string, change func(context.Context, *signing.Actor, nhi.ID) error) error {
	human, err := env.ResolveIdentity(ctx, name)
	if err != nil {
		return err
	}
	return signing.Act(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
		if err := change(ctx, w, human); err != nil {
			return err
		}
		return show(ctx, env, w.Client, w.Tenant(), human)
	})
}

func show(ctx context.Context, env *cmdenv.Env, client *creto.Client, tenant, human nhi.ID) error {
	a, err := approvers.Get(ctx, client, tenant, human)
	if err != nil {
		return err
	}
	return env.PrintObject(viewOf(a))
}

func newSetCmd(env *cmdenv.Env) *cobra.Command {
	c := &cobra.Command{
		Use: "set NAME", Short: "Change an approver's groups or contact details",
		Long: `Change the given settings and keep the others. An empty value clears a setting. Groups from the
identity provider are separate and do not change. Name all groups with --group, or pass --remove,
which keeps those that you do not name. A list that adds one group and omits another is refused.

Signed by the tenant's authority or a tenant admin.`,
		Example: "  creto approver set ada --group finance --group legal\n  creto approver set ada --slack ''",
		Args:    cmdenv.ExactArgs("NAME"),
	}
	readChange := changeFlags(c)
	remove := c.Flags().StringArray("remove", nil, "`GROUP` to remove (repeatable)")
	c.RunE = func(c *cobra.Command, args []string) error {
		change, err := readChange()
		if err != nil {
			return err
		}
		if change == (approvers.Change{}) && len(*remove) == 0 {
			return exit.UsageError(errors.New("nothing to change"), "pass --email, --slack, --group or --remove")
		}
		return update(c.Context(), env, args[0], func(ctx context.Context, w *signing.Actor, human nhi.ID) error {
			if err := regroup(ctx, w, human, &change, *remove); err != nil {
				return err
			}
			return approvers.SignedBy(w.Client, w.Agent).Set(ctx, human, change)
		})
	}
	return c
}

// regroup makes the groups of a change the person's whole list.
func regroup(ctx context.Context, w *signing.Actor, human nhi.ID, change *approvers.Change, remove []string) error {
	if change.Groups == nil && len(remove) == 0 {
		return nil
	}
	current, err := approvers.Get(ctx, w.Client, w.Tenant(), human)
	if err != nil {
		return err
	}
	groups, err := cmdenv.Regrant(current.GetGroups(), *cmp.Or(change.Groups, new([]string)), remove)
	change.Groups = &groups
	return err
}

func newListCmd(env *cmdenv.Env) *cobra.Command {
	var group string
	c := &cobra.Command{
		Use: "list", Short: "List the tenant's humans",
		Example: "  creto approver list --group finance",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, client *creto.Client, tenant []byte) error {
				all, err := approvers.List(ctx, client, nhi.ID(tenant))
				if err != nil {
					return err
				}
				all = slices.DeleteFunc(all, func(a *cretov1.Approver) bool { return group != "" && !slices.Contains(groupsOf(a), group) })
				return cmdenv.PrintList(env, cmdenv.Map(all, rowOf))
			})
		},
	}
	c.Flags().StringVar(&group, "group", "", "list only the members of this group")
	return c
}

func newShowCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "Show an approver's groups, passkeys and absence",
		Example: "  creto approver show ada",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			human, err := env.ResolveIdentity(c.Context(), args[0])
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, client *creto.Client, tenant []byte) error {
				return show(ctx, env, client, nhi.ID(tenant), human)
			})
		},
	}
}

func newAwayCmd(env *cmdenv.Env) *cobra.Command {
	var until, substitute string
	var back bool
	c := &cobra.Command{
		Use: "away NAME", Short: "Mark an approver as out of office",
		Long: `Mark a person as out of office. Requests that open during the absence ask the substitute instead.
Open requests do not change.

Signed by the tenant's authority, or with --as by the person or a tenant admin. Under the rule of two
admins, an admin's login also works.`,
		Example: "  creto approver away ada --until 2027-01-11 --substitute grace\n  creto approver away ada --clear",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if back == (until != "") || back && substitute != "" {
				return exit.UsageError(errors.New("pass either --until with an optional --substitute, or --clear"))
			}
			body := new(kind.AwayBody)
			if !back {
				if body.Until, err = parseUntil(until); err != nil {
					return err
				}
			}
			if substitute != "" {
				if body.Substitute, err = env.ResolveIdentity(c.Context(), substitute); err != nil {
					return err
				}
			}
			return update(c.Context(), env, args[0], func(ctx context.Context, w *signing.Actor, human nhi.ID) error {
				body.Human = human
				return approvers.SignedBy(w.Client, w.Agent).Submit(ctx, body)
			})
		},
	}
	c.Flags().StringVar(&until, "until", "", "end of the absence: a date (00:00 UTC), an RFC 3339 time, or a duration such as 72h")
	c.Flags().StringVar(&substitute, "substitute", "", "`NAME` of the person who decides instead")
	c.Flags().BoolVar(&back, "clear", false, "end the absence now")
	return c
}

func parseUntil(text string) (int64, error) {
	end, err := cmdenv.ParseTime("--until", text, time.Now())
	if d, notDuration := time.ParseDuration(text); notDuration == nil {
		end = time.Now().Add(d)
	}
	if err != nil || end.UnixNano() <= 0 {
		return 0, exit.UsageError(fmt.Errorf("--until %q is not a valid time", text), "use 2027-01-11, 2027-01-11T08:00:00Z or 72h")
	}
	return end.UnixNano(), nil
}

func newRevokePasskeyCmd(env *cmdenv.Env) *cobra.Command {
	var guard signing.AdminGuard
	c := &cobra.Command{
		Use: "revoke NAME PASSKEY", Short: "Revoke a passkey",
		Long: `Revoke a passkey by the ID that "creto approver show" prints. Earlier decisions stay valid.

Signed by the tenant's authority, or with --as by the person or a tenant admin.`,
		Example: "  creto approver passkey revoke ada 42",
		Args:    cmdenv.ExactArgs("NAME", "PASSKEY"),
		RunE: func(c *cobra.Command, args []string) error {
			index, err := strconv.ParseUint(args[1], 10, 64)
			if err != nil {
				return exit.UsageError(fmt.Errorf("passkey ID %q is not a number", args[1]), "`creto approver show NAME` lists the IDs")
			}
			return update(c.Context(), env, args[0], func(ctx context.Context, w *signing.Actor, human nhi.ID) error {
				person, _ := approvers.Get(ctx, w.Client, w.Tenant(), human) // the connection may not read people
				if len(person.GetPasskeys()) == 1 {
					if err := guard.Check(ctx, w, human); err != nil {
						return err
					}
				}
				return approvers.SignedBy(w.Client, w.Agent).Submit(ctx, &kind.RevokePasskeyBody{Human: human, Passkey: index})
			})
		},
	}
	guard.AddFlag(c)
	return c
}
