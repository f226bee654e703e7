package nhi

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/internal/fips"
)

// Suite is a signature suite. Suites are ordered by strength, so that a ledger's
// min_suite is a comparison. The zero value is no suite.
type Suite uint8

// SuiteMLDSA65Ed25519 is id-MLDSA65-Ed25519-SHA512 of
// draft-ietf-lamps-pq-composite-sigs-19: public key 1984 bytes, signature 3373,
// private seed 64.
const SuiteMLDSA65Ed25519 Suite = 1

// SuiteMLDSA87Ed448 is id-MLDSA87-Ed448-SHAKE256 of the same draft: public key
// 2649 bytes, signature 4741, private seed 89.
const SuiteMLDSA87Ed448 Suite = 2

// Sizes of SuiteMLDSA65Ed25519 in bytes.
const (
	PublicKeySize = mldsa65PublicKeySize + ed25519PublicKeySize
	SignatureSize = mldsa65SignatureSize + ed25519SignatureSize
	SeedSize      = mldsaSeedSize + ed25519SeedSize
)

// Sizes of SuiteMLDSA87Ed448 in bytes: the ML-DSA part and the Ed448 part.
const (
	suite2PublicKeySize = 2592 + 57
	suite2SignatureSize = 4627 + 114
	suite2SeedSize      = mldsaSeedSize + 57
)

// errSuite2 is nil in the ordinary build.
var errSuite2 = fips.Refuse("signature suite mldsa87-ed448", "use mldsa65-ed25519 or the ordinary build")

const suiteNameMLDSA65Ed25519 = "mldsa65-ed25519"

// suiteInfo is a suite's name and its sizes in bytes.
type suiteInfo struct {
	name                       string
	publicKey, signature, seed int
}

var suiteInfos = [...]suiteInfo{
	SuiteMLDSA65Ed25519: {suiteNameMLDSA65Ed25519, PublicKeySize, SignatureSize, SeedSize},
	SuiteMLDSA87Ed448:   {"mldsa87-ed448", suite2PublicKeySize, suite2SignatureSize, suite2SeedSize},
}

// Suites returns all suites, weakest first.
func Suites() []Suite { return []Suite{SuiteMLDSA65Ed25519, SuiteMLDSA87Ed448} }

// Valid reports whether s is a suite that this package implements.
func (s Suite) Valid() bool { return s != 0 && int(s) < len(suiteInfos) }

// CheckAvailable returns an error if this is the FIPS build and its module lacks the suite.
func (s Suite) CheckAvailable() error {
	if s == SuiteMLDSA87Ed448 {
		return errSuite2
	}
	return nil
}

func (s Suite) info() *suiteInfo {
	if !s.Valid() {
		return &suiteInfos[0]
	}
	return &suiteInfos[s]
}

// PublicKeySize returns the size of the suite's public keys, or 0 for an unknown suite.
func (s Suite) PublicKeySize() int { return s.info().publicKey }

// SignatureSize returns the size of the suite's signatures, or 0 for an unknown suite.
func (s Suite) SignatureSize() int { return s.info().signature }

// Errors of keys and signatures. They are final: the same bytes never verify
// later.
var (
	ErrUnknownSuite = errors.New("unknown signature suite")
	ErrBadKey       = errors.New("malformed public key")
	ErrWeakKey      = errors.New("public key outside the prime-order group or degenerate")
	ErrBadSignature = errors.New("signature does not verify")
	ErrBadContext   = errors.New("signature context is empty or longer than 255 bytes")
	ErrKeyMismatch  = errors.New("signed under another key")
	ErrComposite    = errors.New("message begins with the composite signature prefix")
)

// String returns the suite's name, which is part of key ids.
func (s Suite) String() string {
	if s.Valid() {
		return s.info().name
	}
	return fmt.Sprintf("suite(%d)", uint8(s))
}

// ParseSuite returns the suite of that name.
func ParseSuite(name string) (Suite, error) {
	for _, s := range Suites() {
		if name == s.String() {
			return s, nil
		}
	}
	return 0, fmt.Errorf("parse suite %q: %w", clip([]byte(name)), ErrUnknownSuite)
}

// MarshalText returns the suite's name.
func (s Suite) MarshalText() ([]byte, error) {
	if !s.Valid() {
		return nil, fmt.Errorf("suite %d: %w", uint8(s), ErrUnknownSuite)
	}
	return []byte(s.String()), nil
}

// UnmarshalText parses a suite's name.
func (s *Suite) UnmarshalText(text []byte) error {
	p, err := ParseSuite(string(text))
	if err != nil {
		return err
	}
	*s = p
	return nil
}

// Context separates the kinds of objects that are signed: a signature made
// under one context never verifies under another.
type Context string

// The contexts of Creto's signed objects.
const (
	CtxEvent      Context = "creto/event/v1"    // one event, over its PAE
	CtxBatch      Context = "creto/batch/v1"    // a batch statement
	CtxDelegation Context = "creto/dlg/v1"      // a delegation link id
	CtxApproval   Context = "creto/approval/v1" // an approver's decision
	CtxPolicy     Context = "creto/policy/v1"   // a policy bundle
	CtxAttest     Context = "creto/attest/v1"   // an attestation statement
	CtxNode       Context = "creto/node/v1"     // a node's statement about itself
	CtxReceipt    Context = "creto/receipt/v1"  // receipts of one command
	CtxAudit      Context = "creto/audit/v1"    // how far a node has verified the log's signatures
	CtxPossession Context = "creto/pop/v1"      // proof of possession of a new key
	CtxBackup     Context = "creto/backup/v1"   // the manifest of a backup
	CtxContinue   Context = "creto/continue/v1" // how a ledger goes on after a restore, or after its quorum was lost
	CtxSkip       Context = "creto/skip/v1"     // an order to step over a command that stops every node
)
