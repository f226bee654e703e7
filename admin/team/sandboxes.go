package team

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
	"github.com/creto-systems/creto/sandbox/egress/target"
)

// Each rule that follows from the set-up file has this comment, and an ID with one of these prefixes.
// Release 0.6 deletes the rules with the first prefix that it does not know.
const (
	generatedHeader = "// creto setup writes this rule from its file, and overwrites edits.\n"
	generatedPrefix = "setup-sandbox-"
	serverPrefix    = "setup-mcp-"
)

// SandboxAccess says who can use a sandbox template, and what its sandboxes can reach.
type SandboxAccess struct {
	Template string
	Teams    []nhi.ID
	Reads    []Destination // other requests than reads need a second person
	Writes   []Destination // only requests that can move a ref do
	Secrets  []string
	// TwoApprovals refuses a run whose pull request its starter could merge alone.
	TwoApprovals bool
}

// Destination is the Cedar condition that matches the requests to a host, port and path.
type Destination string

var destinationSyntax = regexp.MustCompile(`^(\*\.)?([^/:*]+)(?::([1-9]\d*))?((?:/[\w.~@%+-]+)*)/?$`)

var writeMethods = []string{"POST", "PUT", "PATCH", "DELETE"}

// ParseDestination parses HOST[:PORT][/PATH], which includes everything below the path. A HOST such as
// *.example.com means all subdomains.
func ParseDestination(text string) (Destination, error) {
	condition, path, err := parseURL(text)
	if err != nil || path == "" {
		return Destination(condition), err
	}
	// Git hosts ignore case and the suffix .git, and so does git_repository.
	repository := gitwire.Normalize(path)
	return Destination(fmt.Sprintf("%s && (context.path == %q || context.path like %q ||\n"+
		"    context has git_repository && (context.git_repository == %q || context.git_repository like %q))",
		condition, path, path+"/*", repository, repository+"/*")), nil
}

// ParseWrite parses a destination, or METHOD HOST[:PORT]/PATH for that method and exactly that path.
func ParseWrite(text string) (Destination, error) {
	method, url, found := strings.Cut(text, " ")
	if !found {
		return ParseDestination(text)
	}
	if !slices.Contains(writeMethods, method) {
		return "", errors.New("write POST, PUT, PATCH or DELETE before the destination, as in POST api.github.com/repos/acme/app/pulls")
	}
	condition, path, err := parseURL(strings.TrimSpace(url))
	if err != nil {
		return "", err
	}
	if path == "" || strings.HasSuffix(url, "/") {
		path += "/"
	}
	return Destination(fmt.Sprintf("%s && context.method == %q && context.path == %q", condition, method, path)), nil
}

// parseURL returns the condition for the host and port of HOST[:PORT][/PATH], and the path without a
// final slash.
func parseURL(text string) (condition, path string, _ error) {
	m := destinationSyntax.FindStringSubmatch(text)
	if m == nil {
		return "", "", errors.New("write HOST[:PORT][/PATH] without a scheme, such as pypi.org, *.example.com or git.example.com/acme")
	}
	wildcard, port, path := m[1], m[3], m[4]
	host, err := target.Host(m[2])
	if err != nil {
		return "", "", err
	}
	if port == "" {
		port = "80, 443"
	} else if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", "", errors.New("the port must be from 1 to 65535")
	}
	condition = fmt.Sprintf("context.host like %q && [%s].contains(context.port)", wildcard+host, port)
	if path == "" {
		return condition, "", nil
	}
	if normal, err := target.Path(path); err != nil || normal != path {
		return "", "", errors.New("write the path without dot segments or needless escapes")
	}
	return condition, path, nil
}

