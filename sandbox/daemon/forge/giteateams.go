package forge

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// giteaAdvice says how a secret's token can tell Gitea's writers from the members of read-only teams.
const giteaAdvice = "give the token the scopes read:organization and read:user, add its user to every team that can write except Owners, " +
	"and give people access only through teams"

// A giteaTeam has access to the repository.
type giteaTeam struct {
	ID         int64
	Permission string
	Units      map[string]string `json:"units_map"`
	visible    bool              // the token can read its members
}

func (t giteaTeam) isOwners() bool { return t.Permission == "owner" }

func (t giteaTeam) writes() bool {
	return canWrite(t.Units["repo.code"]) || t.Permission == "admin" || t.isOwners()
}

// accessOnGitea derives a person's access from the assignees, because Gitea tells only admins about the
// permissions of others. Assignees are the writers, and the members of teams that have other rights to
// the repository. With the scope read:organization, a token can read the teams that its user is in.
// mayCollaborate is false if Gitea has said that the person cannot write as a collaborator.
func (w *writers) accessOnGitea(ctx context.Context, u user, mayCollaborate bool) (access, error) {
	var assignees []user
	if err := w.get(ctx, "/assignees", &assignees); err != nil && !isNotFound(err) {
		return outsider, err
	}
	if !u.isAmong(assignees) {
		return outsider, nil
	}
	teams, err := w.giteaTeams(ctx)
	switch {
	case hasStatus(err, http.StatusMethodNotAllowed): // a person owns the repository
		return writer, nil
	case isHidden(err):
		return possibleWriter, nil
	case err != nil:
		return outsider, err
	}
	var mayOnlyRead, mayWrite, seesTeams bool
	for _, team := range teams {
		member, err := w.isMember(ctx, team, u)
		switch {
		case err != nil:
			return outsider, err
		case member && team.writes():
			return writer, nil
		case !team.writes():
			mayOnlyRead = mayOnlyRead || member || !team.visible
		case !team.visible && !team.isOwners():
			mayWrite = true
		}
		seesTeams = seesTeams || team.visible
	}
	if !mayOnlyRead {
		return writer, nil
	}
	if mayWrite || !seesTeams {
		return possibleWriter, nil
	}
	return w.accessWithoutTeam(ctx, u, mayCollaborate)
}

// accessWithoutTeam returns the access of an assignee who is in no team that can write, except
// perhaps Owners.
func (w *writers) accessWithoutTeam(ctx context.Context, u user, mayCollaborate bool) (access, error) {
	var role struct {
		IsOwner bool `json:"is_owner"`
	}
	organization, _, _ := strings.Cut(w.name, "/")
	err := w.getOnGitea(ctx, "/users/"+url.PathEscape(u.Login)+"/orgs/"+organization+"/permissions", &role)
	if err != nil && !isHidden(err) {
		return outsider, err
	}
	if role.IsOwner {
		return writer, nil
	}
	verdict := outsider
	if err != nil {
		verdict = possibleOwner
	}
	if !mayCollaborate {
		return verdict, nil
	}
	collaborators, err := list[user](ctx, w.Client, "/collaborators", nil) // without their permissions
	if isHidden(err) || u.isAmong(collaborators) {
		return possibleWriter, nil
	}
	return verdict, err
}

// giteaTeams lists the repository's teams once.
func (w *writers) giteaTeams(ctx context.Context) ([]giteaTeam, error) {
	if w.teams != nil {
		return w.teams, nil
	}
	var teams []giteaTeam
	if err := w.get(ctx, "/teams", &teams); err != nil {
		return nil, err
	}
	for i, team := range teams {
		err := w.getOnGitea(ctx, fmt.Sprintf("/teams/%d/members?limit=1", team.ID), new([]user))
		if err != nil && !isHidden(err) {
			return nil, err
		}
		teams[i].visible = err == nil
	}
	w.teams = teams
	return teams, nil
}

// isMember returns false for a team that is not visible.
func (w *writers) isMember(ctx context.Context, team giteaTeam, u user) (bool, error) {
	if !team.visible {
		return false, nil
	}
	err := w.getOnGitea(ctx, fmt.Sprintf("/teams/%d/members/%s", team.ID, url.PathEscape(u.Login)), new(user))
	if isNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// getOnGitea reads a route that is not below the repository.
func (c *Client) getOnGitea(ctx context.Context, route string, result any) error {
	return c.send(ctx, http.MethodGet, strings.TrimSuffix(c.api, "/repos/"+c.name)+route, nil, result)
}

func (u user) isAmong(people []user) bool {
	return slices.ContainsFunc(people, func(other user) bool { return other.ID == u.ID })
}
