package attest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/gowebpki/jcs"

	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	sampleTEE      = "sample"
	requestTimeout = 10 * time.Second
	maxQuote       = 2 << 20
)

// Config is the attestation section of a node's configuration file.
type Config struct {
	Service string `yaml:"service"` // URL of the REST API of Trustee's attestation service
	CAFile  string `yaml:"ca_file"` // replaces the system's roots
	Policy  string `yaml:"policy"`  // ID of the service's appraisal policy
	TEE     string `yaml:"tee"`     // such as snp or tdx; sample needs no hardware and proves nothing
	Agent   string `yaml:"agent"`   // URL of the REST API of the attestation agent on this machine
}

// Trustee is the Source that has Confidential Containers' attestation service appraise the node's
// machine. It does not go through the key broker, whose RCAR handshake dictates the runtime data and
// so cannot cover a receipt.
type Trustee struct {
	cfg    Config
	client *http.Client
}

// NewTrustee validates the configuration. It contacts no server.
func NewTrustee(cfg Config) (*Trustee, error) {
	switch {
	case !isURL(cfg.Service):
		return nil, errors.New("attestation.service must be an http or https URL")
	case cfg.TEE == "":
		return nil, errors.New("attestation.tee is required, such as snp, tdx or sample")
	case !isURL(cfg.Agent) && (cfg.TEE != sampleTEE || cfg.Agent != ""):
		return nil, errors.New("attestation.agent must be the URL of the attestation agent, such as http://127.0.0.1:8006")
	}
	transport := outproxy.New(&http.Transport{TLSClientConfig: &tls.Config{}, IdleConnTimeout: time.Minute})
	if cfg.CAFile != "" {
		pem, err := textfile.Read(cfg.CAFile, 1<<20)
		if err != nil {
			return nil, fmt.Errorf("attestation.ca_file: %w", err)
		}
		transport.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("attestation.ca_file %s has no PEM certificate", cfg.CAFile)
		}
	}
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Trustee{cfg: cfg, client: &http.Client{Transport: transport, Timeout: requestTimeout, CheckRedirect: noRedirect}}, nil
}

func isURL(s string) bool {
	u, err := url.Parse(s)
	return err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https")
}

// Collect implements Source. It does not verify the result; kind.Receipt.Satisfies does.
func (t *Trustee) Collect(ctx context.Context, r *kind.Receipt) (kind.Evidence, error) {
	data, err := r.RuntimeData()
	if err != nil {
		return kind.Evidence{}, err
	}
	quote, err := t.quote(ctx, data)
	if err != nil {
		return kind.Evidence{}, fmt.Errorf("get a quote from the attestation agent: %w", err)
	}
	body, err := json.Marshal(map[string]any{
		"policy_ids": []string{cmp.Or(t.cfg.Policy, "default")},
		"verification_requests": []any{map[string]any{
			"tee": t.cfg.TEE, "evidence": base64.RawURLEncoding.EncodeToString(quote),
			"runtime_data": map[string]any{"structured": data}, "runtime_data_hash_algorithm": "sha384",
		}},
	})
	if err != nil {
		return kind.Evidence{}, err
	}
	token, err := t.call(ctx, http.MethodPost, t.cfg.Service, "/attestation", body, kind.MaxToken)
	if err != nil {
		return kind.Evidence{}, fmt.Errorf("get a result from the attestation service: %w", err)
	}
	return kind.Evidence{Kind: kind.EvidenceEAR, Token: string(token)}, nil
}

// quote returns hardware evidence whose report data is the hash that the service will recompute.
func (t *Trustee) quote(ctx context.Context, data kind.RuntimeData) ([]byte, error) {
	text, err := json.Marshal(data)
	if err == nil {
		text, err = jcs.Transform(text)
	}
	if err != nil {
		return nil, err
	}
	sum := sha512.Sum384(text)
	if t.cfg.Agent == "" {
		return json.Marshal(map[string]any{"svn": "1", "report_data": sum[:]})
	}
	path := "/aa/evidence?encoding=base64&runtime_data=" + base64.RawURLEncoding.EncodeToString(sum[:])
	return t.call(ctx, http.MethodGet, t.cfg.Agent, path, nil, maxQuote)
}

func (t *Trustee) call(ctx context.Context, method, server, path string, body []byte, limit int) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(server, "/")+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := t.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	out, err := io.ReadAll(io.LimitReader(resp.Body, int64(limit)+1))
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("HTTP status %d: %.300q", resp.StatusCode, out)
	case len(out) > limit:
		return nil, fmt.Errorf("the response is larger than %d KiB", limit>>10)
	}
	return out, nil
}
