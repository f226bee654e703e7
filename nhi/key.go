package nhi

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"fmt"
	"io"
)

// Parts of the composite construction (draft-ietf-lamps-pq-composite-sigs-19,
// 3.2): M' = prefix ‖ label ‖ len(ctx) ‖ ctx ‖ SHA-512(M).
const (
	compositePrefix = "CompositeAlgorithmSignatures2025"
	compositeLabel  = "COMPSIG-MLDSA65-Ed25519-SHA512"
	maxContext      = 255
	prehashSize     = sha512.Size // in every suite
)

// maxMPrime is the size of M' under the longest context.
const maxMPrime = len(compositePrefix) + len(compositeLabel) + 1 + maxContext + sha512.Size

// PublicKey is a composite public key with its ML-DSA half unpacked, about
// 35 KB, and 40 KB more once it has verified many signatures. It is immutable and safe for concurrent use.
type PublicKey struct {
	suite      Suite
	bytes      []byte
	id         KeyID
	components [2]Digest
	mldsa      *mldsa65Public
	ed         *ed25519Public
	suite2     *suite2Public // set instead of mldsa and ed in SuiteMLDSA87Ed448
}

// ParsePublicKey parses the public key of a suite: the ML-DSA key and then the
// EdDSA key. The EdDSA half
// must be the canonical encoding of a point of prime order, because on
// other points verifiers disagree. Errors wrap ErrUnknownSuite, ErrBadKey or
// ErrWeakKey.
func ParsePublicKey(s Suite, b []byte) (*PublicKey, error) {
	if !s.Valid() {
		return nil, fmt.Errorf("parse public key of suite %d: %w", uint8(s), ErrUnknownSuite)
	}
	if len(b) != s.PublicKeySize() {
		return nil, fmt.Errorf("parse public key of %d bytes: %w", len(b), ErrBadKey)
	}
	return parsePublicKey(s, b, keyID(s, b))
}

func parsePublicKey(s Suite, b []byte, id KeyID) (*PublicKey, error) {
	if s == SuiteMLDSA87Ed448 {
		return parseSuite2(b, id)
	}
	m, err := parseMLDSA65(b[:mldsa65PublicKeySize])
	if err != nil {
		return nil, fmt.Errorf("parse public key: %w", err)
	}
	e, err := parseEd25519(b[mldsa65PublicKeySize:])
	if err != nil {
		return nil, fmt.Errorf("parse public key: %w", err)
	}
	return &PublicKey{
		suite: s,
		bytes: bytes.Clone(b),
		id:    id,
		components: [2]Digest{
			ComponentID("mldsa65", b[:mldsa65PublicKeySize]),
			ComponentID("ed25519", b[mldsa65PublicKeySize:]),
		},
		mldsa: m,
		ed:    e,
	}, nil
}

// keyID hashes a key of the right length for its suite.
func keyID(s Suite, pk []byte) KeyID {
	var buf [len("creto/key/v1\x00") + len(suiteNameMLDSA65Ed25519) + 1 + PublicKeySize]byte // append grows it for larger keys
	b := append(buf[:0], "creto/key/v1\x00"...)
	b = append(b, s.String()...)
	b = append(b, 0)
	b = append(b, pk...)
	return sha256.Sum256(b)
}

// ComponentID identifies one component key, alone or inside a composite, so that
// a registry can refuse to see it twice:
// SHA-256("creto/component/v1\0" ‖ algorithm ‖ 0x00 ‖ key). Algorithms are
// "mldsa44", "mldsa65", "mldsa87", "ed25519" and "ed448".
func ComponentID(algorithm string, pk []byte) Digest {
	b := make([]byte, 0, len("creto/component/v1\x00")+len(algorithm)+1+len(pk))
	b = append(b, "creto/component/v1\x00"...)
	b = append(b, algorithm...)
	b = append(b, 0)
	b = append(b, pk...)
	return sha256.Sum256(b)
}

// Bytes returns a copy of the encoded key.
func (p *PublicKey) Bytes() []byte { return bytes.Clone(p.bytes) }

// Suite returns the suite of the key.
func (p *PublicKey) Suite() Suite { return p.suite }

// ID returns the key's id.
func (p *PublicKey) ID() KeyID { return p.id }

// ComponentIDs returns the ids of the ML-DSA and of the EdDSA component. A
// registry refuses a key if either is known already and blocks every key that
// holds a revoked one.
func (p *PublicKey) ComponentIDs() [2]Digest { return p.components }

// Verify checks that sig was made over msg under ctx with this key. Both halves
// must verify; the error is ErrBadSignature (or ErrBadContext) and says no more.
func (p *PublicKey) Verify(ctx Context, msg, sig []byte) error {
	if len(ctx) == 0 {
		return ErrBadContext
	}
	return p.verify(string(ctx), p.prehash(msg), sig)
}

// prehash returns the digest of a message that the key's suite signs.
func (p *PublicKey) prehash(msg []byte) [prehashSize]byte {
	if p.suite2 != nil {
		return shake256(msg)
	}
	return sha512.Sum512(msg)
}

func shake256(msg []byte) [prehashSize]byte {
	return [prehashSize]byte(sha3.SumSHAKE256(msg, prehashSize))
}

// prehashEvent is prehash of a payload's PAE.
func (p *PublicKey) prehashEvent(payload []byte) [prehashSize]byte {
	if p.suite2 != nil {
		return shake256(PAE(PayloadType, payload))
	}
	return paeSHA512(payload)
}

