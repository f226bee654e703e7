package mcpgateway

import (
	"strings"
	"testing"
)

func TestToolServer(t *testing.T) {
	entry := func(text string) *ServerConfig {
		if strings.HasPrefix(text, "https://") {
			return &ServerConfig{URL: text}
		}
		words := strings.Fields(text)
		if name, value, ok := strings.Cut(words[0], "="); ok {
			return &ServerConfig{Env: map[string]string{name: value}, Command: words[1:]}
		}
		return &ServerConfig{Command: words}
	}
	const first, second = "Zq8x1Kv7Lm2Pw9Rt", "Hn4c6Bd3Fs5Gy0Ju"
	for template, same := range map[string]bool{
		"https://a.example.com/mcp?api_key=%":       true,
		"server --token %":                          true,
		"server --token=%":                          true,
		"server --header Authorization:%":           true,
		"server postgres://bot:%@db.example.com/db": true,
		"API_TOKEN=% server":                        true,
		"DB=postgres://bot:%@db.example.com server": true,
		"https://a.example.com/%/mcp":               false, // a key, or a project
		"https://a.example.com/mcp?project=%":       false,
		"server https://a.example.com/%":            false,
	} {
		a, b := entry(strings.Replace(template, "%", first, 1)).ToolServer(), entry(strings.Replace(template, "%", second, 1)).ToolServer()
		if (a.ID == b.ID) != same || (a.Address == b.Address) != same || strings.Contains(a.Address, first[:8]) {
			t.Errorf("%s: got %q and %q, want no key, and one server: %t", template, a.Address, b.Address, same)
		}
	}
	for _, template := range []string{"https://%.example.com", "https://a.example.com/?env=%", "server --env %", "MODE=% server"} {
		a, b := entry(strings.Replace(template, "%", "test", 1)).ToolServer(), entry(strings.Replace(template, "%", "live", 1)).ToolServer()
		if a.ID == b.ID || !strings.Contains(b.Address, "live") {
			t.Errorf("%s: got %q and %q, want two servers whose addresses show the difference", template, a.Address, b.Address)
		}
	}
}
