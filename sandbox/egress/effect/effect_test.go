package effect

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestEffects(t *testing.T) {
	for want, lines := range map[string][]string{
		Read: {
			"GET api.github.com/repos/acme/app/contents/README.md",
			"HEAD git.test/api/v1/repos/acme/app/pulls/2/merge",
			"POST git.test/acme/app.git/git-upload-pack",
			"POST gitlab.test/acme/api/v2/app.git/git-upload-pack",
			"POST git.test/scm/repos/a/b/contents/git-upload-pack",
			"POST npm.test/-/npm/v1/security/advisories/bulk",
			"POST npm.test/artifactory/api/npm/all/-/npm/v1/security/audits/quick",
			"POST gitlab.test/api/v4/projects/7/packages/npm/-/npm/v1/security/advisories/bulk",
		},
		Write: {
			"POST api.github.com/repos/acme/app/pulls",
			"PATCH api.github.com/repos/acme/app/pulls/2",
			"POST api.github.com/repos/acme/app/issues/2/comments",
			"POST api.github.com/repos/acme/contents/pulls",
			"POST api.github.com/repos/merge/tags/pulls",
			"POST gitlab.test/api/v4/projects/acme%2Fapp/merge_requests",
			"POST gitlab.test/api/v4/projects/7/issues/2/notes",
			"POST api.bitbucket.org/2.0/repositories/acme/app/pullrequests",
			"POST git.test/rest/api/1.0/projects/A/repos/app/pull-requests/2/comments",
			"POST dev.azure.com/acme/p/_apis/git/repositories/app/pullrequests",
			"POST dev.azure.com/acme/p/_apis/git/repositories/app/pullrequests/2/threads",
			"POST tickets.test/rest/api/2/issue/A-1/merge",
			"POST api.tickets.test/graphql",
			"PUT tickets.test/api/v1/projects/7",
			"POST api.github.com/gists",
			"POST api.github.com/repos/acme/app/deployments/3/statuses",
			"POST api.github.com/repos/acme/app/code-scanning/alerts/3/autofix",
			"POST git.test/api/v1/repos/acme/app/wiki/git-upload-pack",
			"PUT git.test/acme/app.git/git-upload-pack",
			"POST files.test/upload;/-/npm/v1/security/advisories/bulk",
		},
		MoveRef: {
			"POST git.test/acme/app.git/git-receive-pack",
			"PUT api.github.com/repos/acme/app/pulls/2/merge",
			"PUT api.github.com/repositories/42/pulls/2/update-branch",
			"POST api.github.com/repos/acme/app/merges",
			"PATCH api.github.com/repos/acme/app/git/refs/heads/main",
			"POST api.github.com/repos/acme/app/branches/main/rename",
			"POST api.github.com/repos/acme/app/releases",
			"POST api.github.com/repos/acme/app/code-scanning/alerts/3/autofix/commits",
			"POST api.github.com/repos/acme/app/deployments",
			"PUT api.github.com/repos/acme/app/rulesets/4",
			"DELETE api.github.com/orgs/acme/rulesets/4",
			"PATCH api.github.com/repos/acme/app/properties/values",
			"PATCH api.github.com/orgs/acme/properties/values",
			"PATCH api.github.com/repos/acme/app",
			"DELETE api.github.com/repositories/42/",
			"POST git.test/api/v1/repos/acme/app/tag_protections",
			"POST git.test/api/v1/repos/acme/app/push_mirrors-sync",
			"POST gitlab.test/api/v4/projects/7/remote_mirrors",
			"POST gitlab.test/api/v4/projects/7/mirror/pull",
			"DELETE gitlab.test/api/v4/projects/7/protected_branches/main",
			"PUT gitlab.test/api/v4/projects/7/push_rule",
			"PUT gitlab.test/api/v4/groups/3/push_rule",
			"PUT gitlab.test/api/v4/projects/acme%2Fapp",
			"POST api.github.com/graphql",
			"POST git.test/api/graphql",
			"POST git.test/api/v1/repos/acme/app/pulls/2/merge",
			"POST git.test/api/v1/repos/acme/app/pulls/3/update",
			"POST git.test/api/v1/repos/acme/app/diffpatch",
			"POST git.test/code/api/v1/repos/acme/lib/contents/api/v2/app.git/git-upload-pack",
			"POST git.test/api/v1/repos/acme/lib/contents/docs/git-upload-pack",
			"POST git.test/api/v1/repos/acme/lib/contents/-/npm/v1/security/advisories/bulk",
			"POST git.test/api/v1/repos/acme/app/Pulls/2/MERGE/",
			"POST git.test/api/v1/repos/acme/app/pulls;a=b/2/merge;c",
			"POST git.test/api/v1/repos/acme/app/pulls/2%252Fmerge",
			"POST git.test/api/v1/repos/acme/app/pulls/2%5Cmerge",
			"POST git.test/acme/app/pulls/2/merge",
			"PUT gitlab.test/api/v4/projects/acme%2Fapp/merge_requests/2/merge",
			"POST gitlab.test/api/v4/projects/7/merge_requests/2/notes",
			"POST gitlab.test/api/v4/projects/7/repository/commits.json",
			"POST api.bitbucket.org/2.0/repositories/acme/app/pullrequests/2/merge",
			"POST api.bitbucket.org/2.0/repositories/acme/app/src",
			"PUT git.test/rest/api/latest/projects/A/repos/app/browse/README.md",
			"PATCH dev.azure.com/acme/p/_APIS/git/repositories/app/pullRequests/2",
			"POST dev.azure.com/acme/p/_apis/git/repositories/a%2Fb/pushes",
		},
	} {
		for _, line := range lines {
			method, url, _ := strings.Cut(line, " ")
			host, path, _ := strings.Cut(url, "/")
			if got := Expected(method, host, "/"+path, false); got != want {
				t.Errorf("%s: got %s, want %s", line, got, want)
			}
		}
	}
}

func TestOnlyTheProtocolsOwnRequestsRead(t *testing.T) {
	const fetch, audit = "/acme/app.git/git-upload-pack", "/-/npm/v1/security/audits/quick"
	for _, c := range []struct{ method, path, query, header, value string }{
		{"POST", fetch, "", "Content-Type", "application/json"},
		{"POST", fetch, "?_method=DELETE", "Content-Type", "application/x-git-upload-pack-request"},
		{"POST", audit, "?_method=DELETE", "Content-Type", "application/json"},
		{"GET", "/socket", "", "Upgrade", "WebSocket"},
	} {
		req := httptest.NewRequest(c.method, c.path+c.query, nil)
		req.Header.Set(c.header, c.value)
		if got := Of(req, "git.test", c.path); got != Write {
			t.Errorf("%+v: got %s, want %s", c, got, Write)
		}
	}
}
