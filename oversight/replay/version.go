package replay

import (
	"bytes"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// version is a compiled policy.
type version struct {
	engine    *authz.Engine
	chains    []byte
	totals    []kind.Total
	asksOwner bool
	text      ruleText
}

// ruleText says what Cedar text can read.
type ruleText struct {
	attributes    []string
	namesAccounts bool
	namesGroups   bool
}

func compile(b authz.Bundle) (v *version, err error) {
	v = &version{chains: b.Chains}
	if v.engine, err = authz.Compile(b); err != nil {
		return nil, err
	}
	if v.totals, err = kind.DecodeTotals(b.Totals); err != nil {
		return nil, err
	}
	v.asksOwner = slices.Contains(v.engine.Chains(), kind.OwnerChain) && oversight.LeftToOwner(&authz.Decision{Chains: []string{kind.OwnerChain}}, b.Chains)
	v.text.add(b.Hard)
	v.text.add(b.Soft)
	return v, nil
}

// add reads text that is known to compile.
func (t *ruleText) add(text []byte) {
	t.namesAccounts = t.namesAccounts || bytes.Contains(text, []byte(authz.TypeAccount))
	t.namesGroups = t.namesGroups || bytes.Contains(text, []byte(authz.TypeGroup+"::"))
	rules, _ := cedar.NewPolicyListFromBytes("", text)
	for _, rule := range rules {
		for _, condition := range (*ast.Policy)(rule.AST()).Conditions {
			ast.Inspect(ast.NewNode(condition.Body), func(n ast.IsNode) bool {
				switch n := n.(type) {
				case ast.NodeTypeAccess:
					t.attributes = append(t.attributes, string(n.Value))
				case ast.NodeTypeHas:
					t.attributes = append(t.attributes, string(n.Value))
				}
				return true
			})
		}
	}
	slices.Sort(t.attributes)
	t.attributes = slices.Compact(t.attributes)
}

// answer is a policy's decision about a call.
type answer struct {
	authz.Decision
	outcome policy.Outcome
	shares  []share // what the call adds to the running totals

	missing     Reason // an input that the decision needs and the source lacks
	doubt       Reason // an input that may have had another value on the server
	readParsed  bool
	plainTotals bool // the digest covers the values of totals
}

// decide evaluates a call without counting it.
func (v *version) decide(c *call, t *totals) (a answer) {
	req := c.req
	if req.Arguments != nil {
		req.Arguments = new(*req.Arguments)
		oversight.AddParsed(&req, func(r *authz.Request) (authz.Value, bool) {
			a.readParsed = true
			return toolinput.Parse(r)
		})
	}
	if c.lacksArguments() {
		v.watchArguments(c, &req, &a)
	}
	if !c.exactAccounts && (v.text.namesAccounts || c.guardText.namesAccounts) ||
		!c.exactGroups && (v.text.namesGroups || c.guardText.namesGroups) {
		a.doubt = MovedAccount
	}
	epochs := authz.Epochs{Policy: c.Epochs.Policy, Entities: c.Epochs.Entities, Revocation: c.Epochs.Revocation}
	if c.action == nil {
		a.Decision = v.engine.Decide(&req, nil, c.Guards, epochs)
	} else if t.read(v, c, &req, &a) {
		a.Decision = oversight.DecideAction(v.engine, v.chains, &req, nil, c.Guards, epochs)
		a.Policies = oversight.DecidingRules(c.action, &a.Decision)
	}
	switch {
	case a.Outcome == authz.Deny:
		a.outcome = policy.Deny
	case a.Outcome == authz.Allow:
		a.outcome = policy.Allow
	case c.action != nil && oversight.LeftToOwner(&a.Decision, v.chains):
		a.outcome = policy.Confirm
	default:
		a.outcome = policy.Approval
	}
	return a
}

// watchArguments replaces absent arguments with context keys that record whether anything reads them.
func (v *version) watchArguments(c *call, req *authz.Request, a *answer) {
	if authz.IsSandboxAction(req.Action) { // its rules read a plain context
		a.missing = MissingArguments
	}
	read := func(*authz.Request) (authz.Value, bool) {
		a.missing = MissingArguments
		return authz.Value{}, false
	}
	keys := map[string]func(*authz.Request) (authz.Value, bool){"": read} // for a rule that reads the whole context
	for _, name := range slices.Concat(v.text.attributes, c.guardText.attributes) {
		keys[name] = read
	}
	for _, t := range v.totals {
		for _, field := range append([]string{t.Amount}, t.GroupBy...) {
			name, _, _ := strings.Cut(field, ".")
			keys[name] = read
		}
	}
	for _, reserved := range []string{authz.KeyApproval, authz.KeyChainDepth, authz.KeyPurpose, authz.KeyRootHuman} {
		delete(keys, reserved)
	}
	req.Arguments.Derived = keys
}
