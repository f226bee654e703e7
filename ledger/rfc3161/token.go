package rfc3161

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	_ "crypto/sha1" // identifies certificates in the first version of the signing certificate attribute
	_ "crypto/sha256"
	_ "crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/digitorus/pkcs7"
	"github.com/digitorus/timestamp"

	"github.com/creto-systems/creto/internal/fips"
)

var (
	oidTSTInfo              = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 1, 4}
	oidSigningCertificate   = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 2, 12}
	oidSigningCertificateV2 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 2, 47}
	oidExtKeyUsage          = asn1.ObjectIdentifier{2, 5, 29, 37}
	oidRSAPSS               = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 10}
	oidMGF1                 = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 8}
)

// errSHA1 is nil in the ordinary build.
var errSHA1 = fips.Refuse("SHA-1 in a time-stamp token", "use an authority that follows RFC 5816 with SHA-2")

// tokenOf returns the token of a TimeStampResp (RFC 3161, section 2.4.2). A token that is granted
// with modifications passes the same checks as any other.
func tokenOf(response []byte) ([]byte, error) {
	var r struct {
		Status struct {
			Code    timestamp.Status
			Text    []string       `asn1:"optional,utf8"`
			Failure asn1.BitString `asn1:"optional"`
		}
		Token asn1.RawValue `asn1:"optional"`
	}
	if rest, err := asn1.Unmarshal(response, &r); err != nil || len(rest) > 0 {
		return nil, errors.New("the response is not an RFC 3161 response")
	}
	if s := r.Status; s.Code != timestamp.Granted && s.Code != timestamp.GrantedWithMods {
		reasons := append([]string{s.Code.String()}, s.Text...)
		for bit := range min(s.Failure.BitLength, 32) {
			if s.Failure.At(bit) != 0 {
				reasons = append(reasons, timestamp.FailureInfo(bit).String())
			}
		}
		return nil, errors.New(strings.Join(reasons, ": "))
	}
	if len(r.Token.Bytes) == 0 {
		return nil, errors.New("the response has no token")
	}
	return r.Token.FullBytes, nil
}

// tstInfo is the start of a token's signed content.
type tstInfo struct {
	Version int
	Policy  asn1.ObjectIdentifier
	Imprint struct {
		Algorithm pkix.AlgorithmIdentifier
		Digest    []byte
	}
	Serial   *big.Int
	Time     time.Time `asn1:"generalized"`
	Accuracy struct {
		Seconds int32 `asn1:"optional"`
		Millis  int32 `asn1:"optional,tag:0"`
		Micros  int32 `asn1:"optional,tag:1"`
	} `asn1:"optional"`
	Ordering bool     `asn1:"optional"`
	Nonce    *big.Int `asn1:"optional"`
}

func (t *tstInfo) accuracy() time.Duration {
	a := t.Accuracy
	return time.Duration(a.Seconds)*time.Second + time.Duration(a.Millis)*time.Millisecond + time.Duration(a.Micros)*time.Microsecond
}

// openToken returns the content of a token that a trusted time-stamp authority has signed.
func openToken(raw []byte, roots *x509.CertPool) (*tstInfo, error) {
	p7, err := pkcs7.Parse(raw)
	if err != nil {
		return nil, err
	}
	if len(p7.Signers) != 1 {
		return nil, fmt.Errorf("it has %d signers", len(p7.Signers))
	}
	signer := p7.GetOnlySigner()
	if signer == nil {
		return nil, errors.New("it has no certificate")
	}
	var contentType asn1.ObjectIdentifier
	if err := p7.UnmarshalSignedAttribute(pkcs7.OIDAttributeContentType, &contentType); err != nil || !contentType.Equal(oidTSTInfo) {
		return nil, errors.New("its signed content type is not TSTInfo")
	}
	var info tstInfo
	if rest, err := asn1.Unmarshal(p7.Content, &info); err != nil || len(rest) > 0 || info.Version != 1 || info.Time.IsZero() {
		return nil, errors.New("its content is not a TSTInfo of version 1")
	}
	if p7.Signers[0].DigestAlgorithm.Algorithm.Equal(pkcs7.OIDDigestAlgorithmSHA1) && errSHA1 != nil {
		return nil, errSHA1
	}
	if p7.Signers[0].DigestEncryptionAlgorithm.Algorithm.Equal(oidRSAPSS) {
		err = verifyPSS(p7, signer)
	} else {
		err = p7.Verify() // the signature only
	}
	if err != nil {
		return nil, err
	}
	if err := errors.Join(checkPurpose(signer), checkSigningCertificate(p7, signer)); err != nil {
		return nil, err
	}
	intermediates := x509.NewCertPool()
	for _, c := range p7.Certificates {
		intermediates.AddCert(c)
	}
	_, err = signer.Verify(x509.VerifyOptions{
		Roots: roots, Intermediates: intermediates, CurrentTime: info.Time, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageTimeStamping},
	})
	return &info, err
}

