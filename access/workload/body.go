package workload

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// Kinds of events.
const (
	KindBind     = "workload.bind"
	KindUnbind   = "workload.unbind"
	KindExchange = "workload.exchange"
	KindStarters = "workload.starters"
)

// Limits of bindings.
const (
	MaxName   = 63 // bytes
	MaxClaims = 8
	MaxText   = 512 // bytes of an issuer, audience, subject, claim name or claim value
	// MaxClaimSets is the number of different sets of claim names among one issuer's bindings.
	MaxClaimSets = 32
	// MaxLiveTokens is the number of unexpired tokens of one binding. It bounds the work of unbinding.
	MaxLiveTokens = 10_000
)

// Claim is a claim that a JWT must have. A name that starts with "/" is a JSON Pointer (RFC 6901)
// to a nested claim. Numbers and booleans are compared as their JSON text.
type Claim struct {
	Name  string `cbor:"1,keyasint"`
	Value string `cbor:"2,keyasint"`
}

func (c Claim) precedes(next Claim) bool {
	if c.Name == next.Name {
		return c.Value < next.Value
	}
	return c.Name < next.Name
}

// Selector describes the JWTs that a binding accepts. It has a subject, claims or both. From
// ClaimListsLevel a claim can be repeated, and a JWT must then have one of its values.
type Selector struct {
	Issuer   string  `cbor:"1,keyasint"`
	Audience string  `cbor:"2,keyasint"`
	Subject  string  `cbor:"3,keyasint,omitempty"`
	Claims   []Claim `cbor:"4,keyasint,omitempty"` // ascending by name, then by value
}

// BindBody creates a binding. The authority, a tenant admin or a registrar signs it. From
// level.WorkloadEdits, an event whose own account is Account replaces the agent's binding of that name.
type BindBody struct {
	Name     string     `cbor:"1,keyasint"`
	Selector Selector   `cbor:"2,keyasint"`
	Agent    nhi.ID     `cbor:"3,keyasint"`
	Link     nhi.LinkID `cbor:"4,keyasint"`          // the agent's delegation; renewals replace it
	Account  nhi.ID     `cbor:"5,keyasint,omitzero"` // as in a token
	Actions  []string   `cbor:"6,keyasint"`          // as in a token
}

// UnbindBody deletes a binding and ends its tokens.
type UnbindBody struct {
	Name string `cbor:"1,keyasint"`
}

// ExchangeBody issues a token for a binding. A node signs it after verifying a JWT.
type ExchangeBody struct {
	Name  string     `cbor:"1,keyasint"`
	Index uint64     `cbor:"2,keyasint"` // of the workload.bind event, because names can be reused
	Token nhi.Digest `cbor:"3,keyasint"` // SHA-256 of its text
}

// Issued is the outcome detail of an accepted exchange.
type Issued struct {
	Link    nhi.LinkID `cbor:"1,keyasint"`
	Expires int64      `cbor:"2,keyasint"` // ns
}

// Encode returns the canonical body.
func (b *BindBody) Encode() ([]byte, error) { return encode(b) }

// Encode returns the canonical body.
func (b *UnbindBody) Encode() ([]byte, error) { return encode(b) }

// Encode returns the canonical body.
func (b *ExchangeBody) Encode() ([]byte, error) { return encode(b) }

type body interface{ check() error }

func encode(b body) ([]byte, error) {
	if err := b.check(); err != nil {
		return nil, err
	}
	return canon.Marshal(b)
}

func decode(raw []byte, b body) error {
	if err := canon.Unmarshal(raw, b); err != nil {
		return err
	}
	return b.check()
}

func (b *BindBody) check() error {
	if err := checkName(b.Name); err != nil {
		return err
	}
	if err := b.Selector.check(); err != nil {
		return err
	}
	if b.Agent.IsZero() || b.Link.IsZero() {
		return errors.New("a binding needs an agent and its delegation")
	}
	if _, err := b.token(nhi.Digest{1}, b.Link, 1).Encode(); err != nil {
		return fmt.Errorf("invalid token actions %q: list 1 to %d event kinds in ascending order", b.Actions, registry.MaxTokenActions)
	}
	return nil
}

func (b *BindBody) token(id nhi.Digest, link nhi.LinkID, expires int64) *registry.TokenCreateBody {
	return &registry.TokenCreateBody{Token: id, Agent: b.Agent, Link: link, Account: b.Account, Actions: b.Actions, Expires: expires}
}

func (b *UnbindBody) check() error { return checkName(b.Name) }

func (b *ExchangeBody) check() error {
	if b.Token == (nhi.Digest{}) {
		return errors.New("the token's hash is missing")
	}
	return checkName(b.Name)
}

func checkName(name string) error {
	const alphanumeric = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	if name == "" || len(name) > MaxName || strings.Trim(name, alphanumeric+"._-") != "" || strings.IndexByte(alphanumeric, name[0]) < 0 {
		return fmt.Errorf("invalid binding name %q: use up to %d ASCII letters, digits, '.', '_' or '-', starting with a letter or digit", name, MaxName)
	}
	return nil
}

func (s *Selector) check() error {
	errs := []error{checkText("issuer", s.Issuer), checkText("audience", s.Audience)}
	switch {
	case s.Subject != "":
		errs = append(errs, checkText("subject", s.Subject))
	case len(s.Claims) == 0:
		return errors.New("a binding needs a subject or a claim; otherwise every workload of the issuer would match")
	}
	if len(s.ClaimNames()) > MaxClaims {
		return fmt.Errorf("a binding has at most %d claims", MaxClaims)
	}
	if err := s.checkCombinations(); err != nil {
		return err
	}
	for i, c := range s.Claims {
		switch strings.TrimPrefix(c.Name, "/") {
		case "iss", "aud", "sub":
			return fmt.Errorf("claim %q has its own field; set the issuer, audience or subject instead", c.Name)
		case "exp", "nbf", "iat", "jti":
			return fmt.Errorf("claim %q does not identify a workload", c.Name)
		}
		if i > 0 && !s.Claims[i-1].precedes(c) {
			return fmt.Errorf("claim %q is repeated or out of order", c.Name)
		}
		errs = append(errs, checkText("claim name", c.Name), checkText(fmt.Sprintf("value of claim %q", c.Name), c.Value))
	}
	return errors.Join(errs...)
}

func checkText(what, text string) error {
	if text == "" || len(text) > MaxText || !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return fmt.Errorf("the %s must be 1 to %d bytes of text without control characters", what, MaxText)
	}
	return nil
}
