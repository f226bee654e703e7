package toolinput

import (
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/githost"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// This file gives an HTTP request the effects of the command that does the same.

// A request is what a call shows of its HTTP requests. Each method can go with each URL.
type request struct {
	methods []string // in upper case, or githost.AnyMethod
	urls    []string // and other operands, which match no route
	body    githost.Body
	base    string // of a relative URL, for the CLI of a git host
}

// The bases of the URLs of "gh api" and "glab api". Routes do not depend on the real host.
const (
	githubAPI = "api.github.com"
	gitlabAPI = "gitlab.com/api/v4"
)

const (
	readMethods  = "GET|HEAD|OPTIONS"
	writeMethods = "POST|PUT|PATCH|DELETE"
	localHosts   = "*localhost*|*127.0.0.1*|*[::1]*"
	// routeWork is the work of comparing one byte of a URL with all routes.
	routeWork = 64
)

// hostRules adds to effectRules the commands that do the same as a route.
var hostRules = map[string][]string{
	gitForcePush: {"gh repo edit --default-branch*", "glab repo update --defaultBranch*", "glab repo mirror"},
	publish: {
		"gh gist create|new -p|--public|--public=true", "glab snippet create|new public|*=public|-vpublic",
		"gh repo edit --visibility* public|*=public", "gh repo create|new --public --push", "gh release edit --draft=false",
	},
}

// apiCall scans a program that may send a request. size is that of its arguments and input.
func (s *scan) apiCall(program string, args []string, input string, size int) {
	c, ok := clients[program]
	if !ok || c.base != "" && !hasSubcommand(args, "api") || !s.spend(parseWork(args)) {
		return
	}
	r := c.parse(args, input, s.piped)
	if slices.Contains(r.methods, "DELETE") {
		s.note(gitDeleteRemote, r.base != "")
		s.note(dataDestroy, r.base == "" && !hasArgument(r.urls, localHosts))
	}
	s.routes(r, size)
}

// routes adds the effects that a request has at a git host. size bounds that of its body.
func (s *scan) routes(r *request, size int) {
	r.methods = slices.DeleteFunc(slices.Clone(r.methods), func(method string) bool { return matches(readMethods, method) })
	slices.Sort(r.methods)
	r.methods = slices.Compact(r.methods)
	if len(r.methods) == 0 {
		return
	}
	var risks githost.Risk
	for _, written := range r.urls {
		written, _, _ = strings.Cut(written, "#")
		written, query, _ := strings.Cut(written, "?")
		if !s.spend(len(query) + 8*len(written) + size) {
			return
		}
		body := r.body.With(query)
		for _, url := range r.readings(written) {
			if !s.spend((routeWork*len(url) + size) * len(r.methods)) {
				return
			}
			host, urlPath := splitURL(url)
			for _, method := range r.methods {
				risks |= githost.Risks(githost.Request{Method: method, Host: host, Path: urlPath, Body: body})
			}
		}
	}
	s.note(gitForcePush, risks&(githost.Force|githost.Unprotect) != 0)
	s.note(gitForcePush, risks&githost.Reclassify != 0 && s.properties)
	s.note(gitDeleteRemote, risks&githost.Delete != 0)
	s.note(publish, risks&githost.Publish != 0)
}

var (
	// A variable of a loop has its values on separate lines. These match the later values: names, or
	// pairs such as acme/app.
	laterNames = regexp.MustCompile(`\n[^/\n]*`)
	laterPairs = regexp.MustCompile(`\n[^/\n]*/[^/\n]*`)
	// computedRepository matches a segment that can stand for both an owner and a name.
	computedRepository = regexp.MustCompile(`/repos/[^/]*(\$|\{\})[^/]*`)
	// computedCollection matches repos/$REPO/issues. The method tells it from repos/$OWNER/app.
	computedCollection = regexp.MustCompile(`/repos/[^/]*(\$|\{\})[^/]*/[^/$]+/?$`)
	authority          = regexp.MustCompile(`^(?:[^/]*://)?(?:[^/]*@)?([^/:]*)[^/]*`)
)

// computedBases are the values that a variable at the start of a URL can have.
var computedBases = []string{githubAPI, githubAPI + "/repos/o/r", "host/api/v1", gitlabAPI, gitlabAPI + "/projects/1"}

// readings returns the URLs that an operand can stand for.
func (r *request) readings(written string) (urls []string) {
	values := []string{written}
	if strings.Contains(written, "\n") {
		values = []string{laterNames.ReplaceAllString(written, ""), laterPairs.ReplaceAllString(written, "")}
		values = append(values, strings.Split(written, "\n")[1:]...)
	}
	editsRepository := slices.ContainsFunc(r.methods, func(method string) bool { return method != "POST" && method != "PUT" })
	for _, value := range values {
		for _, url := range r.absolute(value) {
			if computedRepository.MatchString(url) {
				urls = append(urls, computedRepository.ReplaceAllString(url, "/repos/o/r"))
			}
			if editsRepository || !computedCollection.MatchString(url) {
				urls = append(urls, url)
			}
		}
	}
	return urls
}

// absolute returns the URLs with a host that a value can stand for.
func (r *request) absolute(value string) (urls []string) {
	first, rest, hasPath := strings.Cut(strings.Trim(value, "/"), "/")
	switch computed := strings.HasPrefix(first, "$"); {
	case computed && hasPath:
		for _, base := range computedBases {
			urls = append(urls, base+"/"+rest)
		}
		return append(urls, value)
	case computed && len(r.urls) == 1 && (r.base != "" || r.body.ShowsForce()): // the worst route
		return []string{githubAPI + "/repos/o/r/git/refs/heads/b"}
	case r.base == gitlabAPI && value == "graphql":
		return []string{"gitlab.com/api/graphql"}
	case r.base != "" && !strings.Contains(value, "://"):
		return []string{r.base + "/" + value}
	case !hasPath, localURL.MatchString(value) && strings.HasSuffix(value, "/graphql"): // the project's own API
		return nil
	}
	return []string{value}
}

// splitURL returns the host and the path of a URL, whose scheme is optional.
func splitURL(url string) (host, urlPath string) {
	match := authority.FindStringSubmatch(url)
	host = strings.TrimSuffix(strings.ToLower(match[1]), ".")
	return host, path.Clean("/" + url[len(match[0]):])
}
