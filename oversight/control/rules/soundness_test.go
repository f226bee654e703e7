package rules

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
)

// generator makes rules from a list of choices. Changing a few choices gives a similar rule.
type generator struct {
	choices []int
	used    int
}

func (g *generator) intN(n int) int {
	g.used++
	return g.choices[(g.used-1)%len(g.choices)] % n
}

func (g *generator) pick(options ...string) string { return options[g.intN(len(options))] }

// test always uses the same number of choices, so that an edit stays local. So do the others.
func (g *generator) test() string {
	list := g.pick(`[]`, `["a"]`, `["b"]`, `["a", "b"]`, `["c", "a", "b"]`, `["a", context.x]`)
	word := g.pick(`"a"`, `"b"`)
	number := g.pick("1", "2", "3")
	operator := g.pick("<", "<=", ">", ">=", "==", "!=")
	return g.pick(
		"true", "false", "context.ok", "context has "+g.pick("n", "s", "x", "ok"),
		"context.n "+operator+" "+number, number+" "+operator+" context.n",
		"context.s.contains("+word+")", "context.s.containsAny("+list+")", "context.s.containsAll("+list+")",
		list+".containsAll(context.s)", list+".containsAny(context.s)", list+".contains(context.x)",
		"context.x == "+word, "context.x != "+word, "context.x like "+word,
		"principal in "+g.pick(`Group::"g"`, `Group::"g.h"`, `[Group::"g", Group::"g.h"]`, `Agent::"p"`),
		g.pick(`principal is Agent`, `principal is Human in Group::"g"`, `principal == Agent::"p"`),
		"action "+g.pick(`in Action::"tool"`, `== Action::"tool"`, `in Action::"tool.Bash"`, `in Action::"toolbox"`),
	)
}

func (g *generator) condition(depth int) string {
	if depth == 0 {
		return "(" + g.test() + ")"
	}
	a, b := g.condition(depth-1), g.condition(depth-1)
	return "(" + g.pick(a, b, "!"+a, a+" && "+b, b+" && "+a, a+" || "+b, b+" || "+a, "if "+a+" then "+b+" else "+g.condition(0)) + ")"
}

func (g *generator) rule() string {
	id := g.pick("r", "r", "r", "s")
	effect := g.pick("permit", "forbid", `@oversight("tools") forbid`, `@oversight("owner") forbid`)
	principal := g.pick("", "", `in Group::"g"`, `in Group::"g.h"`, `is Agent`)
	action := g.pick("", "", `in Action::"tool"`, `== Action::"tool.Bash"`, `in [Action::"tool.Bash", Action::"mcp"]`)
	text := fmt.Sprintf("@id(%q) %s (principal %s, action %s, resource)", id, effect, principal, action)
	for depth := range 3 {
		body := " { " + g.condition(depth) + " }"
		text += g.pick("", " when"+body, " unless"+body)
	}
	return text
}

// randomRequest returns a request whose members can be absent or have the wrong type.
func randomRequest(random *rand.Rand) *authz.Request {
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	members := []string{`"other":0`}
	for _, member := range [][2]string{
		{"n", pick("0", "1", "2", "3", "4", `"a"`, "")},
		{"s", pick(`[]`, `["a"]`, `["b"]`, `["a","b"]`, `["c"]`, `["a","d"]`, `"a"`, "")},
		{"x", pick(`"a"`, `"b"`, `"c"`, "1", "")},
		{"ok", pick("true", "false", "true", "false", "1", "")},
	} {
		if member[1] != "" {
			members = append(members, fmt.Sprintf("%q:%s", member[0], member[1]))
		}
	}
	return &authz.Request{
		PrincipalType: pick(authz.TypeAgent, authz.TypeHuman),
		Principal:     pick("p", "q"),
		Groups:        strings.Fields(pick("", "g", "g.h", "g g.h")),
		Action:        pick("tool", "tool.Bash", "tool.Bash", "tool.Edit", "toolbox", "mcp.a"),
		ResourceType:  authz.TypeResource,
		Resource:      "r",
		Arguments:     &authz.Arguments{JSON: []byte("{" + strings.Join(members, ",") + "}")},
	}
}

func TestNeutralChangesNeverNeedLess(t *testing.T) {
	random := rand.New(rand.NewPCG(97, 1))
	rank := map[string]int{Nobody: 0, Owner: 1, SecondPerson: 2, Refused: 3, Unknown: 3}
	proved := 0
	for range 1500 {
		g := &generator{choices: make([]int, 128)}
		for i := range g.choices {
			g.choices[i] = random.IntN(1 << 20)
		}
		old := g.rule()
		next := old
		for next == old {
			g.choices[random.IntN(g.used)] = random.IntN(1 << 20)
			g.used = 0
			next = g.rule()
		}
		// A forbid shows only beside a general permit, which would hide any other permit.
		general := `@id("all") permit (principal, action, resource)`
		if strings.Contains(old, "permit") {
			general = ""
		}
		before, after := ofRules(t, general, old), ofRules(t, general, next)
		if weakens(before.Compare(after, personName)) {
			continue
		}
		proved++
		for range 50 {
			req := randomRequest(random)
			was, _ := before.decide(req)
			is, _ := after.decide(req)
			if was == Unknown && is != Nobody {
				continue // the rule now matches where it failed
			}
			if rank[is] < rank[was] {
				t.Fatalf("%+v with %s went from %s to %s:\n%s\n%s", req, req.Arguments.JSON, was, is, old, next)
			}
		}
	}
	if proved < 400 {
		t.Errorf("only %d changes were neutral, so the test shows little", proved)
	}
}
