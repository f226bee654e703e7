package openid

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
)

// findClaim returns the claim with a name, or else the one at that path of dotted names. Names can
// contain dots too, as URLs and client IDs do, so the longest one wins.
func findClaim(claims map[string]any, path string) any {
	if claim, ok := claims[path]; ok {
		return claim
	}
	for dot := strings.LastIndex(path, "."); dot > 0; dot = strings.LastIndex(path[:dot], ".") {
		if inner, ok := claims[path[:dot]].(map[string]any); ok {
			return findClaim(inner, path[dot+1:])
		}
	}
	return nil
}

// accessTokenRoles returns the groups claim if it names Keycloak's roles, which by default are only
// in the access token. Other claims are not read there, because that token is meant for other services.
func (p *Provider) accessTokenRoles(ctx context.Context, m *metadata, raw, subject string) (any, error) {
	isRoles := strings.HasPrefix(p.GroupsClaim, "realm_access.") || strings.HasPrefix(p.GroupsClaim, "resource_access.")
	if !isRoles || strings.Count(raw, ".") != 2 {
		return nil, nil
	}
	var claims map[string]any
	token, err := m.Verifier(&oidc.Config{SkipClientIDCheck: true}).Verify(ctx, raw)
	if err == nil {
		err = token.Claims(&claims)
	}
	if err != nil {
		return nil, fmt.Errorf("access token: %w", err)
	}
	if token.Subject != subject || claims["azp"] != p.ClientID {
		return nil, errors.New("the access token was issued for another person or client")
	}
	return findClaim(claims, p.GroupsClaim), nil
}

// hasOverage reports whether claims has a marker in place of the groups claim.
func hasOverage(claims map[string]any, groupsClaim string) bool {
	distributed, _ := claims["_claim_names"].(map[string]any)
	return distributed[groupsClaim] != nil || groupsClaim == "groups" && (claims["hasgroups"] == true || claims["hasgroups"] == "true")
}

// parseGroups returns the sorted groups of a claim. The claim is absent, a string, a list of strings
// or of objects with a name, or a map from each role to the organizations that grant it (Zitadel).
func parseGroups(claim any) (groups []string, ok bool) {
	switch claim := claim.(type) {
	case nil:
	case string:
		groups = []string{claim}
	case []any:
		for _, item := range claim {
			if object, ok := item.(map[string]any); ok {
				item = object["name"]
			}
			name, ok := item.(string)
			if !ok {
				return nil, false
			}
			groups = append(groups, name)
		}
	case map[string]any:
		for role, value := range claim {
			grants, isObject := value.(map[string]any)
			if _, isBool := value.(bool); !isObject && !isBool {
				return nil, false
			}
			if len(grants) > 0 || value == true {
				groups = append(groups, role)
			}
		}
	default:
		return nil, false
	}
	slices.Sort(groups)
	return slices.Compact(groups), true
}
