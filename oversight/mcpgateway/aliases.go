package mcpgateway

import (
	"cmp"
	"net/url"
	"path"
	"strings"

	"github.com/creto-systems/creto/internal/loopback"
)

// Endpoint identifies the server behind an entry's URL. It ignores the query, a final slash, the
// scheme and its default port, because a server usually answers the same with each. It is empty for a command.
func (s *ServerConfig) Endpoint() string {
	u, err := url.Parse(s.URL)
	if err != nil || u.Host == "" {
		return ""
	}
	port := strings.TrimLeft(u.Port(), "0")
	if port == "80" || port == "443" {
		port = ""
	}
	host := strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
	if loopback.IsHost(host) {
		host = "localhost"
	}
	return host + ":" + port + path.Clean(cmp.Or(u.Path, "/"))
}

// aliases returns, by name, the other entries that lead to the same server.
func (c *Config) aliases() map[string][]string {
	names := make(map[string][]string) // by endpoint
	aliases := make(map[string][]string)
	for _, s := range c.Servers {
		endpoint := s.Endpoint()
		if endpoint == "" {
			continue
		}
		for _, other := range names[endpoint] {
			aliases[s.Name] = append(aliases[s.Name], other)
			aliases[other] = append(aliases[other], s.Name)
		}
		names[endpoint] = append(names[endpoint], s.Name)
	}
	return aliases
}