// The generated rules, without their IDs.
const (
	teamsRule = `@reason("Your team may not use this template. An operator can add it to the team's sandboxes in the set-up file.")
forbid (principal, action in [Action::"sandbox.create", Action::"egress", Action::"secret.use"], resource)
when { context has template && context.template == %q }
unless { principal in [%s] };`

	unlistedRule = `@reason("Your team may use only the templates that the set-up file lists for it.")
forbid (principal, action == Action::"sandbox.create", resource)
when { principal in [%s] }
unless { context has template && [%s].contains(context.template) };`

	secretsRule = `permit (principal, action == Action::"secret.use", resource)
when { context has template && context.template == %q && [%s].contains(resource) };`

	egressRule = `permit (principal, action == Action::"egress.request", resource)
when { context has template && context.template == %q }
when {
  %s
};`

	// A git fetch and the audit of "npm install" only read, although they use POST. The node uploads to Git LFS
	// only for an allowed push. A sandbox host of release 0.6 states no effect, and is left
	// with the end of the path until it is upgraded.
	writesRule = `@oversight("` + Chain + `")
@reason("The request can change something outside the sandbox.")
forbid (principal, action == Action::"egress.request", resource)
when { context has template && context.template == %q }
unless { ["GET", "HEAD"].contains(context.method) && !context.websocket }
unless { context has effect && ["read", "lfs_upload"].contains(context.effect) }
unless {
  !(context has effect) && context.method == "POST" && (context.path like "*/git-upload-pack" ||
  context.path like "*/-/npm/v1/security/advisories/bulk" || context.path like "*/-/npm/v1/security/audits/quick")
}%s;`

	// A task states the merge rule before the program starts. A node of release 0.7 states none, so it
	// opens no pull request.
	mergeRule = `@reason("The template requires a base branch that needs two approvals, so that a run's starter cannot merge alone.")
forbid (principal, action in [Action::"run.task", Action::"git.pull_request"], resource)
when { context has template && context.template == %q }
when { action == Action::"git.pull_request" || context has merge }
unless { context has merge && context.merge has approvals && context.merge.approvals >= 2 };`

	// Only a run asks git.push, so any other sandbox could otherwise push without approval.
	allowedWrites = `
unless {
  !(context.path like "*git-receive-pack*") && !(context has effect && context.effect == "move_ref") && (%s)
}`
)

func generatedRule(name, format string, args ...any) rule {
	return parseRule(fmt.Sprintf("\n%s@id(%q)\n%s\n", generatedHeader, generatedPrefix+name, fmt.Sprintf(format, args...)))
}

func join[T any](format, separator string, list []T) string {
	texts := make([]string, len(list))
	for i, item := range list {
		texts[i] = fmt.Sprintf(format, item)
	}
	return strings.Join(texts, separator)
}

// sandboxRules returns the hard and soft rules of some templates. A team that was split from another
// in the console is not in the set-up file, and has the templates of that team.
func sandboxRules(templates []SandboxAccess, splits lineages) (hard, soft rules) {
	const teamGroup, or = `Group::"team/%s"`, " ||\n  "
	var names []string
	var teams []nhi.ID
	for _, a := range templates {
		name := a.Template
		names, teams = append(names, name), kind.Union(teams, a.Teams)
		hard = append(hard, generatedRule("teams-"+name, teamsRule, name, join(teamGroup, ", ", splits.expand(a.Teams))))
		if len(a.Secrets) > 0 {
			hard = append(hard, generatedRule("secrets-"+name, secretsRule, name, join("Resource::%q", ", ", a.Secrets)))
		}
		if all := slices.Concat(a.Reads, a.Writes); len(all) > 0 {
			hard = append(hard, generatedRule("egress-"+name, egressRule, name, join("%s", or, all)))
		}
		var exception string
		if len(a.Writes) > 0 {
			exception = fmt.Sprintf(allowedWrites, join("%s", or, a.Writes))
		}
		soft = append(soft, generatedRule("writes-"+name, writesRule, name, exception))
		if a.TwoApprovals {
			hard = append(hard, generatedRule("merge-"+name, mergeRule, name))
		}
	}
	for _, s := range splits {
		if teams = (lineages{s}).expand(teams); !slices.Contains(teams, s.to) {
			teams = append(teams, s.to) // its origin has lost its sandboxes, but its own scope still allows them
		}
	}
	if len(teams) > 0 { // their scope allows any template, including those that were set by hand
		hard = append(hard, splits.annotate(generatedRule(unlistedName, unlistedRule, join(teamGroup, ", ", teams), join("%q", ", ", names))))
	}
	return hard, soft
}

// replaceGenerated returns a policy file whose generated rules are exactly those in want.
func (s *sharing) replaceGenerated(text string, want rules) string {
	list := splitRules(text)
	for i, r := range list {
		j := want.index(r.id)
		if !isGenerated(r) || j >= 0 && want[j].formatted == r.formatted {
			continue
		}
		list[i] = rule{}
		if comments, _, found := strings.Cut(r.text, generatedHeader); found && strings.TrimSpace(comments) != "" {
			list[i].text = comments // the company's
		}
		if j < 0 {
			s.dropped = append(s.dropped, r.id)
		}
	}
	for _, r := range want {
		if list.index(r.id) < 0 {
			list, s.written = append(list, r), append(s.written, r.id)
		}
	}
	return list.String()
}
