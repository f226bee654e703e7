package gitwire

import "github.com/creto-systems/creto/internal/lazy/regexp"

var apiURL = regexp.MustCompile(`(?i)^api\.|^[^/]*/(api|rest)/|/(api/v\d+|rest/api|_apis|-)/`)

// versionGroup matches the start of a repository in a GitLab subgroup such as acme/api/v2. No API
// has a top-level route that ends with .git.
var versionGroup = regexp.MustCompile(`/api/v\d+(/[\w.-]+\.git/)`)

// InAPI reports whether a URL is in the REST API of a git host, where a file or branch can have the
// name of a git request.
func InAPI(host, path string) bool {
	return apiURL.MatchString(host + versionGroup.ReplaceAllString(path, "/group$1"))
}
