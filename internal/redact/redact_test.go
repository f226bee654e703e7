package redact

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"
)

func TestSecretsAreRemovedInEveryForm(t *testing.T) {
	const key = "n0123456789/abc+defghijklmnop=="
	secrets := append(InURL("https://ada:hunter2@mcp.example.com/s/0a1b2c3d4e5f6g7h/mcp?apiKey=q-secret&v=1"), key, "")
	for text, want := range map[string]string{
		"bad key " + key + ".":                        "bad key [redacted].",
		"bad key " + url.QueryEscape(key):             "bad key [redacted]",
		`"n0123456789\/abc+defghijklmnop=="`:          `"[redacted]"`,
		"starts with " + key[:14] + "...":             "starts with [redacted]...",
		`"line\` + key + `"`:                          `"line\n[redacted]"`,
		`"n0123456789\""`:                             `"[redacted]\""`,
		"Cannot POST /s/0a1b2c3d4e5f6g7h/mcp":         "Cannot POST [redacted]",
		"no user 0a1b2c3d4e5f6g7h, q-secret, hunter2": "no user [redacted], [redacted], [redacted]",
		"mcp.example.com has no /mcp at v=1":          "mcp.example.com has no /mcp at v=1",
	} {
		if got := secrets.Text(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestQuotesOfTheRequestAreRemoved(t *testing.T) {
	request := []byte(`{"content": "The rate for\nMaria M\u00fcller, DE89370400440532013000, is too high"}`)
	for text, want := range map[string]string{
		"Rate limit reached: 30000 TPM":                 "Rate limit reached: 30000 TPM",
		"invalid input 'maria Müller, DE8937040044...'": "invalid input '_ _, _...'",
		`input_value='M\u00FCller' or M%C3%BCller`:      "input_value='_' or _",
	} {
		if got := Quotes(text, request); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func FuzzSecrets(f *testing.F) {
	f.Add("key ", " is\nwrong")
	f.Add(`\`, `"`)
	const key = "n0123456789/abcdefghijklmnop"
	f.Fuzz(func(t *testing.T, before, after string) {
		encoded, _ := json.Marshal(before + key + after)
		if got := (Secrets{key}).Bytes(encoded); strings.Contains(string(got), key[1:]) || !json.Valid(got) {
			t.Errorf("%s: got %s, want valid JSON without the key", encoded, got)
		}
	})
}