// checkPurpose applies RFC 3161, section 2.3, as OpenSSL does. Chain verification in crypto/x509
// also accepts a certificate that names no purpose, or several.
func checkPurpose(c *x509.Certificate) error {
	critical := slices.ContainsFunc(c.Extensions, func(e pkix.Extension) bool { return e.Critical && e.Id.Equal(oidExtKeyUsage) })
	if !critical || !slices.Equal(c.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageTimeStamping}) || len(c.UnknownExtKeyUsage) > 0 {
		return fmt.Errorf("certificate %q must have timeStamping as its only extended key usage, marked critical", c.Subject)
	}
	if c.KeyUsage&^(x509.KeyUsageDigitalSignature|x509.KeyUsageContentCommitment) != 0 {
		return fmt.Errorf("certificate %q must have no key usage besides digitalSignature and nonRepudiation", c.Subject)
	}
	return nil
}

// checkSigningCertificate checks that the signature covers the signer's certificate (RFC 5816), so
// that another certificate for the same key cannot be put in its place.
func checkSigningCertificate(p7 *pkcs7.PKCS7, c *x509.Certificate) error {
	var attribute struct {
		Certificates []struct {
			Algorithm pkix.AlgorithmIdentifier `asn1:"optional"`
			Digest    []byte
		}
	}
	hash := crypto.SHA256
	err := p7.UnmarshalSignedAttribute(oidSigningCertificateV2, &attribute)
	if err != nil {
		hash, err = crypto.SHA1, p7.UnmarshalSignedAttribute(oidSigningCertificate, &attribute)
	}
	if err != nil || len(attribute.Certificates) == 0 {
		return errors.New("it has no signing certificate attribute")
	}
	first := attribute.Certificates[0]
	if first.Algorithm.Algorithm != nil {
		if hash, err = hashOf(first.Algorithm); err != nil {
			return err
		}
	}
	if hash == crypto.SHA1 && errSHA1 != nil {
		return errSHA1
	}
	if !bytes.Equal(first.Digest, sum(hash, c.Raw)) {
		return fmt.Errorf("its signing certificate attribute does not match certificate %q", c.Subject)
	}
	return nil
}

// verifyPSS checks an RSASSA-PSS signature (RFC 4056), which package pkcs7 does not support.
func verifyPSS(p7 *pkcs7.PKCS7, c *x509.Certificate) error {
	signer := p7.Signers[0]
	hash, err := hashOf(signer.DigestAlgorithm)
	if err != nil {
		return err
	}
	var params struct {
		Hash pkix.AlgorithmIdentifier `asn1:"explicit,tag:0"`
		Mask struct {
			Function asn1.ObjectIdentifier
			Hash     pkix.AlgorithmIdentifier
		} `asn1:"explicit,tag:1"`
		SaltLength int `asn1:"optional,explicit,tag:2,default:20"`
	}
	_, err = asn1.Unmarshal(signer.DigestEncryptionAlgorithm.Parameters.FullBytes, &params)
	if id := signer.DigestAlgorithm.Algorithm; err != nil || params.SaltLength < 0 ||
		!params.Hash.Algorithm.Equal(id) || !params.Mask.Function.Equal(oidMGF1) || !params.Mask.Hash.Algorithm.Equal(id) {
		return errors.New("its RSA-PSS signature must use one hash function for the message and for MGF1")
	}
	key, err := rsaKey(c)
	if err != nil {
		return err
	}
	var digest []byte
	if err := p7.UnmarshalSignedAttribute(pkcs7.OIDAttributeMessageDigest, &digest); err != nil || !bytes.Equal(digest, sum(hash, p7.Content)) {
		return errors.New("its content does not match the signed digest")
	}
	signed, err := asn1.MarshalWithParams(signer.AuthenticatedAttributes, "set")
	if err != nil {
		return err
	}
	return rsa.VerifyPSS(key, hash, sum(hash, signed), signer.EncryptedDigest, &rsa.PSSOptions{SaltLength: params.SaltLength})
}

// rsaKey returns a certificate's RSA key. crypto/x509 does not read one that is restricted to PSS.
func rsaKey(c *x509.Certificate) (*rsa.PublicKey, error) {
	if key, ok := c.PublicKey.(*rsa.PublicKey); ok {
		return key, nil
	}
	var info struct {
		Algorithm pkix.AlgorithmIdentifier
		Key       asn1.BitString
	}
	if _, err := asn1.Unmarshal(c.RawSubjectPublicKeyInfo, &info); err != nil || !info.Algorithm.Algorithm.Equal(oidRSAPSS) {
		return nil, fmt.Errorf("certificate %q has no RSA key", c.Subject)
	}
	return x509.ParsePKCS1PublicKey(info.Key.RightAlign())
}

func hashOf(id pkix.AlgorithmIdentifier) (crypto.Hash, error) {
	switch {
	case id.Algorithm.Equal(pkcs7.OIDDigestAlgorithmSHA256):
		return crypto.SHA256, nil
	case id.Algorithm.Equal(pkcs7.OIDDigestAlgorithmSHA384):
		return crypto.SHA384, nil
	case id.Algorithm.Equal(pkcs7.OIDDigestAlgorithmSHA512):
		return crypto.SHA512, nil
	}
	return 0, fmt.Errorf("hash function %v is not SHA-256, SHA-384 or SHA-512", id.Algorithm)
}

func sum(hash crypto.Hash, data []byte) []byte {
	h := hash.New()
	h.Write(data)
	return h.Sum(nil)
}
