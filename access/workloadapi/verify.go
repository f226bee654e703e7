package workloadapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json" // case-sensitive, and rejects duplicate names
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/nhi"
)

const (
	maxJWT       = 32 << 10 // bytes
	maxAudiences = 16
	// clockSkew is how far an issuer's clock may be ahead. Expiry has no allowance.
	clockSkew = time.Minute
)

var algorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

type trustKey struct {
	tenant nhi.ID
	issuer string
}

// verifier has the keys of each tenant's issuers.
type verifier map[trustKey]*keyCache

func newVerifier(issuers []Issuer) verifier {
	v := make(verifier)
	for _, i := range issuers {
		v[trustKey{i.Tenant, i.Issuer}] = newKeyCache(i.fetchKeys)
	}
	return v
}

func refuse(format string, args ...any) error {
	return &accessapi.Refusal{Message: fmt.Sprintf(format, args...)}
}

// verify checks a JWT's issuer, signature and lifetime. Errors other than refusals are temporary.
func (v verifier) verify(ctx context.Context, tenant nhi.ID, text string) (id workload.Identity, err error) {
	if len(text) > maxJWT {
		return id, refuse("the JWT is larger than %d bytes", maxJWT)
	}
	signed, err := jose.ParseSignedCompact(strings.TrimSpace(text), algorithms)
	if wrong, ok := errors.AsType[*jose.ErrUnexpectedSignatureAlgorithm](err); ok {
		return id, refuse("the JWT's algorithm %.20q is not allowed; the issuer must sign with RSA, ECDSA or EdDSA", wrong.Got)
	}
	if err != nil {
		return id, refuse("the subject token is not a signed JWT")
	}
	var standard jwt.Claims
	var all map[string]any
	payload := signed.UnsafePayloadWithoutVerification()
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.SetNumberType(json.UnmarshalJSONNumber)
	if json.Unmarshal(payload, &standard) != nil || decoder.Decode(&all) != nil {
		return id, refuse("the JWT's claims are malformed")
	}

	cache := v[trustKey{tenant, standard.Issuer}]
	if cache == nil {
		return id, refuse("the JWT's issuer %.200q is not trusted in this tenant; add it to workload_issuers in node.yaml", standard.Issuer)
	}
	header := signed.Signatures[0].Header
	keys, err := cache.get(ctx, header.KeyID)
	if err != nil {
		return id, fmt.Errorf("get the keys of issuer %s: %w", standard.Issuer, err)
	}
	if len(keys) == 0 {
		return id, refuse("the JWT's key ID %.100q is not among its issuer's public signing keys", header.KeyID)
	}
	if !slices.ContainsFunc(keys, func(key jose.JSONWebKey) bool {
		_, err := signed.Verify(key.Key)
		return err == nil && (key.Algorithm == "" || key.Algorithm == header.Algorithm)
	}) {
		return id, refuse("the JWT's signature is invalid")
	}

	if err := checkLifetime(&standard, time.Now()); err != nil {
		return id, err
	}
	if n := len(standard.Audience); n == 0 || n > maxAudiences {
		return id, refuse("the JWT has %d audiences; it needs 1 to %d", n, maxAudiences)
	}
	return workload.Identity{Issuer: standard.Issuer, Audiences: standard.Audience, Claim: func(name string) string { return claimText(all, name) }}, nil
}

func checkLifetime(c *jwt.Claims, now time.Time) error {
	stamp := func(d *jwt.NumericDate) string { return d.Time().UTC().Format(time.RFC3339) }
	if c.Expiry == nil {
		return refuse("the JWT has no expiry (exp); on Kubernetes, use a projected service account token")
	}
	if !now.Before(c.Expiry.Time()) {
		return refuse("the JWT expired at %s; get a new one from its issuer", stamp(c.Expiry))
	}
	for _, start := range []*jwt.NumericDate{c.NotBefore, c.IssuedAt} {
		if start != nil && int64(*start) > now.Add(clockSkew).Unix() {
			return refuse("the JWT is not valid before %s; check the clocks of the issuer and the node", stamp(start))
		}
	}
	return nil
}

var unescapePointer = strings.NewReplacer("~1", "/", "~0", "~")

// claimText returns a string, number or boolean claim as text, and "" for anything else.
func claimText(claims map[string]any, name string) string {
	value := claims[name]
	if pointer, nested := strings.CutPrefix(name, "/"); nested {
		value = claims
		for step := range strings.SplitSeq(pointer, "/") {
			object, _ := value.(map[string]any)
			value = object[unescapePointer.Replace(step)]
		}
	}
	switch value := value.(type) {
	case string:
		return value
	case json.Number:
		return value.String()
	case bool:
		return strconv.FormatBool(value)
	}
	return ""
}
