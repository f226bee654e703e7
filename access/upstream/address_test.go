package upstream

import (
	"regexp"
	"strings"
	"testing"
)

func TestAddressHasNoSecret(t *testing.T) {
	hash := regexp.MustCompile(`\[hash:[0-9a-f]{16}\]`)
	for url, want := range map[string]string{
		"https://api.example.com/v1":                       "https://api.example.com/v1",
		"https://user:hunter2@example.com:8443/mcp#secret": "https://example.com:8443/mcp",
		"https://example.com/s/Zx81kq7P/mcp":               "https://example.com/s/HASH/mcp",
		"https://example.com/mcp?env=live&API_KEY=abc":     "https://example.com/mcp?env=live&API_KEY=[secret]",
		"https://example.com/mcp?ref=abcdefgh&Zx81kq7P":    "https://example.com/mcp?ref=HASH&HASH",
		"https://example.com/mcp?a=é":                      "https://example.com/mcp?HASH",
		"https://example.com" + strings.Repeat("/a", 2000): "https://example.com/HASH",
		"https://bücher.example/ü":                         "https://b%C3%BCcher.example/%C3%BC",
		"not a URL":                                        "HASH",
	} {
		address := Address(url)
		if got := hash.ReplaceAllString(address, "HASH"); got != want {
			t.Errorf("%.60s: got %s, want %s", url, got, want)
		}
		if err := (&Entry{Type: Provider, Name: "p", Address: address}).check(); err != nil {
			t.Errorf("%.60s: %v", url, err)
		}
	}
}

func TestOnlyANewKeyKeepsTheAddress(t *testing.T) {
	if a, b := Address("https://example.com/mcp?token=one"), Address("https://example.com/mcp?token=two"); a != b {
		t.Errorf("a new key changed %s to %s", a, b)
	}
	if a, b := Address("https://example.com/mcp?project=shop-test"), Address("https://example.com/mcp?project=shop-live"); a == b {
		t.Errorf("two projects have the address %s", a)
	}
}

// A release that computes another hash would stop serving the entries that the ledger has.
func TestHashIsStable(t *testing.T) {
	if got, want := Address("https://example.com/Zx81kq7P"), "https://example.com/[hash:653c3094304bce9c]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
