package policy

import (
	"encoding/json"
	"fmt"
	"maps"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/sandbox/egress/effect"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
	"github.com/creto-systems/creto/sandbox/egress/target"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// sandboxAction returns the action of a sandbox as a node would ask about it: with the host and
// path in their normal forms, and with defaults for the rest of the context.
func sandboxAction(a Action) (Action, error) {
	var given map[string]json.RawMessage
	raw, err := json.Marshal(a.Parameters)
	if err == nil {
		err = json.Unmarshal(raw, &given)
	}
	if err != nil {
		return a, fmt.Errorf("the parameters of %s must be a JSON object", a.Operation)
	}
	context := map[string]any{authz.KeySandbox: 0, "template": "", "isolation": sandbox.UserspaceKernel.String()}
	switch a.Operation {
	case authz.ActionSecret:
		context["delivery"] = "proxy"
	case authz.ActionRequest:
		maps.Copy(context, map[string]any{"scheme": "https", "method": "GET", "path": "/", "websocket": false})
		fallthrough
	case authz.ActionConnect:
		context["port"] = 443
	}
	for key, value := range given {
		context[key] = value
	}
	if a.Operation != authz.ActionSecret {
		if a.Resource, err = target.Host(a.Resource); err != nil {
			return a, fmt.Errorf("the resource of %s: %w", a.Operation, err)
		}
		context["host"] = a.Resource
	}
	if path := ""; json.Unmarshal(given["path"], &path) == nil {
		if context["path"], err = target.Path(path); err != nil {
			return a, err
		}
	}
	if a.Operation == authz.ActionRequest && given["effect"] == nil {
		context["effect"] = expectedEffect(context)
	}
	if path, _ := context["path"].(string); given["git_repository"] == nil && !gitwire.InAPI(a.Resource, path) {
		if repository := gitwire.RepositoryOf(path); repository != "" {
			context["git_repository"] = repository
		}
	}
	a.Parameters = context
	return a, nil
}

// expectedEffect returns what a node would say about the request in a context.
func expectedEffect(context map[string]any) string {
	var req struct {
		Method, Host, Path string
		WebSocket          bool
	}
	text, _ := json.Marshal(context) // it was decoded from JSON
	_ = json.Unmarshal(text, &req)   // the policy reports a value of the wrong type
	return effect.Expected(req.Method, req.Host, req.Path, req.WebSocket)
}
