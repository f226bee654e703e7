// Package connection keeps the OAuth tokens with which the MCP gateway acts as a person at a server.
package connection

import (
	"context"

	"github.com/creto-systems/creto/nhi"
)

// Server is an MCP server that people connect to with OAuth.
type Server struct {
	Name, URL string
	Client
}

// Client is the oauth section of a server's entry. All of it is optional.
type Client struct {
	// ID is the client that an operator registered. Without it, Creto registers one (RFC 7591).
	ID string `yaml:"client_id"`
	// SecretFile is read on each use.
	SecretFile string `yaml:"client_secret_file"`
	// Scopes replace those that the server asks for.
	Scopes []string `yaml:"scopes"`
	// Issuer replaces the authorization server that the server names (RFC 9728).
	Issuer string `yaml:"issuer"`
	// Parameters are added to the authorization request. An empty value removes a parameter. The
	// value of resource also applies to token requests.
	Parameters map[string]string `yaml:"parameters"`
}

// Tokens supplies people's access tokens.
type Tokens interface {
	// Token returns a person's access token for a server, and refreshes it if needed. rejected is a
	// token that the server has just refused, or "". The error's text is fit for the person's agent.
	Token(ctx context.Context, tenant, person nhi.ID, server Server, rejected string) (string, error)
}

// NotConnectedError means that the person must consent, for the first time or again.
type NotConnectedError struct {
	Server string
	URL    string // of the page where they do so
}

func (e *NotConnectedError) Error() string {
	return "the user has not connected their account at " + e.Server + "; ask them to open " + e.URL
}
