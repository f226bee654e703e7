package update

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	bundle "github.com/creto-systems/creto/ops/update"
	creto "github.com/creto-systems/creto/sdk/go"
)

const voteDays = int(update.VoteLifetime / (24 * time.Hour))

// voteView is one admin's vote for a release.
type voteView struct {
	Index      cmdenv.Count   `json:"index"`
	Time       cmdenv.Instant `json:"time"`
	Version    string         `json:"version"`
	Result     string         `json:"result"` // first_vote or accepted
	Admins     []string       `json:"admins"`
	Manifest   string         `json:"manifest_sha256"`
	ReleaseKey string         `json:"release_key_id" table:"-"`
}

func (v voteView) QuietID() string { return v.Index.String() }

func viewVote(v bundle.Vote) voteView {
	return voteView{
		Index: cmdenv.Count(v.Index), Time: cmdenv.InstantNs(v.Time), Version: v.Version, Result: resultName(v.Tally, "accepted"),
		Admins: cmdenv.Map(v.Approvers, nhi.ID.String), Manifest: cmdenv.HexHash(v.Signed.Digest()), ReleaseKey: v.ReleaseKey.String(),
	}
}

func resultName(t update.Tally, complete string) string {
	if t.Complete {
		return complete
	}
	return "first_vote"
}

func newAcceptCmd(env *cmdenv.Env) *cobra.Command {
	var keyPath, replaces string
	c := &cobra.Command{
		Use: "accept BUNDLE", Short: "Accept an update bundle as one of two admins",
		Long: fmt.Sprintf(`Verify a bundle and record your vote for it in the system log. The bundle is accepted when a second
admin votes for it within %d days. Its version must be newer than the last accepted one.

The first accepted bundle pins the release key. To change the key, both admins pass the pinned
key's ID with --replace-key.

Signed by an admin (--as or CRETO_ADMIN) who is an update approver; see "creto update enroll".`, voteDays),
		Example: "  creto update accept 1.4.0.creto-update --release-key release.key.pub --as admin.key",
		Args:    cmdenv.ExactArgs("BUNDLE"),
	}
	releaseKeyFlag(c, &keyPath)
	c.Flags().StringVar(&replaces, "replace-key", "", "ID of the pinned release key that the bundle's key replaces")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		var body update.AcceptBody
		if replaces != "" {
			if body.ReplacesKey, err = nhi.ParseKeyID(replaces); err != nil {
				return exit.UsageError(fmt.Errorf("--replace-key %q is not a key ID", replaces), "see release_key_id in `creto update list -o json`")
			}
		}
		release, err := verifyBundle(env, args[0], keyPath)
		if err != nil {
			return err
		}
		body.Release = *release.Signed
		return signing.Act(c.Context(), env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
			if err := bundle.CheckCluster(ctx, w.Client, release); err != nil {
				return bundleError(args[0], err)
			}
			result, tally, err := submitVote(ctx, env, w, update.KindAccept, body)
			if err != nil {
				return err
			}
			return env.PrintObject(viewVote(bundle.Vote{Release: *release, Tally: tally, Index: result.Index, Time: result.Time.UnixNano()}))
		})
	}
	return c
}

func newListCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List votes for update bundles, newest first",
		Long:    "List each recorded vote. The newest one with the result \"accepted\" names the bundle that nodes can install.",
		Example: "  creto update list\n  creto update list -o json",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				votes, err := bundle.Votes(ctx, cl)
				if err != nil {
					return err
				}
				return cmdenv.PrintList(env, cmdenv.Map(votes, viewVote))
			})
		},
	}
}

type enrollView struct {
	Index     cmdenv.Count `json:"index"`
	Admin     string       `json:"admin"`
	Result    string       `json:"result"` // first_vote or enrolled
	Approvers []string     `json:"approvers"`
}

func (v enrollView) QuietID() string { return v.Index.String() }

