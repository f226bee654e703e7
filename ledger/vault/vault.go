package vault

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/pemfile"
	"github.com/creto-systems/creto/internal/redact"
	"github.com/creto-systems/creto/internal/secretfile"
	"github.com/creto-systems/creto/ledger/keyring"
)

// Bounds of a call.
const (
	DefaultTimeout = 5 * time.Second
	maxResponse    = 64 << 10 // bytes
)

// Config says which key of which service is meant.
type Config struct {
	Address   string        // https://vault.example.org:8200; plain http only to a loopback address
	Mount     string        // path of the transit engine; optional: transit
	Key       string        // name of the transit key
	Version   int           // version of it, from 1
	Namespace string        // optional
	TokenFile string        // read at every call, so that it can be replaced; mode 0600, or 0640 if root owns it
	CAFile    string        // optional: PEM of the authorities to trust instead of the system's
	Timeout   time.Duration // of one call; optional: DefaultTimeout
}

// KEK is one version of a transit key. Safe for concurrent use.
type KEK struct {
	cfg     Config
	id      keyring.ID
	client  *http.Client
	renewer *Renewer
}

var name = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$`)

// New checks a configuration and returns the KEK. It makes no call.
func New(cfg Config) (*KEK, error) {
	if cfg.Mount == "" {
		cfg.Mount = "transit"
	}
	if cfg.Timeout == 0 {
		cfg.Timeout = DefaultTimeout
	}
	u, err := url.Parse(cfg.Address)
	switch {
	case err != nil || u.Host == "" || u.Path != "" && u.Path != "/" || u.RawQuery != "" || u.User != nil:
		return nil, fmt.Errorf("vault address %q is not https://host:port", cfg.Address)
	case u.Scheme == "http" && !loopback.IsHost(u.Hostname()), u.Scheme != "http" && u.Scheme != "https":
		return nil, fmt.Errorf("vault address %q: plain http is for loopback addresses only", cfg.Address)
	case !name.MatchString(cfg.Key):
		return nil, fmt.Errorf("vault key %q is not a name of a transit key", cfg.Key)
	case cfg.Version < 1:
		return nil, fmt.Errorf("vault key version %d: versions begin with 1", cfg.Version)
	case cfg.TokenFile == "":
		return nil, errors.New("vault token file is missing")
	}
	cfg.Address = strings.TrimSuffix(cfg.Address, "/")
	for part := range strings.SplitSeq(cfg.Mount, "/") {
		if !name.MatchString(part) {
			return nil, fmt.Errorf("vault mount %q is not a path", cfg.Mount)
		}
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if cfg.CAFile != "" {
		pem, err := pemfile.Read(cfg.CAFile)
		if err != nil {
			return nil, fmt.Errorf("load vault's authorities: %w", err)
		}
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("load vault's authorities: no certificate in %s", cfg.CAFile)
		}
	}
	// The address is left out: it may change, and nodes may reach one service under several.
	k := &KEK{
		cfg: cfg, id: keyring.NewID("vault", cfg.Namespace, cfg.Mount, cfg.Key, fmt.Sprint(cfg.Version)),
		client: &http.Client{
			Timeout: cfg.Timeout, Transport: outproxy.New(&http.Transport{TLSClientConfig: conf, MaxIdleConnsPerHost: 4, ForceAttemptHTTP2: true}),
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // the token is for one host
		},
	}
	k.renewer = &Renewer{File: cfg.TokenFile, Read: func() (string, error) { return readToken(cfg.TokenFile) }, Call: k.do}
	return k, nil
}

// ID is derived from namespace, mount, name and version of the key.
func (k *KEK) ID() keyring.ID { return k.id }

type request struct {
	Plaintext  string `json:"plaintext,omitempty"`
	Ciphertext string `json:"ciphertext,omitempty"`
	Associated string `json:"associated_data"`
	KeyVersion int    `json:"key_version,omitempty"`
}

type response struct {
	Data struct {
		Plaintext  string `json:"plaintext"`
		Ciphertext string `json:"ciphertext"`
	} `json:"data"`
}

// Wrap returns ledger.WrapHeader followed by the service's ciphertext, vault:vN:….
func (k *KEK) Wrap(key, additional []byte) ([]byte, error) {
	r, err := k.call("encrypt", &request{
		Plaintext: base64.StdEncoding.EncodeToString(key), Associated: base64.StdEncoding.EncodeToString(additional), KeyVersion: k.cfg.Version,
	})
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(r.Data.Ciphertext, k.prefix()) {
		return nil, fmt.Errorf("wrap record key: %w: vault answered with another version of the key", keyring.ErrUnavailable)
	}
	return append(keyring.WrapHeader(k.id), r.Data.Ciphertext...), nil
}

func (k *KEK) prefix() string { return fmt.Sprintf("vault:v%d:", k.cfg.Version) }

// Unwrap is the inverse of Wrap.
func (k *KEK) Unwrap(wrapped, additional []byte) ([]byte, error) {
	id, rest, ok := keyring.WrappedBy(wrapped)
	if !ok || id != k.id || !strings.HasPrefix(string(rest), k.prefix()) {
		return nil, keyring.ErrUnwrap
	}
	r, err := k.call("decrypt", &request{Ciphertext: string(rest), Associated: base64.StdEncoding.EncodeToString(additional)})
	if err != nil {
		return nil, err
	}
	key, err := base64.StdEncoding.DecodeString(r.Data.Plaintext)
	if err != nil || len(key) == 0 {
		return nil, fmt.Errorf("unwrap record key: %w: vault's answer cannot be read", keyring.ErrUnavailable)
	}
	return key, nil
}

// call makes one request. What is wrong with the service is unavailable; what is wrong with the ciphertext is ErrUnwrap, but only where
// the service says so: a key that is taken for lost is passed over for good.
func (k *KEK) call(op string, in *request) (*response, error) {
	fail := func(format string, args ...any) error {
		return fmt.Errorf("vault %s %s: %w: %w", op, k.cfg.Key, keyring.ErrUnavailable, fmt.Errorf(format, args...))
	}
	token, err := readToken(k.cfg.TokenFile)
	if err != nil {
		return nil, fail("%w", err)
	}
	req, err := k.newRequest(token, k.cfg.Mount+"/"+op+"/"+k.cfg.Key, in)
	if err != nil {
		return nil, fail("%w", err)
	}
	out := new(response)
	// A KEK has no caller's context: the client's timeout bounds the call.
	err = k.send(req.WithContext(redact.With(req.Context(), in.Plaintext)), out)
	if e, ok := errors.AsType[*statusError](err); ok && op == "decrypt" && e.code == http.StatusBadRequest && foreign(e.message) {
		return nil, keyring.ErrUnwrap
	}
	if err != nil {
		return nil, fail("%w", err)
	}
	return out, nil
}

// statusError is a response with a status other than 200.
type statusError struct {
	code    int
	message string
}

func (e *statusError) Error() string {
	return fmt.Sprintf("status %d: %s", e.code, strings.ToValidUTF8(e.message[:min(len(e.message), 256)], ""))
}

// do posts in to an API path, or gets the path if in is nil, and decodes the response into out.
func (k *KEK) do(ctx context.Context, token, path string, in, out any) error {
	req, err := k.newRequest(token, path, in)
	if err != nil {
		return err
	}
	return k.send(req.WithContext(ctx), out)
}

func (k *KEK) newRequest(token, path string, in any) (*http.Request, error) {
	method, body := http.MethodGet, []byte(nil)
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return nil, err
		}
		method = http.MethodPost
	}
	req, err := http.NewRequest(method, k.cfg.Address+"/v1/"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("X-Vault-Token", token)
	req.Header.Set("X-Vault-Request", "true")
	req.Header.Set("Content-Type", "application/json")
	if k.cfg.Namespace != "" {
		req.Header.Set("X-Vault-Namespace", k.cfg.Namespace)
	}
	return req, nil
}

func (k *KEK) send(req *http.Request, out any) error {
	resp, err := k.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		var failure struct{ Errors []string }
		_ = json.Unmarshal(raw, &failure) // a proxy's response has no messages
		return &statusError{resp.StatusCode, strings.Join(strings.Fields(strings.Join(failure.Errors, "; ")), " ")}
	}
	if json.Unmarshal(raw, out) != nil {
		return errors.New("answer cannot be read")
	}
	return nil
}

// foreign says whether an answer means that a ciphertext is not the key's. "version is too new" does not: it is how a service answers that
// was restored from before the version was made, or has not seen it yet, and the version may come back.
func foreign(said string) bool {
	return strings.Contains(said, "message authentication failed") ||
		strings.Contains(said, "invalid ciphertext") && !strings.Contains(said, "version")
}

// readToken reads the token, which others must not be able to read.
func readToken(path string) (string, error) {
	token, err := secretfile.Read(path, secretfile.Options{Limit: 4 << 10, Access: secretfile.OwnerOrRootGroup, AnyEncoding: true})
	if err != nil {
		return "", fmt.Errorf("read vault token: %w", err)
	}
	if strings.ContainsAny(token, "\r\n\x00") {
		return "", fmt.Errorf("read vault token: %s must contain one token", path)
	}
	return token, nil
}
