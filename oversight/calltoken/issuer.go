// Package calltoken signs the JWTs with which an API or an MCP server learns who calls it and what
// Creto allowed, and publishes their keys. docs/guides/call-tokens.md describes the claims.
package calltoken

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
)

// KeysRoute is the pattern under which an Issuer serves a tenant's public keys.
const KeysRoute = "GET " + tenantsPath + "{tenant}/jwks"

const tenantsPath = "/oauth/tenants/"

var (
	errNoOrigin = status.Error(codes.FailedPrecondition,
		"the cluster cannot sign tokens, because it has no URL to name as their issuer; set console.url in node.yaml on every node")
	errNoKey = status.Error(codes.Unavailable, "this node has no active log key to derive the signing key from; try again")
)

// Issuer signs tokens. It keeps no state, so all nodes have the same keys. Its errors are gRPC statuses.
type Issuer struct {
	// Origin returns the cluster's scheme and host, or "" if none is configured.
	Origin func() string
	// Secrets returns the seeds of the active log keys, oldest first. The oldest signs and all are
	// published, so receivers know the next key before a rotation retires the current one.
	Secrets func() ([][]byte, error)
	Now     func() time.Time
}

// Check returns an error if the cluster's configuration rules out tokens.
func (i *Issuer) Check() error {
	if i.Origin() == "" {
		return errNoOrigin
	}
	return nil
}

func (i *Issuer) url(tenant nhi.ID) string { return i.Origin() + tenantsPath + tenant.String() }

func (i *Issuer) sign(tenant nhi.ID, c *claims) (string, error) {
	keys, err := i.keys(tenant)
	if err != nil {
		return "", err
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: keys[0]}, new(jose.SignerOptions).WithType("JWT"))
	if err != nil {
		return "", err
	}
	c.Issuer = i.url(tenant)
	return jwt.Signed(signer).Claims(c).Serialize()
}

// keys returns a tenant's private keys. The first one signs.
func (i *Issuer) keys(tenant nhi.ID) ([]jose.JSONWebKey, error) {
	if err := i.Check(); err != nil {
		return nil, err
	}
	secrets, err := i.Secrets()
	if err != nil || len(secrets) == 0 {
		return nil, errNoKey
	}
	keys := make([]jose.JSONWebKey, len(secrets))
	for n, secret := range secrets {
		private, err := deriveKey(secret, tenant)
		if err != nil {
			return nil, err
		}
		keys[n] = jose.JSONWebKey{Key: private, Algorithm: string(jose.ES256), Use: "sig"}
		thumbprint, err := keys[n].Thumbprint(crypto.SHA256)
		if err != nil {
			return nil, err
		}
		keys[n].KeyID = base64.RawURLEncoding.EncodeToString(thumbprint)
	}
	return keys, nil
}

// deriveKey samples a P-256 key by rejection (FIPS 186-5, A.2.2). One in 2^32 candidates is out of range.
func deriveKey(secret []byte, tenant nhi.ID) (key *ecdsa.PrivateKey, err error) {
	for attempt := range 4 {
		var scalar []byte
		if scalar, err = hkdf.Key(sha256.New, secret, nil, fmt.Sprintf("creto/call-token/v1/%s/%d", tenant, attempt), 32); err != nil {
			break
		}
		if key, err = ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar); err == nil {
			break
		}
	}
	return key, err
}

// ServeHTTP serves KeysRoute. Every ID has keys, so that strangers do not learn which tenants exist.
func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	tenant, err := nhi.ParseID(r.PathValue("tenant"))
	if err != nil {
		http.Error(w, fmt.Sprintf("%.64q is not a tenant ID", r.PathValue("tenant")), http.StatusNotFound)
		return
	}
	keys, err := i.keys(tenant)
	if err != nil {
		code := http.StatusServiceUnavailable
		if status.Code(err) == codes.FailedPrecondition {
			code = http.StatusNotFound
		}
		http.Error(w, status.Convert(err).Message(), code)
		return
	}
	for n := range keys {
		keys[n] = keys[n].Public()
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "max-age=300")
	// RFC 7517 allows further members. These tell a person what to configure in a receiver.
	_ = json.NewEncoder(w).Encode(map[string]any{"issuer": i.url(tenant), "jwks_uri": i.url(tenant) + "/jwks", "keys": keys})
}
