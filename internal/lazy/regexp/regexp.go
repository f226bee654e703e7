// Package regexp compiles a regular expression at its first use. Import it in place of the standard
// package for costly package-level patterns, which would slow the start of every command and hook.
package regexp

import (
	"os"
	"regexp"
	"strings"
	"sync"
)

// Regexp returns the compiled expression.
type Regexp func() *regexp.Regexp

// MustCompile returns an expression that panics at its first use if it is invalid. In a test binary
// it panics at once.
func MustCompile(pattern string) Regexp {
	compile := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
	if len(os.Args) > 0 && strings.HasSuffix(os.Args[0], ".test") {
		compile()
	}
	return compile
}

// MatchString calls [regexp.Regexp.MatchString].
func (r Regexp) MatchString(s string) bool { return r().MatchString(s) }

// FindString calls [regexp.Regexp.FindString].
func (r Regexp) FindString(s string) string { return r().FindString(s) }

// FindStringSubmatch calls [regexp.Regexp.FindStringSubmatch].
func (r Regexp) FindStringSubmatch(s string) []string { return r().FindStringSubmatch(s) }

// ReplaceAllString calls [regexp.Regexp.ReplaceAllString].
func (r Regexp) ReplaceAllString(s, with string) string { return r().ReplaceAllString(s, with) }
