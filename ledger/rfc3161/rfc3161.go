package rfc3161

import (
	"bytes"
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"time"

	"github.com/digitorus/pkcs7"
	"github.com/digitorus/timestamp"

	"github.com/creto-systems/creto/internal/redact"
)

// Bounds of an answer.
const (
	MaxToken    = 16 << 10        // bytes of a token
	maxAnswer   = MaxToken + 4096 // of the answer around it
	maxAccuracy = time.Minute     // an authority that is less sure is of no use
	nonceSize   = 16
)

// Errors of Stamp and Verify. Everything about a token matches ErrToken.
var (
	ErrToken    = errors.New("time-stamp token does not hold")
	ErrRefused  = errors.New("time-stamp authority refused")
	errTooLarge = fmt.Errorf("%w: larger than %d bytes", ErrToken, MaxToken)
)

// Token is a verified token.
type Token struct {
	Raw      []byte // DER TimeStampToken, with the signer's certificate
	Time     time.Time
	Accuracy time.Duration // 0 if the authority does not say
}

// Authority is one time-stamp authority.
type Authority struct {
	URL    string
	Roots  *x509.CertPool
	Client *http.Client
}

// Stamp asks for a token over a SHA-256 digest and verifies it. It takes as long as ctx and the client let it.
func (a *Authority) Stamp(ctx context.Context, digest [32]byte, random io.Reader) (*Token, error) {
	b := make([]byte, nonceSize)
	if _, err := io.ReadFull(random, b); err != nil {
		return nil, fmt.Errorf("draw nonce: %w", err)
	}
	nonce := new(big.Int).SetBytes(b)
	query, err := (&timestamp.Request{HashAlgorithm: crypto.SHA256, HashedMessage: digest[:], Certificates: true, Nonce: nonce}).Marshal()
	if err != nil {
		return nil, fmt.Errorf("encode time-stamp query: %w", err)
	}
	req, err := http.NewRequestWithContext(redact.With(ctx, redact.InURL(a.URL)...), http.MethodPost, a.URL, bytes.NewReader(query))
	if err != nil {
		return nil, fmt.Errorf("ask time-stamp authority: %w", redact.WithoutURL(err))
	}
	req.Header.Set("Content-Type", "application/timestamp-query")
	req.Header.Set("Accept", "application/timestamp-reply")
	resp, err := a.Client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("ask time-stamp authority: %w", redact.WithoutURL(err))
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("ask time-stamp authority: %w", redact.WithoutURL(err))
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%w: %s", ErrRefused, resp.Status)
	case len(answer) > maxAnswer:
		return nil, errTooLarge
	}
	raw, err := tokenOf(answer)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return verify(raw, digest, nonce, a.Roots)
}

// Verify holds a token against the digest that it is about and the roots that are trusted for it. The error matches ErrToken.
func Verify(raw []byte, digest [32]byte, roots *x509.CertPool) (*Token, error) {
	return verify(raw, digest, nil, roots)
}

// verify is Verify that also checks the nonce, unless it is nil.
func verify(raw []byte, digest [32]byte, nonce *big.Int, roots *x509.CertPool) (*Token, error) {
	if len(raw) > MaxToken {
		return nil, errTooLarge
	}
	if roots == nil {
		return nil, fmt.Errorf("%w: no roots are trusted", ErrToken) // crypto/x509 would use the system's
	}
	var out *Token
	err := guarded(func() error {
		t, err := openToken(raw, roots)
		switch {
		case err != nil:
			return err
		case !t.Imprint.Algorithm.Algorithm.Equal(pkcs7.OIDDigestAlgorithmSHA256) || !bytes.Equal(t.Imprint.Digest, digest[:]):
			return errors.New("it is about something else")
		case nonce != nil && (t.Nonce == nil || t.Nonce.Cmp(nonce) != 0):
			return errors.New("it answers another query")
		case t.accuracy() < 0 || t.accuracy() > maxAccuracy:
			return fmt.Errorf("its accuracy is %v", t.accuracy())
		}
		out = &Token{Raw: bytes.Clone(raw), Time: t.Time, Accuracy: t.accuracy()}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrToken, err)
	}
	return out, nil
}

// guarded calls fn; a panic of the libraries, which parse what strangers send, is an error.
func guarded(fn func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", ErrToken, r)
		}
	}()
	return fn()
}