func (p *PublicKey) verify(ctx string, digest [sha512.Size]byte, sig []byte) error {
	if len(ctx) > maxContext {
		return ErrBadContext
	}
	if p.suite2 != nil {
		if !p.suite2.verify(ctx, &digest, sig) {
			return ErrBadSignature
		}
		return nil
	}
	if len(sig) != SignatureSize {
		return ErrBadSignature
	}
	var buf [maxMPrime]byte
	m := appendMPrime(buf[:0], ctx, &digest)
	if !p.mldsa.verify(m, []byte(compositeLabel), sig[:mldsa65SignatureSize]) ||
		!p.ed.verify(m, sig[mldsa65SignatureSize:]) {
		return ErrBadSignature
	}
	return nil
}

func appendMPrime(b []byte, ctx string, digest *[sha512.Size]byte) []byte {
	b = append(b, compositePrefix...)
	b = append(b, compositeLabel...)
	b = append(b, byte(len(ctx)))
	b = append(b, ctx...)
	return append(b, digest[:]...)
}

// Signer signs with one key: a PrivateKey, or a device that holds one. Sign must
// be safe for concurrent use. A device may sign with fresh randomness; nothing
// may depend on two signatures of one message being equal.
type Signer interface {
	Public() *PublicKey
	Sign(ctx Context, msg []byte) ([]byte, error)
}

// PrivateKey is a composite private key. It is safe for concurrent use, prints
// as its key id and signs deterministically.
type PrivateKey struct {
	public *PublicKey
	seed   []byte
	mldsa  mldsa65Private
	ed     ed25519.PrivateKey
	suite2 *suite2Private // set instead of mldsa and ed in SuiteMLDSA87Ed448
}

var _ Signer = (*PrivateKey)(nil)

// GenerateKey draws a new key of SuiteMLDSA65Ed25519 from random.
func GenerateKey(random io.Reader) (*PrivateKey, error) {
	return SuiteMLDSA65Ed25519.GenerateKey(random)
}

// GenerateKey draws a new key of the suite from random.
func (s Suite) GenerateKey(random io.Reader) (*PrivateKey, error) {
	seed := make([]byte, s.info().seed)
	if _, err := io.ReadFull(random, seed); err != nil {
		return nil, fmt.Errorf("draw key seed: %w", err)
	}
	return s.NewPrivateKey(seed)
}

// NewPrivateKey derives the SuiteMLDSA65Ed25519 key of a 64-byte seed.
func NewPrivateKey(seed []byte) (*PrivateKey, error) { return SuiteMLDSA65Ed25519.NewPrivateKey(seed) }

// NewPrivateKey derives the key of a seed: the ML-DSA seed and then the EdDSA
// seed, which must be independent and used nowhere else.
func (s Suite) NewPrivateKey(seed []byte) (*PrivateKey, error) {
	if !s.Valid() {
		return nil, fmt.Errorf("key of suite %d: %w", uint8(s), ErrUnknownSuite)
	}
	if want := s.info().seed; len(seed) != want {
		return nil, fmt.Errorf("derive key: seed of %d bytes, want %d", len(seed), want)
	}
	k := &PrivateKey{seed: bytes.Clone(seed)}
	var pub []byte
	var err error
	if s == SuiteMLDSA87Ed448 {
		if pub, k.suite2, err = newSuite2(k.seed); err != nil {
			return nil, err
		}
	} else {
		pub, k.mldsa = newMLDSA65((*[mldsaSeedSize]byte)(k.seed))
		k.ed = newEd25519(k.seed[mldsaSeedSize:])
		pub = append(pub, k.ed[ed25519SeedSize:]...)
	}
	if k.public, err = ParsePublicKey(s, pub); err != nil {
		return nil, fmt.Errorf("derive key: %w", err)
	}
	return k, nil
}

// Public returns the public key.
func (k *PrivateKey) Public() *PublicKey { return k.public }

// Seed returns a copy of the seed, which is the whole secret.
func (k *PrivateKey) Seed() []byte { return bytes.Clone(k.seed) }

// Sign signs msg under ctx.
func (k *PrivateKey) Sign(ctx Context, msg []byte) ([]byte, error) {
	if len(ctx) == 0 {
		return nil, ErrBadContext
	}
	return k.sign(string(ctx), msg)
}

func (k *PrivateKey) sign(ctx string, msg []byte) ([]byte, error) {
	if len(ctx) > maxContext {
		return nil, ErrBadContext
	}
	if k.suite2 != nil {
		return k.suite2.sign(ctx, msg)
	}
	digest := sha512.Sum512(msg)
	var buf [maxMPrime]byte
	m := appendMPrime(buf[:0], ctx, &digest)
	sig := make([]byte, SignatureSize)
	if err := k.mldsa.sign(sig[:mldsa65SignatureSize], m, []byte(compositeLabel)); err != nil {
		return nil, fmt.Errorf("sign: %w", err)
	}
	copy(sig[mldsa65SignatureSize:], signEd25519(k.ed, m))
	return sig, nil
}

// String returns the id of the key and nothing secret.
func (k *PrivateKey) String() string { return "private key " + k.public.id.String() }

// GoString is String, so that no format verb prints the seed.
func (k *PrivateKey) GoString() string { return k.String() }
