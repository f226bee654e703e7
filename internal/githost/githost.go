// Package githost tells what a write to the API of a git host can do. The sandbox's proxy and the
// classifier of tool calls share its table of routes.
//
// The result of [Risks] is part of context.parsed, and so of the replicated state. A change to it needs
// a feature level. [MayMoveRef] can change at any time.
package githost

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/percent"
)

// A Risk is a set of dangerous results.
type Risk uint8

// The results that a request can have.
const (
	Force      Risk = 1 << iota // overwrites a ref, or merges in spite of failed checks
	Unprotect                   // changes what protects a branch or a tag
	Delete                      // removes or archives a ref, a release or a repository
	Publish                     // publishes a release or a package, or makes code public
	Reclassify                  // changes the custom properties by which an organization's rulesets select a repository
)

// AnyMethod stands for a method that is not known.
const AnyMethod = "*"

// A Request is a write to an API.
type Request struct {
	Method string // in upper case, or AnyMethod
	Host   string // in lower case, without a port
	Path   string // percent-encoded, without dot segments
	Body   *Body
}

// MayMoveRef reports whether a write to a URL is known to be able to change a ref without a push, or to
// lift its protection. The host and path have the forms of [Request].
func MayMoveRef(host, path string) bool {
	urls := readings(host, path)
	return slices.ContainsFunc(routes, func(r route) bool {
		return r.movesRef && slices.ContainsFunc(urls, r.url.MatchString)
	})
}

// Risks returns what a request does. A part that cannot be read counts as its worst case.
func Risks(req Request) (risks Risk) {
	urls := readings(req.Host, req.Path)
	for _, r := range routes {
		if len(r.rules) == 0 || !slices.ContainsFunc(urls, r.url.MatchString) {
			continue
		}
		for _, rule := range r.rules {
			if rule.hasMethod(req.Method) && (rule.when == nil || rule.when(req.Body)) {
				risks |= rule.risk
			}
		}
	}
	return risks
}

var (
	segmentParameters = regexp.MustCompile(`;[^/]*`)
	separators        = regexp.MustCompile(`[/\\]+`)
)

// readings returns the URLs that a server may see. Servers differ: some keep an escaped slash inside
// its segment, and others decode it, even twice.
func readings(host, path string) []string {
	urls := []string{path, percent.Decode(percent.Decode(path))}
	urls = slices.Compact(urls)
	for i, reading := range urls {
		reading = segmentParameters.ReplaceAllString(reading, "")
		urls[i] = host + strings.ToLower(separators.ReplaceAllString(reading, "/"))
	}
	return urls
}
