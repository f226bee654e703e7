package cmdenv

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi/registry"
)

// ResolveScopes parses --scope flags and resolves the account names in them.
func ResolveScopes(ctx context.Context, env *Env, texts []string) ([]registry.Scope, error) {
	scopes, err := parseScopes(ctx, env, texts)
	for i := 0; err == nil && i < len(scopes); i++ {
		scopes[i].Resource, err = ResolveResource(ctx, env, scopes[i].Resource)
	}
	return scopes, err
}

// FormatScope writes a scope for people.
func FormatScope(s registry.Scope) string {
	text := strings.Join(s.Actions, ",") + " on " + s.Resource
	for _, meter := range SortedKeys(s.Caps) {
		text += fmt.Sprintf(" ≤%d %s", s.Caps[meter], meter)
	}
	return text
}

// parseScopes parses ACTION[,ACTION…]:RESOURCE[:METER=MAX…].
func parseScopes(ctx context.Context, env *Env, texts []string) ([]registry.Scope, error) {
	var out []registry.Scope
	for _, t := range texts {
		actions, rest, ok := strings.Cut(t, ":")
		if !ok || actions == "" || rest == "" {
			return nil, exit.UsageError(fmt.Errorf("--scope %q is not ACTION[,ACTION…]:RESOURCE[:METER=MAX…]", t))
		}
		s := registry.Scope{Actions: strings.Split(actions, ","), Caps: make(map[string]uint64)}
		parts := strings.Split(rest, ":")
		end := len(parts)
		for end > 1 && strings.Contains(parts[end-1], "=") {
			end--
		}
		s.Resource = strings.Join(parts[:end], ":")
		caps, err := env.ParseQuantities(ctx, parts[end:])
		if err != nil {
			return nil, err
		}
		for _, q := range caps {
			s.Caps[q.Meter] = q.N
		}
		slices.Sort(s.Actions)
		out = append(out, s)
	}
	return out, nil
}
