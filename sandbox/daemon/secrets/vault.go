package secrets

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/secretfile"
	"github.com/creto-systems/creto/internal/textfile"
	ledgervault "github.com/creto-systems/creto/ledger/vault"
)

const (
	vaultTimeout     = 10 * time.Second
	maxVaultResponse = 1 << 20
)

// VaultServer is a server that implements Vault's key/value API, such as Vault or OpenBao.
type VaultServer struct {
	Address   string `yaml:"address"`    // https, or http on loopback
	TokenFile string `yaml:"token_file"` // read for every request, so it can be replaced
	Namespace string `yaml:"namespace"`
	CAFile    string `yaml:"ca_file"` // replaces the system's roots
}

// VaultKey names one field of a key/value secret.
type VaultKey struct {
	Mount string `yaml:"mount"` // the default is secret
	Path  string `yaml:"path"`
	Field string `yaml:"field"`
	KV    int    `yaml:"kv"` // version of the engine: 1, or the default 2
}

type vault struct {
	address   *url.URL
	tokenFile string
	namespace string
	client    *http.Client
}

func openVault(cfg VaultServer, path func(string) string) (*vault, error) {
	u, err := url.Parse(cfg.Address)
	switch {
	case err != nil || u.Host == "" || u.User != nil || u.RawQuery != "":
		return nil, errors.New("address must be a URL such as https://vault.example.com:8200")
	case u.Scheme != "https" && (u.Scheme != "http" || !loopback.IsHost(u.Hostname())):
		return nil, errors.New("address must use https unless it is on loopback")
	case cfg.TokenFile == "":
		return nil, errors.New("token_file is required")
	}
	// The transport ignores HTTP_PROXY, and the client follows only redirects within the server,
	// because both would show the token to another host.
	transport := outproxy.New(&http.Transport{TLSClientConfig: &tls.Config{}, IdleConnTimeout: time.Minute})
	if cfg.CAFile != "" {
		pem, err := textfile.Read(path(cfg.CAFile), 1<<20)
		if err != nil {
			return nil, fmt.Errorf("ca_file: %w", err)
		}
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("ca_file %s has no PEM certificate", cfg.CAFile)
		}
	}
	client := &http.Client{Transport: transport, Timeout: vaultTimeout, CheckRedirect: func(r *http.Request, via []*http.Request) error {
		if r.URL.Scheme != u.Scheme || r.URL.Host != u.Host || len(via) > 3 {
			return http.ErrUseLastResponse
		}
		return nil
	}}
	return &vault{address: u, tokenFile: path(cfg.TokenFile), namespace: cfg.Namespace, client: client}, nil
}

func (v *vault) source(key VaultKey) (source, error) {
	key.Mount, key.KV = cmp.Or(key.Mount, "secret"), cmp.Or(key.KV, 2)
	path := strings.Trim(key.Mount, "/") + "/"
	if key.KV == 2 {
		path += "data/"
	}
	path += strings.Trim(key.Path, "/")
	switch {
	case v == nil:
		return nil, errors.New("set secrets.vault to the server that has this secret")
	case key.Path == "" || key.Field == "":
		return nil, errors.New("vault needs a path and a field")
	case key.KV != 1 && key.KV != 2:
		return nil, errors.New("vault.kv must be 1 or 2")
	case slices.ContainsFunc(strings.Split(path, "/"), func(s string) bool { return s == "" || s == "." || s == ".." }):
		return nil, fmt.Errorf("vault path %q has an empty or a dot segment", path)
	}
	return func(ctx context.Context) ([]byte, error) {
		body, err := v.get(ctx, path)
		if err == nil {
			body, err = parseField(body, key)
		}
		if err != nil {
			return nil, fmt.Errorf("read %s from Vault: %w", path, err)
		}
		return body, nil
	}, nil
}

// RenewToken keeps the Vault token alive until ctx ends, and logs a warning before the token ends.
// It returns at once if the store has no Vault server.
func (s *Store) RenewToken(ctx context.Context, log *slog.Logger) {
	if s == nil || s.vault == nil {
		return
	}
	renewer := ledgervault.Renewer{File: s.vault.tokenFile, Read: s.vault.readToken, Call: s.vault.call}
	_ = renewer.Run(ctx, log) // it fails only because ctx ends
}

func (v *vault) readToken() (string, error) {
	token, err := secretfile.Read(v.tokenFile, secretfile.Options{Limit: 16 << 10})
	if err != nil {
		return "", fmt.Errorf("token_file: %w", err)
	}
	if strings.ContainsFunc(token, isControl) {
		return "", fmt.Errorf("token_file %s must contain one token", v.tokenFile)
	}
	return token, nil
}

func (v *vault) get(ctx context.Context, path string) ([]byte, error) {
	token, err := v.readToken()
	if err != nil {
		return nil, err
	}
	return v.send(ctx, token, path, nil)
}

// call is send with a decoded response. It drops the errors of encoding/json, which can quote it.
func (v *vault) call(ctx context.Context, token, path string, in, out any) error {
	body, err := v.send(ctx, token, path, in)
	if err == nil && json.Unmarshal(body, out) != nil {
		return errors.New("the response is not that of Vault's token API")
	}
	return err
}

// send posts in to an API path, or gets the path if in is nil, and returns the body of a successful
// response. Its errors quote nothing that the server sent.
func (v *vault) send(ctx context.Context, token, path string, in any) (_ []byte, err error) {
	method, payload := http.MethodGet, []byte(nil)
	if in != nil {
		method = http.MethodPost
		if payload, err = json.Marshal(in); err != nil {
			return nil, err
		}
	}
	u := *v.address
	u.Path = strings.TrimSuffix(u.Path, "/") + "/v1/" + path
	req, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(payload))
	if err != nil {
		return nil, err
	}
	req.Header.Set("X-Vault-Token", token)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-Vault-Request", "true") // Vault Proxy can require it
	if v.namespace != "" {
		req.Header.Set("X-Vault-Namespace", v.namespace)
	}
	resp, err := v.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	switch code := resp.StatusCode; {
	case code == http.StatusForbidden:
		return nil, errors.New("permission denied; check the token, its policy and the namespace")
	case code == http.StatusNotFound:
		return nil, errors.New("not found or deleted; check mount, path and kv")
	case code/100 == 3:
		return nil, errors.New("the server redirects to another host or in a loop; set address to the active server or its load balancer")
	case code != http.StatusOK:
		return nil, fmt.Errorf("HTTP status %d", code)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxVaultResponse+1))
	if err == nil && len(body) > maxVaultResponse {
		err = errors.New("the response is larger than 1 MiB")
	}
	return body, err
}

// parseField drops the errors of encoding/json, which can quote the input.
func parseField(body []byte, key VaultKey) ([]byte, error) {
	// Version 2 nests the fields in a second object named data.
	path := append(slices.Repeat([]string{"data"}, key.KV), key.Field)
	for _, name := range path {
		var object map[string]json.RawMessage
		if json.Unmarshal(body, &object) != nil {
			return nil, fmt.Errorf("the response is not that of a version %d key/value engine", key.KV)
		}
		body = object[name]
	}
	var value string
	if json.Unmarshal(body, &value) != nil {
		return nil, fmt.Errorf("field %q is missing or is not a string", key.Field)
	}
	return []byte(value), nil
}
