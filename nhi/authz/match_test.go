package authz

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// Random policies and requests, with missing and wrongly typed attributes, get Cedar's verdict
// from the matchers and from the interpreter.
func TestMatchersEqualCedar(t *testing.T) {
	lane.Volume(t)
	rng := rand.New(rand.NewPCG(19, 1))
	pick := func(l ...string) string { return l[rng.IntN(len(l))] }
	key := func() string { return pick("a", "a", "b", "b", "c", KeyChainDepth, KeyPurpose, KeyRootHuman) }
	operand := func() string {
		return pick("0", "1", "2", "-1", `""`, `"x"`, `"xy"`, "true", "false", `Human::"h"`, "[1]", "context."+key())
	}
	var expression func(depth int) string
	expression = func(depth int) string {
		attribute := "context." + key()
		switch n := rng.IntN(7 + 4*depth); {
		case n < 2:
			return attribute + pick("==", "!=", "<", "<=", ">", ">=") + operand()
		case n == 2:
			return operand() + pick("==", "<") + attribute
		case n == 3:
			return pick("context", "context", attribute) + " has " + key() + pick("", "", ".a")
		case n == 4:
			return attribute + " like " + pick(`"x*"`, `"*"`, `""`, `"*y"`)
		case n == 5:
			return "[" + pick("", operand(), operand()+","+operand()) + "].contains(" + attribute + ")"
		case n == 6:
			other := operand()
			return pick(attribute, attribute+".a", "true", "false", attribute+pick("+", "- ", "*")+other+"<-"+attribute,
				attribute+pick(".contains(", ".containsAll(", ".containsAny(")+other+")", attribute+".isEmpty()",
				"(if "+attribute+" then context else {a:"+other+"})"+pick(".a", " has b"),
				pick("principal", attribute)+pick(" is Human", " is Human in "+other, " in "+other), "decimal("+attribute+").lessThan(decimal(\"1.0\"))")
		case n%3 == 0:
			return "!(" + expression(depth-1) + ")"
		}
		return "(" + expression(depth-1) + ")" + pick("&&", "||") + "(" + expression(depth-1) + ")"
	}
	values := []Value{
		Long(-1), Long(0), Long(1), Long(2), String(""), String("x"), String("xy"), Bool(true), Bool(false),
		Set(Long(1)), Record(map[string]Value{"a": Bool(true)}),
	}
	direct, failed := 0, 0
	for range 30 {
		var text strings.Builder
		effect := pick("permit", "forbid") // one effect, so that the verdict names every match
		for n := 0; n < 150; {
			policy := fmt.Sprintf(`@id("p%d")%s(principal%s,action%s,resource%s)`, n, effect,
				pick("", "", "", `==Agent::"x"`, ` in Group::"x"`, ` is Human in Group::"y"`),
				pick("", "", "", `==Action::"x"`, ` in Action::"x"`),
				pick("", "", "", `==Account::"x"`, ` in Account::"x"`, ` is Resource in Account::"y"`))
			for range rng.IntN(3) {
				policy += pick("when", "unless") + "{" + expression(rng.IntN(3)) + "}"
			}
			if _, err := Compile(Bundle{Hard: []byte(policy + ";")}); err == nil { // it refuses some type errors
				text.WriteString(policy + ";\n")
				n++
			}
		}
		set := mustCompile(t, text.String(), "").hard
		for range 100 {
			req := &Request{
				PrincipalType: pick(TypeAgent, TypeHuman), Principal: pick("x", "y"), Groups: []string{pick("x", "y"), pick("x", "z")},
				Action:       pick("x", "x.y", "y"),
				ResourceType: pick(TypeAccount, TypeResource), Resource: pick("x", "y"), Accounts: []string{pick("x", "y", "z")},
				Chain:   Chain{Depth: rng.IntN(3), Purpose: pick("", "x"), RootHuman: pick("", "h")},
				Context: make(map[string]Value),
			}
			for range 4 {
				req.Context[pick("a", "b", "c")] = values[rng.IntN(len(values))]
			}
			ents, creq, sc := req.build()
			got, want := set.evaluate(sc, &cedarInput{req: req}), set.plain(ents, creq)
			if !sameVerdict(got, want) {
				t.Fatalf("request %+v:\ngot  %+v\nwant %+v\n%s", req, got, want, text.String())
			}
			interpreted := *req
			interpreted.Context, interpreted.Arguments = nil, &Arguments{JSON: []byte(jsonOf(Record(req.Context)))}
			if got := set.evaluate(sc, &cedarInput{req: &interpreted}); !sameVerdict(got, want) {
				t.Fatalf("arguments %s:\ngot  %+v\nwant %+v\n%s", interpreted.Arguments.JSON, got, want, text.String())
			}
			failed += len(got.errors)
			for i := range set.policies {
				p := &set.policies[i]
				if _, ok := p.conditions(req); ok && len(astOf(p.compiled).Conditions) > 0 {
					direct++
				}
			}
		}
	}
	if direct == 0 || failed == 0 {
		t.Errorf("got %d direct evaluations and %d errors, want both", direct, failed)
	}
}

func jsonOf(v Value) string {
	var parts []string
	switch v.kind {
	case kindSet:
		for _, e := range v.elems {
			parts = append(parts, jsonOf(e))
		}
		return "[" + strings.Join(parts, ",") + "]"
	case kindRecord:
		for name, f := range v.fields {
			parts = append(parts, fmt.Sprintf("%q:%s", name, jsonOf(f)))
		}
		return "{" + strings.Join(parts, ",") + "}"
	}
	return string(v.cedar().MarshalCedar())
}
