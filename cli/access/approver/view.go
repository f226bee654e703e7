package approver

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/cli/cmdenv"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type invitationView struct {
	ID         string         `json:"id"`
	Name       string         `json:"name"`
	Registered bool           `json:"registered"`
	Expires    cmdenv.Instant `json:"expires"`
	Link       string         `json:"link" table:"-"`
}

func (v invitationView) QuietID() string { return v.Link }

// printInvitation puts the link on its own line, because tables shorten long values.
func printInvitation(env *cmdenv.Env, v invitationView) error {
	if err := env.PrintObject(v); err != nil || env.Settings.Quiet || env.Settings.Output != "table" {
		return err
	}
	_, err := fmt.Fprintf(env.Stdout(), "\nSend this link privately. It works once.\n\n  %s\n", v.Link)
	return err
}

type approverRow struct {
	Name         string         `json:"name"`
	ID           string         `json:"id"`
	Status       string         `json:"status"`
	Email        string         `json:"email"`
	Groups       []string       `json:"groups"` // assigned and claimed
	SSO          bool           `json:"sso"`
	Passkeys     int            `json:"passkey_count"`
	AwayUntil    cmdenv.Instant `json:"away_until"`
	HeldFor      []string       `json:"held_for,omitempty" table:"identity"`
	SamePersonAs []string       `json:"same_person_as,omitempty" table:"identity"`
}

func (r approverRow) QuietID() string { return r.ID }

func rowOf(a *cretov1.Approver) approverRow {
	return approverRow{
		Name: a.GetName(), ID: a.GetId(), Status: a.GetStatus(), Email: a.GetEmail(), Groups: groupsOf(a), SSO: a.GetSso(),
		Passkeys: len(a.GetPasskeys()), AwayUntil: cmdenv.InstantNs(a.GetAwayUntilNs()), HeldFor: a.GetHeldFor(), SamePersonAs: a.GetSamePersonAs(),
	}
}

func groupsOf(a *cretov1.Approver) []string {
	groups := append(append([]string{}, a.GetGroups()...), a.GetClaimedGroups()...)
	slices.Sort(groups)
	return slices.Compact(groups)
}

type approverView struct {
	approverRow
	Substitute        string         `json:"substitute" table:"identity"`
	SlackUser         string         `json:"slack_user"`
	AssignedGroups    []string       `json:"assigned_groups"`
	ClaimedGroups     []string       `json:"claimed_groups"`
	InvitationExpires cmdenv.Instant `json:"invitation_expires"`
	PasskeyList       []passkeyView  `json:"passkeys"`
}

type passkeyView struct {
	ID       cmdenv.Count   `json:"id"`
	Origin   string         `json:"origin"`
	Enrolled cmdenv.Instant `json:"enrolled"`
}

func viewOf(a *cretov1.Approver) approverView {
	return approverView{
		approverRow: rowOf(a), Substitute: a.GetSubstitute(), SlackUser: a.GetSlackUser(),
		AssignedGroups: append([]string{}, a.GetGroups()...), ClaimedGroups: append([]string{}, a.GetClaimedGroups()...),
		InvitationExpires: cmdenv.InstantNs(a.GetInvitationEndsAtNs()),
		PasskeyList: cmdenv.Map(a.GetPasskeys(), func(p *cretov1.PasskeyInfo) passkeyView {
			return passkeyView{cmdenv.Count(p.GetIndex()), p.GetOrigin(), cmdenv.InstantNs(p.GetEnrolledAtNs())}
		}),
	}
}
