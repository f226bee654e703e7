package gitwire

import (
	"strings"

	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
	"github.com/creto-systems/creto/internal/sandboxd/egress/target"
)

var apiURL = regexp.MustCompile(`(?i)^api\.|^[^/]*/(api|rest)/|/(api/v\d+|rest/api|_apis|-)/`)

// versionGroup matches the start of a repository in a GitLab subgroup such as acme/api/v2. No API
// has a top-level route that ends with .git.
var versionGroup = regexp.MustCompile(`/api/v\d+(/[\w.-]+\.git/)`)

// InAPI reports whether a URL is in the REST API of a git host, where a file or branch can have the
// name of a git request.
func InAPI(host, path string) bool {
	return apiURL.MatchString(host + versionGroup.ReplaceAllString(path, "/group$1"))
}

// refRoutes matches the routes of git hosts whose writes can create, move or delete a ref. Most
// patterns match the start of a segment, so "merge" also covers merges, merge-upstream and merge.json.
var refRoutes = regexp.MustCompile(strings.Join([]string{
	// GitHub, Gitea and Forgejo. "branch" includes the protection of branches.
	`/(repos/[^/]+/[^/]+|repositories/\d+)/(pulls/[^/]+/(merge|update)|git/refs|contents|branch|tags|releases|merge|` +
		`diffpatch|mirror-sync|push_mirrors|sync_fork|import)`,
	// GitLab, where a project's path can have any number of segments. A comment on a merge request or
	// an edit of its description can hold the quick actions /merge and /rebase.
	`/api/v\d+/(projects/.+/(repository/|merge_requests/[^/]|merge_trains|releases|protected_|mirror/)|suggestions/)`,
	// The GraphQL endpoints of GitHub and GitLab, which have mutations for all of these.
	`^api\.(github\.com|[^/]+\.ghe\.com)/graphql|/api/graphql`,
	// Bitbucket Cloud.
	`/2\.0/repositories/[^/]+/[^/]+/(pullrequests/[^/]+/merge|refs|src)`,
	// Bitbucket Data Center.
	`/rest/(sync/|.+/repos/[^/]+/(pull-requests/[^/]+/(merge|auto-merge|rebase)|branches|tags|browse))`,
	// Azure Repos, where an edit of a pull request completes it.
	`/_apis/git/(repositories/[^/]+/)?(refs|pushes|merges|annotatedtags|cherrypicks|reverts|pullrequests/[^/]+/?$)`,
	// The buttons of the hosts' web pages.
	`/(pulls?|merge_requests)/\d+/(merge|update|rebase)`,
}, "|"))

var (
	segmentParameters = regexp.MustCompile(`;[^/]*`)
	separators        = regexp.MustCompile(`[/\\]+`)
)

// MayMoveRef reports whether a write to a URL is known to be able to change a ref without a push.
// The path is in the normal form of package target.
func MayMoveRef(host, path string) bool {
	// Servers differ: some keep an escaped slash inside its segment, and others decode it, even twice.
	for _, reading := range []string{path, target.Unescape(target.Unescape(path))} {
		reading = separators.ReplaceAllString(segmentParameters.ReplaceAllString(reading, ""), "/")
		if refRoutes.MatchString(host + strings.ToLower(reading)) {
			return true
		}
	}
	return false
}
