package bundle

import (
	"bytes"
	"encoding/pem"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/server/datadir"
)

// minSecret is the shortest run of bytes that is looked for as a secret: shorter ones would be found by chance.
const minSecret = 16

// Values of a setting: quoted, with escapes or within another string, or up to the next blank.
const (
	quoted = `\\*"(?:[^"\\\n]|\\[^"\n]|\\")*"|\\*'[^'\n]*'`
	value  = `(?:` + quoted + `|[^\s,}]+)`
	// The name before it, which may be part of a longer one (CRETO_PASSPHRASE), and be quoted, within another string too.
	sets = `\b\\*["']?\s*[=:]\s*`
)

// Patterns of what is a secret, or names a person, wherever it stands. Where a text has not one of the words of has, in whatever case,
// its pattern finds nothing and is not tried: patterns are slow on megabytes of log.
var redactions = []struct {
	what string
	has  []string
	re   regexp.Regexp
}{
	{"private key", []string{"private key-----"}, regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?-----END [A-Z ]*PRIVATE KEY-----`)},
	// One of which the beginning or the end was cut off.
	{"private key", []string{"private key-----"}, regexp.MustCompile(`(?:[A-Za-z0-9+/=]{8,}(?:\\[nr]|\s)*)+-----END [A-Z ]*PRIVATE KEY-----`)},
	{"private key", []string{"private key-----"}, regexp.MustCompile(`-----BEGIN [A-Z ]*PRIVATE KEY-----(?:(?:\\[nr]|\s)*[A-Za-z0-9+/=]{8,})*`)},
	{"age key", []string{"age-secret-key-1"}, regexp.MustCompile(`AGE-SECRET-KEY-1[0-9A-Z]+`)},
	{"token", tokentext.Prefixes, regexp.MustCompile(`(?:` + strings.Join(tokentext.Prefixes, "|") + `)[A-Za-z0-9_-]+`)},
	{"token", []string{"hvs.", "hvb.", "hvr."}, regexp.MustCompile(`\bhv[sbr]\.[A-Za-z0-9_-]{8,}`)}, // of Vault
	{"token", []string{"eyj"}, regexp.MustCompile(`\beyJ[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]*`)},
	{"secret", []string{"authorization"}, regexp.MustCompile(`(?i)authorization` + sets + `(?:\\*["'])?(?:basic|bearer|digest|token|negotiate)\s+[^\s"'\\,}]+`)},
	{"token", []string{"bearer "}, regexp.MustCompile(`(?i)bearer [A-Za-z0-9._~+/=-]+`)},
	// A phrase has blanks, and ends with its line.
	{"secret", []string{"passphrase", "password"}, regexp.MustCompile(`(?i)pass(?:phrase|word)\b:[ \t]+[^"'\\\s][^\n]*`)},
	{
		"secret", []string{"passphrase", "password", "passwd", "secret", "token", "authorization", "apikey", "api_key", "pin"},
		regexp.MustCompile(`(?i)[a-z0-9_.-]*(?:passphrase|password|passwd|secret|token|authorization|api_?key|pin)` + sets + value),
	},
	{"credentials", []string{"://"}, regexp.MustCompile(`://[^/\s:@]*:[^/\s@]+@`)},
	{"mail address", []string{"@"}, regexp.MustCompile(`[A-Za-z0-9._%+-]+@[A-Za-z0-9-]+(?:\.[A-Za-z0-9-]+)+`)},
}

// redactor takes secrets out of text: those of this node, in every usual spelling, and what looks like one. The path of the node's
// directory becomes DIR, that of its neighbours DIR/..: they may hold the name of a person.
type redactor struct {
	known []knownSecret
	dir   string
	count int // how often something was taken out
}

type knownSecret struct {
	what string
	text []byte
}

func newRedactor(c *datadir.Config) *redactor {
	r := &redactor{}
	if abs, err := filepath.Abs(c.DataDir); err == nil && len(abs) > 1 {
		r.dir = abs
	}
	for _, a := range c.Time.Anchors {
		for _, key := range redact.InURL(a.URL) {
			if len(key) >= minSecret/2 {
				r.known = append(r.known, knownSecret{"time.anchors", []byte(key)})
			}
		}
	}
	dirs := []string{c.Path(datadir.KeysDir), c.Path(datadir.SVIDDir)}
	if c.CADir != "" {
		dirs = append(dirs, c.Path(c.CADir))
	}
	// Files that the configuration names, wherever they lie.
	if c.APITLS.Key != "" {
		dirs = append(dirs, c.Path(c.APITLS.Key))
	}
	if c.Channels.ProxyCredentialsFile != "" {
		dirs = append(dirs, c.Path(c.Channels.ProxyCredentialsFile))
	}
	for _, k := range c.KEKs {
		names := []string{k.File}
		if k.Vault != nil {
			names = append(names, k.Vault.TokenFile)
		}
		if k.PKCS11 != nil {
			names = append(names, k.PKCS11.PINFile)
		}
		for _, n := range names {
			if n != "" {
				dirs = append(dirs, c.Path(n)) // a walk of a file is that file
			}
		}
	}
	for _, s := range c.Stripe {
		dirs = append(dirs, c.Path(s.KeyFile))
		if s.WebhookSecretFile != "" {
			dirs = append(dirs, c.Path(s.WebhookSecretFile))
		}
	}
	for _, dir := range dirs {
		_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return nil // what cannot be read cannot be in the bundle either
			}
			if info, err := d.Info(); err != nil || info.Size() > 64<<10 {
				return nil
			}
			b, err := os.ReadFile(path)
			if err != nil {
				return nil
			}
			r.learn(filepath.Base(path), path, b)
			return nil
		})
	}
	return r
}

// learn remembers the secrets of one file, as they are and as they are written.
func (r *redactor) learn(name, path string, content []byte) {
	if k, _, err := keyfile.Read(path, nil); err == nil {
		r.spell(name, k.Seed)
	}
	if block, _ := pem.Decode(content); block != nil {
		if strings.Contains(block.Type, "PRIVATE KEY") {
			r.spell(name, block.Bytes)
		}
		return // certificates are public
	}
	r.spell(name, content)
	r.spell(name, bytes.TrimSpace(content))
}

func (r *redactor) spell(name string, secret []byte) {
	if len(secret) < minSecret {
		return
	}
	for _, form := range redact.Encodings(secret) {
		r.known = append(r.known, knownSecret{name, []byte(form)})
	}
}

// redact returns text without what it knows and recognises.
func (r *redactor) redact(text []byte) []byte {
	for _, k := range r.known {
		if n := bytes.Count(text, k.text); n > 0 {
			text = bytes.ReplaceAll(text, k.text, []byte("[redacted: "+k.what+"]"))
			r.count += n
		}
	}
	lower := bytes.ToLower(text)
	for _, p := range redactions {
		if !slices.ContainsFunc(p.has, func(word string) bool { return bytes.Contains(lower, []byte(word)) }) {
			continue
		}
		text = p.re().ReplaceAllFunc(text, func([]byte) []byte {
			r.count++
			return []byte("[redacted: " + p.what + "]")
		})
	}
	if r.dir != "" {
		text = bytes.ReplaceAll(text, []byte(r.dir), []byte("DIR"))
		if parent := filepath.Dir(r.dir); len(parent) > 1 {
			text = bytes.ReplaceAll(text, []byte(parent+string(filepath.Separator)), []byte("DIR/../"))
		}
	}
	return text
}
