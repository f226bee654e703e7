package githost

import (
	"strings"
	"testing"
)

// In a run, the starter leaves these risks to the proxy, which asks only about routes that move a ref.
func TestProxyKnowsEveryDestructiveRoute(t *testing.T) {
	for _, r := range routes {
		for _, rule := range r.rules {
			if rule.risk&(Force|Unprotect|Delete|Reclassify) != 0 && !r.movesRef {
				t.Errorf("%s: got a destructive route that does not move a ref", r.url())
			}
		}
	}
}

func TestRisks(t *testing.T) {
	for line, want := range map[string]Risk{
		`PATCH /repos/a/b/git/refs/heads/main {"sha": "1a"}`:              0,
		`PATCH /repos/a/b/git/refs/heads/main {"force": null}`:            0,
		`PATCH /repos/a/b/git/refs/heads/main {"Force": 1}`:               Force,
		`PATCH /repos/a/b/git/refs/heads/main sha=1a&%66orce=yes`:         Force,
		`PATCH /repos/a/b/git/refs/heads/main {"sha": "1a"`:               Force,
		`DELETE /repos/a/b/git%2Frefs/heads/main {}`:                      Delete,
		`* /repos/a/b/git/refs/heads/main @body`:                          Force | Delete,
		`PATCH /repos/a/b {"description": "a"}`:                           0,
		`PATCH /repos/a/b @body`:                                          Force | Unprotect | Delete | Publish,
		`PATCH /repos/a/b/properties/values {}`:                           Reclassify,
		`DELETE /orgs/a/properties/schema/tier {}`:                        Reclassify,
		`PUT /repos/a/b/branches/main/protection {}`:                      Unprotect,
		`POST /graphql {"query": "{ a(b: \"mutation updateRefs\") }"}`:    0,
		`POST /graphql {"query": "mutation { # updateRefs\n addStar }"}`:  0,
		`POST /graphql {"query": "mutation { a(b: \"#\") deleteRef() }"}`: Delete,
	} {
		parts := strings.SplitN(line, " ", 3)
		body := new(Body)
		body.AddText(parts[2])
		if got := Risks(Request{Method: parts[0], Host: "api.github.com", Path: parts[1], Body: body}); got != want {
			t.Errorf("%s: got the risks %04b, want %04b", line, got, want)
		}
	}
}
