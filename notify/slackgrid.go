package notify

import (
	"cmp"
	"context"
	"fmt"

	"github.com/slack-go/slack"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

var errOtherOrganization = forbidden("members of other Slack organizations cannot decide")

// organization returns the Enterprise Grid organization in which the app is installed, if any.
func (c *click) organization() string { return cmp.Or(c.Enterprise.ID, c.Team.Organization) }

// isFor reports whether a click comes from a channel's installation of its app. It also accepts an
// organization-wide installation if the channel names no organization, so that identifyVoter can
// tell the user what is missing.
func (c *click) isFor(e *endpoint) bool {
	switch set := e.Settings; {
	case c.App != set.App:
		return false
	case set.Organization != "":
		return c.organization() == set.Organization
	default:
		return c.Team.ID == set.Team || c.Team.ID == "" && c.organization() != ""
	}
}

// identifyVoter returns the approver who clicked, if they belong to the channel's workspace or
// organization. linked is the approver with the click's user ID, or zero.
func (s *Service) identifyVoter(ctx context.Context, e *endpoint, c *click, linked nhi.ID) (nhi.ID, error) {
	// In an organization, a user's team is the organization or any one of their workspaces.
	member := c.User.Team != "" && (c.User.Team == e.Settings.Team || c.User.Team == c.organization())
	switch {
	case e.Settings.Organization != "":
		if member && !linked.IsZero() {
			break
		}
		// The payload cannot tell a sibling workspace from another organization's in Slack Connect.
		user, err := s.gridUser(ctx, e, c.User.ID)
		if err != nil {
			return nhi.ID{}, err
		}
		if !member && user.EnterpriseID != e.Settings.Organization {
			return nhi.ID{}, errOtherOrganization
		}
		// A user from before the organization has a workspace ID and a global one.
		if linked.IsZero() && user.ID != "" {
			err := s.readCurrent(ctx, e.tenant, func(state *approvalapi.State) error {
				linked = linkedApprover(state, user.ID)
				return nil
			})
			if err != nil {
				return nhi.ID{}, err
			}
		}
	case c.Team.ID == "":
		return nhi.ID{}, forbidden("the app is installed for a whole Slack organization; " + organizationFix(c))
	case !member && c.organization() != "":
		return nhi.ID{}, forbidden("members of other workspaces cannot decide; if yours is in this Slack organization, " + organizationFix(c))
	case !member:
		return nhi.ID{}, forbidden("members of other workspaces cannot decide")
	}
	if linked.IsZero() {
		return nhi.ID{}, forbidden("your Slack account is not linked to an approver; ask an administrator to run creto approver set NAME --slack " + c.User.ID)
	}
	return linked, nil
}

func organizationFix(c *click) string {
	return "ask an administrator to replace the channel with --organization " + c.organization()
}

// gridUser returns a user's organization and global ID. Both are empty if the app cannot see the user.
func (s *Service) gridUser(ctx context.Context, e *endpoint, id string) (user slack.EnterpriseUser, err error) {
	err = retryLimited(ctx, "users.info", func() error {
		found, err := s.slackClient(e).GetUserInfoContext(ctx, id)
		if err == nil {
			user = found.Enterprise
		}
		return err
	})
	switch code := slackCode(err); {
	case err == nil, code == "user_not_found", code == "user_not_visible":
		return user, nil
	case code == "missing_scope":
		return user, forbidden("Creto cannot check your Slack organization; ask an administrator to give the app the scope users:read")
	}
	s.cfg.Logger.Warn("cannot look up a Slack user", "tenant", e.tenant, "channel", e.name, "err", err)
	return user, forbidden("Slack did not say which organization you belong to; click again")
}

// testOrganization checks that the bot belongs to the channel's organization and may look up users.
func (s *Service) testOrganization(ctx context.Context, e *endpoint) error {
	api := s.slackClient(e)
	bot, err := api.AuthTestContext(ctx)
	if err != nil {
		return slackError("auth.test", err)
	}
	if bot.EnterpriseID != e.Settings.Organization {
		return fmt.Errorf("the bot token is not from the organization %s; check the organization's ID", e.Settings.Organization)
	}
	_, err = api.GetUserInfoContext(ctx, bot.UserID)
	return slackError("users.info", err)
}
