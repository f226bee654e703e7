package connection

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// The hosts of authorization endpoints that need other parameters than the standard ones.
var (
	googleHosts = []string{"accounts.google.com"}
	entraHosts  = []string{"login.microsoftonline.com", "login.microsoftonline.us", "login.partner.microsoftonline.cn"}
)

// fixedParameters protect the consent, or have their own setting.
var fixedParameters = []string{
	"client_id", "client_secret", "code_challenge", "code_challenge_method", "redirect_uri", "request",
	"request_uri", "response_mode", "response_type", "scope", "state",
}

func checkParameters(parameters map[string]string) error {
	for _, name := range fixedParameters {
		if _, ok := parameters[name]; ok {
			return fmt.Errorf("oauth.parameters cannot change %s; remove it", name)
		}
	}
	return nil
}

// parameters returns the optional parameters of an authorization request.
func (d *discovery) parameters(server Server) map[string]string {
	p := map[string]string{"resource": d.resource}
	if slices.Contains(d.scopes, offlineAccess) {
		p["prompt"] = "consent" // OpenID Connect Core, section 11
	} else {
		// Google's way to ask for a refresh token. Others must ignore it (RFC 6749, section 3.1).
		p["access_type"] = "offline"
	}
	switch {
	case hasHost(d.AuthorizationEndpoint, googleHosts):
		// Without the prompt, only a person's first consent gives a refresh token.
		p["access_type"], p["prompt"] = "offline", "consent"
	case hasHost(d.AuthorizationEndpoint, entraHosts):
		// Where only admins can consent, the prompt blocks people even after an admin's consent.
		delete(p, "prompt")
		// The scopes select the token's audience, and Entra ID refuses a resource that differs. That
		// check must stay while the MCP server chooses the scopes.
		if len(server.Scopes) > 0 {
			delete(p, "resource")
		}
	}
	maps.Copy(p, server.Parameters)
	maps.DeleteFunc(p, func(_, value string) bool { return value == "" })
	return p
}

func hasHost(address string, hosts []string) bool {
	u, err := url.Parse(address)
	return err == nil && slices.Contains(hosts, strings.ToLower(u.Hostname()))
}

// refusesClient reports whether an OAuth error is about the client's credentials. The second code is
// GitHub's.
func refusesClient(code string) bool {
	return code == "invalid_client" || code == "incorrect_client_credentials"
}

// advice returns the end of an error's text, with the setting that can fix an OAuth error, or "".
func advice(server Server, code string) string {
	switch {
	case code == "invalid_target":
		return `; an operator can set oauth.scopes, and omit the resource with oauth.parameters: {resource: ""}`
	case code == "invalid_scope":
		return "; an operator must set oauth.scopes"
	case refusesClient(code) && server.ID != "":
		return "; an operator must check oauth.client_id and oauth.client_secret_file"
	}
	return ""
}
