package redact

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"math/rand/v2"
	"net/url"
	"strconv"
	"strings"
	"testing"
)

func TestSecretsAreRemovedInEveryForm(t *testing.T) {
	const key = "n0123456789/abc+defghijklmnop=="
	secrets := append(InURL("https://ada:hunter2@mcp.example.com/s/0a1b2c3d4e5f6g7h/mcp?apiKey=q-secret&v=1"), key, "", "x", "none", "anthropic-claude-proxy")
	for text, want := range map[string]string{
		"bad key " + key + ".":                        "bad key [redacted].",
		"bad key " + url.QueryEscape(key):             "bad key [redacted]",
		`"n0123456789\/abc+defghijklmnop=="`:          `"[redacted]"`,
		"starts with " + key[:10] + "...":             "starts with [redacted]...",
		"ends with ..." + key[12:]:                    "ends with ...[redacted]",
		`"line\` + key + `"`:                          `"line[redacted]"`,
		`"n0123456789\""`:                             `"[redacted]\""`,
		"Cannot POST /s/0a1b2c3d4e5f6g7h/mcp":         "Cannot POST /s/[redacted]/mcp",
		"no user 0a1b2c3d4e5f6g7h, q-secret, hunter2": "no user [redacted], [redacted], [redacted]",
		"mcp.example.com has no /mcp at v=1":          "mcp.example.com has no /mcp at v=1",
		"unknown anthropic-beta":                      "unknown anthropic-beta",
		"x is nonexistent, none is wrong":             "x is nonexistent, [redacted] is wrong",
	} {
		if got := secrets.Text(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// A server can encode what it quotes, and so can each proxy on the way.
func TestSecretsAreRemovedAfterAnyEscapes(t *testing.T) {
	inJSON := func(s string) string {
		text, _ := json.Marshal(s)
		return string(text[1 : len(text)-1])
	}
	escapers := []func(string) string{
		inJSON, url.PathEscape, html.EscapeString,
		func(s string) string { return strings.ReplaceAll(inJSON(s), "/", `\/`) },
		func(s string) string { return strings.Trim(strconv.QuoteToASCII(s+"."), `".`) },
	}
	encoders := []func([]byte) string{
		func(b []byte) string { return string(b) }, hex.EncodeToString, base64.StdEncoding.EncodeToString, base64.URLEncoding.EncodeToString,
	}
	random, alphabet := rand.New(rand.NewPCG(1, 2)), strings.Fields(`a b c d e f X Y Z 0 1 2 3 4 5 / + = & < > " \z ' @ ! ü`)
	for range 2000 {
		secret := "k"
		for range 8 + random.IntN(60) {
			secret += alphabet[random.IntN(len(alphabet))]
		}
		quoted := encoders[random.IntN(len(encoders))]([]byte(strings.Repeat("k", random.IntN(3)) + secret + "k"))
		for range random.IntN(maxEscapes + 1) {
			quoted = escapers[random.IntN(len(escapers))](quoted)
		}
		got := Secrets{secret}.Text("( " + quoted + " )")
		// What is left encodes the neighboring bytes, and can be escaped padding.
		before, after, found := strings.Cut(got, Mark)
		if !found || len(before) > len("( 6b6b") || len(after) > len("6b%25253D%25253D )")+2 {
			t.Fatalf("secret %s as %s: got %s, want only the mark", secret, quoted, got)
		}
	}
}

// A caller can make a provider quote any text, and knows how the provider's keys start.
func TestRemovalDoesNotConfirmAGuess(t *testing.T) {
	for known, secrets := range map[string]Secrets{
		"sk-ant-api03-":        {"sk-ant-api03-Pq7Wx2Lm9Zt4Rb8Nc3Vd6Hs1Jk5Fy0Ga"},
		"/api/v1/mcp/servers/": InURL("https://example.com/api/v1/mcp/servers/Pq7Wx2Lm9Zt4Rb8N/mcp"),
	} {
		for start := range len(known) {
			right, wrong := secrets.Text(known[start:]+"Pq"), secrets.Text(known[start:]+"Zz")
			if strings.TrimSuffix(right, "Pq") != strings.TrimSuffix(wrong, "Zz") {
				t.Errorf("got %s for a right guess and %s for a wrong one, want no difference", right, wrong)
			}
		}
	}
}

func TestSecretsWithinAValue(t *testing.T) {
	const quote, want = "refused Tr0ub4dor-and-3 at db.example.org", "refused [redacted] at db.example.org"
	for _, value := range []string{
		"Tr0ub4dor-and-3", "Bearer Tr0ub4dor-and-3", "postgres://app:Tr0ub4dor-and-3@db.example.org/shop",
		"Server=db.example.org;Password=Tr0ub4dor-and-3", `{"Authorization": "Bearer Tr0ub4dor-and-3"}`,
	} {
		if got := InValue(value).Text(quote); got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

func TestSecretThatLooksEscaped(t *testing.T) {
	const secret = `a<b\\c%41d`
	if got := (Secrets{secret}).Text(html.EscapeString(secret)); got != Mark {
		t.Errorf("got %s, want only the mark", got)
	}
}

func TestErrorKeepsItsCause(t *testing.T) {
	err := Secrets{"hunter2"}.Error(fmt.Errorf("send hunter2: %w", io.EOF))
	if err.Error() != "send [redacted]: EOF" || !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want io.EOF without the secret", err)
	}
}

func FuzzSecrets(f *testing.F) {
	f.Add("key ", " is\nwrong")
	f.Add(`\`, `"`)
	f.Add(`%5&#x2F;\ud83d\ude00`, `&amp%`)
	const key = "n0123456789/abcdefghijklmnop"
	f.Fuzz(func(t *testing.T, before, after string) {
		encoded, _ := json.Marshal(before + key + after)
		if got := (Secrets{key}).Bytes(encoded); strings.Contains(string(got), key[1:]) || !json.Valid(got) {
			t.Errorf("%s: got %s, want valid JSON without the key", encoded, got)
		}
		_ = InValue(before).Text(after) // it must not panic
	})
}
