package target

import (
	"net/netip"
	"net/url"
	"strings"
	"testing"
)

// In both tables an empty result is a refusal.
var (
	hosts = map[string]string{
		"API.Example.com.": "api.example.com", "xn--bcher-kva.example": "xn--bcher-kva.example", "_srv.1.example": "_srv.1.example", "db": "db",
		"": "", ".": "", "a..b": "", "a.b..": "", "a.b\n": "", "a\x00.b": "", "a%2eb": "", "bücher.example": "", "\u212a.example": "", "a.b:80": "", "*.b": "",
		"203.0.113.7": "", "203.0.113.7.": "", "3405803783": "", "0xCB007107": "", "203.0x7107": "", "2001:db8::1": "",
		strings.Repeat("a", 64): "", strings.Repeat("a.", 127) + "a": "",
	}
	paths = map[string]string{
		"/": "/", "/a/": "/a/", "//a///b": "/a/b", "/a/./b/../c": "/a/c", "/a/b/..": "/a/", "/../a": "/a", "/%61/%2e%2E/%7e": "/~", "/a..b/...": "/a..b/...",
		"/@a%2fb:c": "/@a%2Fb:c", "/ü \\": "/%C3%BC%20%5C", "/100%25": "/100%25",
		"": "", "*": "", "/%": "", "/%zz": "", "/a%00": "", "/a/..%2fb": "", "/a/..;/b": "", `/a/..\b`: "", "/a/%252e%252e/b": "",
		"/" + strings.Repeat("a", MaxPath): "",
	}
)

func TestNormalForms(t *testing.T) {
	for name, want := range hosts {
		if got, err := Host(name); got != want || (err != nil) != (want == "") {
			t.Errorf("Host(%.64q): got %q and error %v, want %q", name, got, err, want)
		}
	}
	for path, want := range paths {
		if got, err := Path(path); got != want || (err != nil) != (want == "") {
			t.Errorf("Path(%.64q): got %q and error %v, want %q", path, got, err, want)
		}
	}
}

func FuzzHost(f *testing.F) {
	for name := range hosts {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		host, err := Host(name)
		if err != nil {
			return
		}
		again, _ := Host(host)
		u, err := url.Parse("https://" + host + "/")
		if _, notIP := netip.ParseAddr(host); again != host || err != nil || u.Hostname() != host || notIP == nil {
			t.Errorf("%q became %q, which is not a stable name", name, host)
		}
	})
}

// FuzzPath checks that net/http sends a normal form unchanged.
func FuzzPath(f *testing.F) {
	for path := range paths {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		normal, err := Path(path)
		if err != nil {
			return
		}
		again, _ := Path(normal)
		decoded, _ := url.PathUnescape(normal)
		if sent := (&url.URL{Path: decoded, RawPath: normal}).RequestURI(); again != normal || sent != normal || strings.Contains(decoded+"/", "/../") {
			t.Errorf("%q became %q, then %q, and is sent as %q", path, normal, again, sent)
		}
	})
}
