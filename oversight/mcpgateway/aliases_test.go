package mcpgateway

import (
	"slices"
	"testing"
)

func TestLoopbackHasOneName(t *testing.T) {
	a, b := ServerConfig{URL: "http://127.0.0.1:8000/mcp"}, ServerConfig{URL: "http://localhost:8000/mcp"}
	if a.Endpoint() != b.Endpoint() {
		t.Errorf("got %s and %s, want one endpoint", a.Endpoint(), b.Endpoint())
	}
}

func TestAliases(t *testing.T) {
	for url, same := range map[string]bool{
		"https://pay.example.com/mcp":        true,
		"https://PAY.example.com.:443/mcp/":  true,
		"https://pay.example.com:0443/mcp":   true,
		"http://pay.example.com/a/../%6dcp":  true,
		"https://pay.example.com/mcp?user=b": true,
		"https://pay.example.com:8443/mcp":   false,
		"https://pay.example.com/wiki":       false,
		"https://wiki.example.com/mcp":       false,
	} {
		c := Config{Servers: []ServerConfig{
			{Name: "pay", URL: "https://pay.example.com/mcp"}, {Name: "other", URL: url},
			{Name: "a", Command: []string{"a"}}, {Name: "b", Command: []string{"b"}},
		}}
		got := c.aliases()
		linked := len(got) == 2 && slices.Equal(got["pay"], []string{"other"}) && slices.Equal(got["other"], []string{"pay"})
		if linked != same || !same && len(got) > 0 {
			t.Errorf("%s: got the aliases %v, want the same server: %t", url, got, same)
		}
	}
}
