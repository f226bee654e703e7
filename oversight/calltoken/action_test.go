package calltoken

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/gowebpki/jcs"

	"github.com/creto-systems/creto/nhi"
)

func TestAudience(t *testing.T) {
	account := nhi.ID{1}
	own := "account:" + account.String()
	for _, c := range []struct{ operation, resource, want string }{
		{"pay", "payments", "payments"},
		{"mcp.git.issues.create", own, "mcp.git/call"},
		{"mcp.git.create", "account:" + nhi.ID{2}.String(), ""},
		{"mcp.git", own, ""},
		{"mcp..create", own, ""},
		{"pay", "mcp.git", ""},
		{"pay", "MCP.git", ""},
		{"MCP.git.create", "mcp.git", ""},
	} {
		var got string
		a, err := NewAction(c.operation, c.resource, account, []byte("{}"))
		if err == nil {
			got = a.audience
		}
		if got != c.want {
			t.Errorf("%s on %s: got audience %q, %v, want %q", c.operation, c.resource, got, err, c.want)
		}
	}
}

var digestCases = map[string]string{ // arguments → canonical form, or "" if they are refused
	`{"b": null, "a": [1.0, 0.50, 1e2, -0, 1E-7, -0.0e5]}`: `{"a":[1,0.5,100,0,1e-7,0],"b":null}`,
	`{"\ufb33": "\u00e9<\n", "\ud83d\ude00": "e\u0301"}`:   "{\"\U0001F600\":\"e\u0301\",\"\ufb33\":\"é<\\n\"}",
	`{"n": -9007199254740991, "s": "9007199254740993"}`:    `{"n":-9007199254740991,"s":"9007199254740993"}`,
	`{"n": 0.30000000000000004}`:                           `{"n":0.30000000000000004}`,

	`{"n": 9007199254740992}`:                   "",
	`{"n": [-9007199254740993]}`:                "",
	`{"n": 1e21}`:                               "",
	`{"n": 1e999}`:                              "",
	`{"n": 1e-999}`:                             "",
	`{"n": 0.10000000000000000001}`:             "",
	`{"n": 0.` + strings.Repeat("0", 500) + `}`: "",
	`{"n": 1, "n": 2}`:                          "",
	`{"s": "\ud83d"}`:                           "",
}

func TestDigest(t *testing.T) {
	for arguments, canonical := range digestCases {
		var want string
		if canonical != "" {
			want = fmt.Sprintf("%x", sha256.Sum256([]byte(canonical)))
		}
		if got, err := Digest([]byte(arguments)); got != want {
			t.Errorf("%.80s: got %q, %v, want %q", arguments, got, err, want)
		}
	}
}

// FuzzDigest compares Digest with another implementation of RFC 8785.
func FuzzDigest(f *testing.F) {
	for arguments := range digestCases {
		f.Add([]byte(arguments))
	}
	f.Fuzz(func(t *testing.T, arguments []byte) {
		got, err := Digest(arguments)
		if err != nil {
			return
		}
		if canonical, err := jcs.Transform(arguments); err == nil && got != fmt.Sprintf("%x", sha256.Sum256(canonical)) {
			t.Errorf("got %s, want the digest of %s", got, canonical)
		}
	})
}
