package certs

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// KindRenew is the kind of the event with which an admin requests a certificate.
const KindRenew = "certificate.renew"

// maxRequestAge limits the replay of a signed request, and allows for clock skew.
const maxRequestAge = 10 * time.Minute

// Admin signs requests. An admin certificate alone must not be enough to replace the CA or to extend
// its own life, because monitoring systems hold one.
type Admin struct {
	ID       nhi.ID
	Key      nhi.Signer
	LedgerID nhi.Digest
}

// Sign returns a request as a signed event. Nodes verify it and do not commit it.
func (a Admin) Sign(kind string, body []byte, now time.Time) (*cretov1.Envelope, error) {
	encoded, err := canon.Marshal(&requestBody{body})
	if err != nil {
		return nil, err
	}
	e := &nhi.Event{V: 1, LedgerID: a.LedgerID, Kind: kind, Agent: a.ID, ClientTime: now.UnixNano(), Body: encoded}
	for _, b := range [][]byte{e.ID[:], e.Nonce[:], e.Seq.Instance[:]} {
		rand.Read(b)
	}
	payload, err := e.Encode()
	if err != nil {
		return nil, err
	}
	env, err := nhi.SignEvent(a.Key, payload)
	if err != nil {
		return nil, err
	}
	return &cretov1.Envelope{Payloads: env.Payloads, KeyId: env.KeyID[:], Signature: env.Signature}, nil
}

// requestBody is the body of a request's event, which must be a CBOR map.
type requestBody struct {
	Data []byte `cbor:"1,keyasint"`
}

// Request is what an admin signed.
type Request struct {
	Admin nhi.ID
	Kind  string
	Body  []byte
}

// VerifyRequest returns a request that an active admin signed recently for this ledger.
// signer is the registry's entry for the envelope's key.
func VerifyRequest(m *cretov1.Envelope, signer *registry.Signer, ledgerID nhi.Digest, now time.Time) (*Request, error) {
	if signer.Identity.Type != registry.Admin || signer.Live(now.UnixNano()) != nil {
		return nil, errors.New("the key does not belong to an active admin")
	}
	key, err := nhi.ParsePublicKey(signer.Key.Suite, signer.Key.Public)
	if err != nil {
		return nil, err
	}
	events, _, err := (&nhi.Envelope{Payloads: m.GetPayloads(), KeyID: signer.Key.ID, Signature: m.GetSignature()}).VerifyEvents(key)
	if err != nil {
		return nil, err
	}
	e := events[0]
	if e.LedgerID != ledgerID || !e.Tenant.IsZero() || e.Agent != signer.Identity.ID {
		return nil, errors.New("it was signed for another ledger or identity")
	}
	if signed := time.Unix(0, e.ClientTime); now.Sub(signed).Abs() > maxRequestAge {
		return nil, fmt.Errorf("it was signed at %s, more than %v from this node's time", signed.UTC().Format(time.RFC3339), maxRequestAge)
	}
	var body requestBody
	if err := canon.Unmarshal(e.Body, &body); err != nil {
		return nil, err
	}
	return &Request{Admin: e.Agent, Kind: e.Kind, Body: body.Data}, nil
}

// Renew gets the successor of the admin's SVID over a connection that presents it. With keepKey,
// only the certificate changes, which is safe while other processes use the same files.
func (a Admin) Renew(ctx context.Context, conn grpc.ClientConnInterface, old *spiffe.SVID, keepKey bool) (*spiffe.SVID, *spiffe.Bundle, error) {
	key, err := nextKey(old, keepKey)
	if err != nil {
		return nil, nil, err
	}
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	if err != nil {
		return nil, nil, err
	}
	envelope, err := a.Sign(KindRenew, csr, time.Now())
	if err != nil {
		return nil, nil, err
	}
	resp, err := cretov1.NewCertificateServiceClient(conn).RenewAdmin(ctx, &cretov1.RenewAdminRequest{Envelope: envelope})
	if err != nil {
		return nil, nil, err
	}
	cert, err := x509.ParseCertificate(resp.GetCertificate())
	if err != nil {
		return nil, nil, fmt.Errorf("parse the renewed certificate: %w", err)
	}
	svid, err := spiffe.NewSVID(key, cert)
	if err != nil {
		return nil, nil, err
	}
	bundle, err := spiffe.ParseBundle(old.Principal().TrustDomain, resp.GetBundle())
	return svid, bundle, err
}

func nextKey(old *spiffe.SVID, keep bool) (crypto.Signer, error) {
	if !keep {
		return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	}
	certPEM, keyPEM, err := old.PEM()
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, err
	}
	return pair.PrivateKey.(crypto.Signer), nil
}

// Lifetime returns the lifetime with which a certificate was issued, within the CA's limits.
func Lifetime(cert *x509.Certificate) time.Duration {
	const backdated = time.Minute
	return min(max(cert.NotAfter.Sub(cert.NotBefore)-backdated, spiffe.MinTTL), spiffe.MaxTTL)
}
