package mcpgateway

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/access/connection"
	"github.com/creto-systems/creto/nhi"
)

// credentials authenticates a session's requests to its server.
type credentials struct {
	server  *ServerConfig
	callers *callers
	tokens  connection.Tokens
}

// header returns the header for a request, if there is one. rejected is the header's value that the
// server has just refused, or "".
func (c *credentials) header(ctx context.Context, out *outgoing, rejected string) (name, value string, refused *refusedError) {
	var token string
	var err error
	switch c.server.Auth {
	case authOAuth:
		token, err = accessToken(ctx, c.tokens, out.caller, c.server, strings.TrimPrefix(rejected, "Bearer "))
	case authCreto:
		token, err = c.signedToken(ctx, out)
	default:
		if name, value, err = c.server.credential(); err != nil {
			return "", "", &refusedError{reason: "the gateway cannot read the MCP server's key; its log has the cause", cause: err}
		}
		return name, value, nil
	}
	if err != nil {
		return "", "", &refusedError{reason: err.Error()}
	}
	return "Authorization", "Bearer " + token, nil
}

// signedToken returns a tool call's own token, and for other requests one that only names the caller.
func (c *credentials) signedToken(ctx context.Context, out *outgoing) (string, error) {
	if out.callToken != "" {
		return out.callToken, nil
	}
	operation := "mcp"
	if feature, _, _ := strings.Cut(out.method, "/"); feature == "resources" || feature == "prompts" || feature == "completion" {
		operation = "mcp." + c.server.Name + "." + out.method
	}
	resp, err := out.caller.filter(ctx, c.server.Name, operation)
	if err == nil && resp.GetIdentityToken() == "" {
		err = errors.New("the cluster issued no token for the MCP server")
	}
	return resp.GetIdentityToken(), err
}

// ready returns an error if a call would certainly fail for lack of credentials.
func (c *credentials) ready(ctx context.Context) (err error) {
	if c.server.Auth == authOAuth {
		_, err = accessToken(ctx, c.tokens, c.callers.of(ctx), c.server, "")
	}
	return err
}

// accessToken returns the OAuth token of the person for whom a caller acts.
func accessToken(ctx context.Context, tokens connection.Tokens, c *caller, server *ServerConfig, rejected string) (string, error) {
	person, err := nhi.ParseID(c.person)
	if err != nil {
		return "", fmt.Errorf("the MCP server %s needs a person's account, and this agent acts for no person", server.Name)
	}
	if c.unaccepted {
		return "", fmt.Errorf("the MCP server %s needs a person's account, and an administrator assigned this agent to its owner; "+
			"ask the owner to accept the agent at %s", server.Name, c.connectionsURL)
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return tokens.Token(ctx, c.tenant, person, server.oauthServer(), rejected)
}
