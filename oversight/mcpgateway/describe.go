package mcpgateway

import (
	"strings"

	"github.com/creto-systems/creto/access/upstream"
)

// Describe returns the ledger's entry for a server with a URL. A node serves the server only if the
// result equals that entry, so it must be the same in every release.
func (s *ServerConfig) Describe() upstream.Entry {
	var settings []string
	if s.Auth != "" {
		settings = append(settings, "auth "+s.Auth)
	}
	if s.OAuth != nil && s.OAuth.Issuer != "" { // it gets the client's secret
		settings = append(settings, "issuer "+upstream.Address(s.OAuth.Issuer))
	}
	return upstream.Entry{Type: upstream.MCPServer, Name: s.Name, Address: upstream.Address(s.URL), Settings: strings.Join(settings, ", ")}
}

// DescribeFile returns the entry of each server in a node's configuration file, in order.
func DescribeFile(path string) (entries []upstream.Entry, _ error) {
	c, err := LoadNodeConfig(path)
	if err != nil {
		return nil, err
	}
	for i := range c.Servers {
		entries = append(entries, c.Servers[i].Describe())
	}
	return entries, nil
}
