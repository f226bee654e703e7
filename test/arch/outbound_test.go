package arch

import (
	"strings"
	"testing"
)

func TestCheckFindsClientsThatBypassOutproxy(t *testing.T) {
	const header = "// Package ledger is commented.\npackage ledger\n\nimport (\n\tweb \"net/http\"\n\t\"net/http/httputil\"\n\t\"" + Module + "/internal/outproxy\"\n)\n\n"
	for code, bypasses := range map[string]bool{
		"var c = &web.Client{Transport: outproxy.New(&web.Transport{})}": false,
		"var c = &web.Client{Transport: outproxy.Default()}":             false,
		"var c *web.Client": false,

		"var c = &web.Client{Transport: &web.Transport{}}":   true,
		"var c = &web.Client{Transport: new(web.Transport)}": true,
		"var c = &web.Client{Timeout: 1}":                    true,
		"var c = new(web.Client)":                            true,
		"var c web.Client":                                   true,
		"var c = web.DefaultClient":                          true,
		"var t = web.DefaultTransport":                       true,
		`var r, _ = web.Get("")`:                             true,
		"var p = httputil.ReverseProxy{}":                    true,
	} {
		found, err := Check(soundTree(map[string]string{"ledger/a.go": header + code + "\n"}))
		if err != nil {
			t.Fatal(err)
		}
		if got := len(found) == 1 && strings.Contains(found[0].What, "internal/outproxy"); got != bypasses || !bypasses && len(found) > 0 {
			t.Errorf("%s: got %v, want a violation: %t", code, found, bypasses)
		}
	}
}
