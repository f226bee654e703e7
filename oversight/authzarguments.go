package oversight

import (
	"cmp"
	"errors"
	"strings"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// KeyParsed is the context key that describes the input of an erasable tool.* action.
const KeyParsed = "parsed"

// keyMCPParsed is KeyParsed for an mcp.* action. Released rules can read a tool's own argument "parsed".
const keyMCPParsed = "mcp_parsed"

var errNoArguments = errors.New("an erasable action cannot be evaluated without its arguments")

// ArgumentsRequest is ActionRequest for an erasable action. The caller has checked that the arguments
// are canonical and have the action's digest. The request keeps them.
func ArgumentsRequest(agent nhi.ID, typ registry.Type, a *kind.Action, arguments []byte, chain *registry.Chain, ancestors func(account nhi.ID) []nhi.ID) (authz.Request, error) {
	params, err := a.Check()
	switch {
	case err != nil:
		return authz.Request{}, err
	case !a.Erasable():
		return authz.Request{}, errors.New("the action is not erasable, so it has no arguments")
	case len(arguments) == 0:
		return authz.Request{}, errNoArguments
	case authz.IsSandboxAction(a.Operation): // the rules for egress read only a plain context
		plain, err := kind.PlainParameters(arguments)
		if err == nil {
			params, err = kind.ParseParameters(plain)
		}
		if err != nil {
			return authz.Request{}, &kind.InvalidError{Field: "arguments", Reason: "of a sandbox's action exceed the limits of plain parameters"}
		}
		arguments = []byte("{}")
	}
	req, err := policyRequest(agent, typ, a, params, chain, ancestors)
	if err != nil {
		return authz.Request{}, err
	}
	req.Arguments = &authz.Arguments{JSON: arguments, Digest: a.Arguments}
	return req, nil
}

// AddParsed lets policies read the result of parse as context.parsed, if the request is for an
// erasable tool.* action, or as context.mcp_parsed for an mcp.* action. parse runs only when a policy
// first reads that key, so the request is then not safe for concurrent use.
func AddParsed(req *authz.Request, parse func(*authz.Request) (authz.Value, bool)) {
	key := KeyParsed
	switch {
	case req.Arguments == nil:
		return
	case strings.HasPrefix(req.Action, "mcp.") && cmp.Or(req.Arguments.Level, level.Supported) >= level.CallOrigins:
		key = keyMCPParsed
	case !isTool(req.Action):
		return
	}
	if parse == nil { // the key is still reserved
		parse = func(*authz.Request) (authz.Value, bool) { return authz.Value{}, false }
	}
	var parsed authz.Value
	var done, ok bool
	once := func(req *authz.Request) (authz.Value, bool) { // several policies can be asked about one call
		if !done {
			parsed, ok = parse(req)
			done = true
		}
		return parsed, ok
	}
	req.Arguments.Derived = map[string]func(*authz.Request) (authz.Value, bool){key: once}
}

func isTool(operation string) bool { return strings.HasPrefix(operation, "tool.") }

// imitatesParser reports whether plain parameters could pass for the server's context.parsed. Other
// parameters with that name stay valid for released clients.
func imitatesParser(operation string, params map[string]any) bool {
	parsed, _ := params[KeyParsed].(map[string]any)
	return isTool(operation) && parsed["understood"] != nil
}
