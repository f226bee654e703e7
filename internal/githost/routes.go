package githost

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// A route is a group of URLs whose writes do the same.
type route struct {
	url      regexp.Regexp // matches the host and the path, in lower case
	movesRef bool          // a write can create, move or delete a ref, or lift its protection
	rules    []rule
}

// A rule gives a risk to some writes of a route.
type rule struct {
	methods string // separated by spaces
	risk    Risk
	when    func(*Body) bool // nil means always
}

func (r rule) hasMethod(method string) bool {
	return method == AnyMethod || slices.Contains(strings.Fields(r.methods), method)
}

// refRoute returns a route whose writes can move a ref.
func refRoute(pattern string, rules ...rule) route {
	return route{url: regexp.MustCompile(pattern), movesRef: true, rules: rules}
}

func otherRoute(pattern string, rules ...rule) route {
	return route{url: regexp.MustCompile(pattern), rules: rules}
}

// The parts of the patterns.
const (
	repository      = `/(repos/[^/]+/[^/]+|repositories/\d+)` // of GitHub, Gitea or Forgejo
	giteaRepository = `/api/v1/repos/[^/]+/[^/]+`
	inProject       = `/api/v\d+/projects/.+/` // of GitLab, whose path can have any number of segments
	project         = `/api/v4/projects/[^/]+`
	end             = `(\.json)?/?$`
)

// Hosts accept more than one of these for the same edit.
const edits = "POST PUT PATCH"

var (
	deletes    = rule{methods: "DELETE", risk: Delete}
	unprotects = rule{methods: edits + " DELETE", risk: Unprotect}
	forces     = rule{methods: edits, risk: Force, when: enables("force")}
	mirrors    = rule{methods: edits, risk: Force} // as git push --mirror does
	publishes  = rule{methods: edits, risk: Publish}

	// The writes to a repository itself.
	settings = []rule{
		deletes,
		{methods: edits, risk: Delete, when: enables("archived")},
		{methods: edits, risk: Force, when: enables("mirror")},
		{methods: edits, risk: Unprotect, when: sets("default_branch", "only_allow_merge_")},
		{methods: edits, risk: Publish, when: makesPublic},
	}
)

// routes has the writes of git hosts that matter. Most patterns match the start of a segment, so "merge"
// also covers merges, merge-upstream and merge.json.
var routes = []route{
	// GitHub, Gitea and Forgejo. A deployment merges the default branch, unless its body says otherwise.
	refRoute(repository + `/(pulls/[^/]+/(merge|update)|git/refs|contents|branch|tags|releases|merge|diffpatch|` +
		`sync_fork|import|code-scanning/alerts/[^/]+/autofix/commits|deployments` + end + `)`),
	refRoute(repository+end, settings...),
	refRoute(repository+`/git/refs/.`, forces, deletes),
	refRoute(repository+`/(branches|tags|releases)/.`, deletes),
	refRoute(repository+`/branches/.+/rename`+end, rule{methods: edits, risk: Delete}),
	refRoute(repository+`/(branches/.+/protection(/|$)|(branch|tag)_protections|tags/protection|transfer)`, unprotects),
	refRoute(`(`+repository+`|/(orgs|enterprises)/[^/]+)/rulesets`, unprotects),
	refRoute(`(`+repository+`|/(orgs|organizations|enterprises)/[^/]+)/(org[-_])?properties/`, rule{methods: edits + " DELETE", risk: Reclassify}),
	refRoute(repository+`/(mirror-sync|push_mirrors)`, mirrors),
	refRoute(repository+`/releases(/[^/]+/assets)?`+end, publishes),
	refRoute(repository+`/releases/[^/]+`+end, rule{methods: "PATCH", risk: Publish, when: disables("draft")}),
	refRoute(giteaRepository+`/(contents|diffpatch|branches/.|pulls/[^/]+/merge)`, forces),
	refRoute(giteaRepository+`/branches/.`, rule{methods: "PATCH", risk: Delete}), // renames it
	otherRoute(`/gists`+end, rule{methods: edits, risk: Publish, when: enables("public")}),
	otherRoute(`/api/packages/[^/]+/[^/]+/.`, rule{methods: "PUT", risk: Publish}),

	// GitLab. A comment on a merge request or an edit of its description can hold the quick actions
	// /merge and /rebase.
	refRoute(inProject + `(repository/|merge_requests/[^/]|merge_trains|releases)|/api/v\d+/suggestions/`),
	refRoute(project+end, settings...),
	refRoute(inProject+`repository/commits`+end, forces),
	refRoute(inProject+`(repository/(branches/|tags/|merged_branches)|releases/)`, deletes),
	refRoute(inProject+`(protected_|push_rule|approval_rules|approvals`+end+`|repository/branches/.+/(un)?protect`+end+`)`, unprotects),
	refRoute(`/api/v4/groups/.+/(protected_|push_rule|approval_rules)|`+project+`/transfer`, unprotects),
	refRoute(inProject+`(mirror/|remote_mirrors)`, mirrors),
	refRoute(inProject+`releases(/.+/assets/links)?`+end, publishes),
	refRoute(project+`/archive`+end, rule{methods: edits, risk: Delete}),
	otherRoute(`/api/v4/(projects/.+/)?snippets(/[^/]+)?`+end, rule{methods: edits, risk: Publish, when: makesPublic}),
	otherRoute(project+`/packages/.`, rule{methods: "PUT", risk: Publish}),

	// The GraphQL endpoints of GitHub and GitLab, which have mutations for all of these. The names are
	// in lower case. updateRefs can force or delete each of its refs.
	refRoute(`^api\.(github\.com|[^/]+\.ghe\.com)/graphql|/api/graphql`,
		rule{methods: edits, risk: Force, when: forcesRef},
		rule{methods: edits, risk: Force, when: calls(`updaterefs`)},
		rule{methods: edits, risk: Delete, when: calls(`deleteref|archiverepository|(branch|tag|release)delete`)},
		rule{methods: edits, risk: Unprotect, when: calls(
			`(create|update|delete)(branchprotectionrule|repositoryruleset)|branchrule\w*(create|update|delete|destroy)`)},
		rule{methods: edits, risk: Publish, when: calls(`releasecreate`)},
	),

	// Bitbucket Cloud.
	refRoute(`/2\.0/repositories/[^/]+/[^/]+/(pullrequests/[^/]+/merge|refs|src)`),
	// Bitbucket Data Center.
	refRoute(`/rest/(sync/|.+/repos/[^/]+/(pull-requests/[^/]+/(merge|auto-merge|rebase)|branches|tags|browse))`),
	// Azure Repos, where an edit of a pull request completes it.
	refRoute(`/_apis/git/(repositories/[^/]+/)?(refs|pushes|merges|annotatedtags|cherrypicks|reverts|pullrequests/[^/]+/?$)`),
	// The buttons of the hosts' web pages.
	refRoute(`/(pulls?|merge_requests)/\d+/(merge|update|rebase)`),
}
