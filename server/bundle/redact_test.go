package bundle

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/server/datadir"
)

// What somebody may have written into a log comes out of no bundle: secrets in the spellings of configuration files, environments, headers,
// URLs and strings within strings, and keys of which a part was cut off.
func TestRedactorAttacks(t *testing.T) {
	dir := t.TempDir()
	outside := filepath.Join(t.TempDir(), "elsewhere")
	if err := os.Mkdir(outside, 0o700); err != nil {
		t.Fatal(err)
	}
	file := func(name, content string) string {
		path := filepath.Join(outside, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	kek := strings.Repeat("\x01\xfe", 16)
	cfg := &datadir.Config{DataDir: dir, KEKs: []datadir.KEKConfig{
		{File: file("kek", kek)}, {Vault: &datadir.VaultKEKConfig{TokenFile: file("vault", "opaque-token-of-the-vault\n")}},
		{PKCS11: &datadir.PKCS11KEKConfig{PINFile: file("pin", "a pin that is long enough\n")}},
	}, Stripe: []datadir.StripeConfig{{KeyFile: file("stripe", "rk_live_0123456789\n"), WebhookSecretFile: file("hook", "whsec_0123456789\n")}}}
	half := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("half of a key, "), 8))
	for _, tc := range []struct{ name, text, secret string }{
		{"environment", "CRETO_PASSPHRASE=hunter2 next=kept", "hunter2"},
		{"environment, quoted", `export VAULT_TOKEN="hunter2 and more" kept`, "hunter2"},
		{"YAML", "  password: correct horse battery\n  kept: 1", "horse"},
		{"JSON", `{"passphrase":"a \" hunter2","kept":1}`, "hunter2"},
		{"JSON in a JSON string", `{"msg":"got {\"password\":\"hunter2\"}","kept":1}`, "hunter2"},
		{"structured text", `msg=x secret=hunter2 kept=1`, "hunter2"},
		{"basic authorization", "Authorization: Basic aHVudGVyMg== kept", "aHVudGVyMg"},
		{"authorization in JSON", `{"authorization":"Basic aHVudGVyMg==","kept":1}`, "aHVudGVyMg"},
		{"bearer", "authorization: Bearer abc.def-ghi kept", "abc.def"},
		{"URL", "dial https://ada:hunter2@vault.internal:8200/ kept", "hunter2"},
		{"URL of a host without dots", "dial https://ada:hunter2@vault/ kept", "hunter2"},
		{"Vault's token", "renewed hvs.CAESIJlWh3_hunter2 kept", "hunter2"},
		{"session token", "cookie creto-session-a-hunter2 kept", "hunter2"},
		{"refresh token", "got creto-refresh-a_hunter2 kept", "hunter2"},
		{"JWT", "svid eyJhbGciOi.eyJzdWIiOiJz.aHVudGVyMg kept", "eyJzdWIi"},
		{"PIN", `PKCS11_PIN=1234 kept`, "1234"},
		{"end of a key", half[:64] + "\n" + half[64:] + "\n-----END EC PRIVATE KEY-----\nkept", half[64:80]},
		{"end of a key in JSON", `"pem":"` + half[:64] + `\n` + half[64:] + `\n-----END PRIVATE KEY-----\n","kept":1`, half[64:80]},
		{"beginning of a key", "kept\n-----BEGIN PRIVATE KEY-----\n" + half[:64] + "\n" + half[64:], half[64:80]},
		{"a KEK elsewhere, in base64", "kept " + base64.StdEncoding.EncodeToString([]byte(kek)), base64.StdEncoding.EncodeToString([]byte(kek))[:20]},
		{"a token in a file elsewhere", "kept opaque-token-of-the-vault", "opaque-token"},
		{"a key of Stripe's", "kept rk_live_0123456789", "0123456789"},
		{"a webhook's secret", "kept whsec_0123456789", "0123456789"},
		{"a PIN in a file elsewhere", "kept: a pin that is long enough", "long enough"},
		{"mail", "who=ada@example.org kept", "example.org"},
	} {
		r := newRedactor(cfg)
		got := string(r.redact([]byte(tc.text)))
		if strings.Contains(got, tc.secret) || r.count == 0 {
			t.Errorf("%s: got %q", tc.name, got)
		}
		if !strings.Contains(got, "kept") {
			t.Errorf("%s: got %q, from which more was taken than the secret", tc.name, got)
		}
	}
	for _, text := range []string{
		"passphrase_file: /etc/creto/passphrase", "token_file: /etc/creto/token", `creto_calls_total{method="Submit",code="OK"} 7`, "spin 7", "2 secrets were taken out",
	} {
		if got := string(newRedactor(cfg).redact([]byte(text))); got != text {
			t.Errorf("%q became %q", text, got)
		}
	}
}

// A bundle is bounded whatever it is given, and of what is cut no half line is left.
func TestBundleIsBounded(t *testing.T) {
	const bound = 64 << 10
	line := "password=" + strings.Repeat("x", 90) + "\n"
	var out bytes.Buffer
	m, err := Write(t.Context(), Config{
		Config: datadir.Config{DataDir: t.TempDir()}, Log: bytes.Repeat([]byte(line), 2*bound/len(line)), Now: time.Now(), MaxFile: bound,
	}, &out)
	if err != nil {
		t.Fatal(err)
	}
	total := 0
	for _, f := range m.Files {
		if f.Size > bound {
			t.Errorf("%s has %d bytes, want at most %d", f.Name, f.Size, bound)
		}
		total += f.Size
	}
	if out.Len() > total+1<<20 || m.Redacted == 0 {
		t.Errorf("got %d bytes of %d, %d redacted", out.Len(), total, m.Redacted)
	}
	if got := lastLines([]byte("rd=hunter2\nnext")); string(got) != "next" {
		t.Errorf("got %q, want only whole lines", got)
	}
}