func newEnrollCmd(env *cmdenv.Env) *cobra.Command {
	var keyID string
	c := &cobra.Command{
		Use: "enroll ADMIN_ID", Short: "Allow another admin to accept updates",
		Long: `Vote to make an admin an update approver. The admins that "creto init" creates are approvers. Any
other admin needs the votes of two approvers, as does an approver whose key another admin replaced.
If the cluster was created with one admin, that admin enrolls the second approver alone.

Get --key-id from the person who holds the key, not from the cluster.`,
		Example: "  creto update enroll ADMIN_ID --key-id KEY_ID --as admin.key",
		Args:    cmdenv.ExactArgs("ADMIN_ID"),
	}
	c.Flags().StringVar(&keyID, "key-id", "", "ID of the admin's current key")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		var body update.EnrollBody
		if body.Admin, err = cmdenv.ParseID("admin", args[0]); err != nil {
			return err
		}
		if body.Key, err = nhi.ParseKeyID(keyID); err != nil {
			return exit.UsageError(fmt.Errorf("--key-id %q is not a key ID", keyID), "`creto admin create` prints the ID of a new admin's key")
		}
		return signing.Act(c.Context(), env, signing.ByAdmin, func(ctx context.Context, w *signing.Actor) error {
			result, tally, err := submitVote(ctx, env, w, update.KindEnroll, body)
			if err != nil {
				return err
			}
			return env.PrintObject(enrollView{cmdenv.Count(result.Index), args[0], resultName(tally, "enrolled"), cmdenv.Map(tally.Approvers, nhi.ID.String)})
		})
	}
	return c
}

func submitVote(ctx context.Context, env *cmdenv.Env, w *signing.Actor, kind string, body any) (*creto.Result, update.Tally, error) {
	var tally update.Tally
	if !w.Tenant().IsZero() {
		return nil, tally, exit.UsageError(fmt.Errorf("the signing key has the role %q, not admin", w.Key.Role), "pass an admin's key with --as")
	}
	result, err := w.Do(ctx, kind, canon.MustMarshal(body))
	if err != nil {
		return nil, tally, explainRefusal(err)
	}
	if err := canon.Unmarshal(result.Detail, &tally); err != nil {
		return nil, tally, fmt.Errorf("invalid response: %w", err)
	}
	if !tally.Complete {
		env.Infof("next: a second approver runs the same command within %d days", voteDays)
		if kind == update.KindAccept {
			env.Infof("if you are the only approver, first add one with `creto admin create` and `creto update enroll`")
		}
	}
	return result, tally, nil
}

func explainRefusal(err error) error {
	var why update.Refusal
	refused, ok := errors.AsType[*creto.RefusedError](err)
	if !ok || canon.Unmarshal(refused.Result.Detail, &why) != nil {
		return err
	}
	hint := string(why.Reason)
	switch why.Reason {
	case update.ReasonNotApprover:
		hint = "this admin is not an update approver; two approvers must run `creto update enroll`"
	case update.ReasonAlreadyVoted:
		hint = "your vote is already recorded; the second vote must come from another admin"
	case update.ReasonNotNewer:
		hint = fmt.Sprintf("the cluster has accepted version %s, and accepts only later versions", why.Version)
	case update.ReasonReleaseKey:
		hint = fmt.Sprintf("the pinned release key is %s; if the publisher has changed keys, both admins pass --replace-key with that ID, and otherwise omit it", why.Key)
		if why.Key == (nhi.KeyID{}) {
			hint = "no release key is pinned yet; omit --replace-key"
		}
	case update.ReasonWeakSuite:
		hint = "the cluster has retired the release key's signature suite; get a bundle signed with a stronger key"
	case update.ReasonLevel:
		hint = fmt.Sprintf("the release does not support the cluster's feature level, %d", why.Level)
	case update.ReasonNotAdmin:
		hint = "no active admin has this ID; see `creto admin list`"
	case update.ReasonAdminKey:
		hint = "--key-id is not the admin's current key; ask its holder whether they rotated it"
	case update.ReasonEnrolled:
		hint = "this admin is already an update approver"
	}
	return &exit.Failure{Code: cmdenv.Explain(err).Code, Err: err, Hints: []string{hint}}
}
