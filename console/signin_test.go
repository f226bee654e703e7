package console

import (
	"net/url"
	"path"
	"strings"
	"testing"
)

func TestSafeNext(t *testing.T) {
	for next, want := range map[string]string{
		"/console/t/x/approvals?state=pending": "/console/t/x/approvals?state=pending",
		"/console/t/x/":                        "/console/t/x/",
		"":                                     Prefix,
		"//other.test/console/":                Prefix,
		"https://other.test/console/":          Prefix,
		"/console/../v1":                       Prefix,
		"/console/%2e%2e/v1":                   Prefix,
		`/console/..\v1`:                       Prefix,
		"/console/\r\nSet-Cookie: a=b":         Prefix,
		Prefix + strings.Repeat("a", maxNext):  Prefix,
	} {
		if got := safeNext(next); got != want {
			t.Errorf("%q: got %q, want %q", next, got, want)
		}
	}
}

func FuzzSafeNext(f *testing.F) {
	f.Add("/console/t/x/approvals?a=b#c")
	f.Add("/console/%2E./..//other.test")
	f.Fuzz(func(t *testing.T, next string) {
		u, err := url.Parse(safeNext(next))
		if err != nil || u.Host != "" || u.Scheme != "" || !strings.HasPrefix(path.Clean(u.Path)+"/", Prefix) {
			t.Errorf("%q leads to %v, %v", next, u, err)
		}
	})
}
