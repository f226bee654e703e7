package kind

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"github.com/golang-jwt/jwt/v5"
)

// MaxToken is the size limit of an attestation result. A receipt with it stays below MaxReceipt.
const MaxToken = 32 << 10

// Reasons to refuse a receipt's evidence. Their texts can enter the log, so they quote no input.
var (
	ErrEvidenceKind      = errors.New("the receipt does not have the kind of evidence that its template requires")
	ErrEvidenceMalformed = errors.New("the evidence is not an attestation result (EAR) about one processor")
	ErrEvidenceKey       = errors.New("the evidence is not signed with the template's verifier key")
	ErrEvidenceStatus    = errors.New("the status of the evidence is not affirming")
	ErrEvidenceReplayed  = errors.New("the evidence was not issued for this sandbox")
	ErrEvidenceNonce     = errors.New("the nonce of the evidence is not the digest of this receipt")
	ErrEvidenceHardware  = errors.New("confidential isolation requires evidence from a confidential virtual machine")
)

// confidentialTEEs are Trustee's names of the platforms that protect a whole virtual machine.
var confidentialTEEs = []string{"az-snp-vtpm", "az-tdx-vtpm", "cca", "csv", "se", "snp", "tdx"}

// RuntimeData binds evidence to a receipt. The attester puts its hash in the hardware's report, and
// the verifier repeats it in the attestation result only if the hash matches.
type RuntimeData struct {
	Nonce   string `json:"nonce"` // SHA-256 of the receipt's statement with empty evidence
	Sandbox string `json:"sandbox"`
}

// RuntimeData returns what the receipt's evidence must cover. All other fields must be final.
func (r *Receipt) RuntimeData() (RuntimeData, error) {
	bare := *r
	bare.Evidence = Evidence{}
	statement, err := bare.statement()
	return RuntimeData{Nonce: hexDigest(sha256.Sum256(statement)), Sandbox: fmt.Sprintf("%s/%s/%d", r.Ledger, r.Tenant, r.Claim)}, err
}

// Attestation is what a verified attestation result says about the machine that issued a receipt.
type Attestation struct {
	TEE          string         `json:"tee"`
	Confidential bool           `json:"confidential"` // the TEE is a confidential virtual machine
	Verifier     string         `json:"verifier"`
	Policy       string         `json:"policy"`          // that the verifier applied
	Trust        map[string]int `json:"trustworthiness"` // the AR4SI vector
}

// earClaims are the claims of an EAT Attestation Result, in the profile of Trustee.
type earClaims struct {
	jwt.RegisteredClaims
	Verifier struct {
		Build string `json:"build"`
	} `json:"ear.verifier-id"`
	Submods map[string]struct {
		Status   string         `json:"ear.status"`
		Trust    map[string]int `json:"ear.trustworthiness-vector"`
		Policy   string         `json:"ear.appraisal-policy-id"`
		Evidence map[string]any `json:"ear.veraison.annotated-evidence"`
	} `json:"submods"`
}

// Attestation verifies the receipt's evidence offline. It returns nil for software evidence.
func (r *Receipt) Attestation(t *TemplateBody) (a *Attestation, err error) {
	switch {
	case len(t.VerifierKey) == 0 && r.Evidence == Evidence{Kind: EvidenceSoftware}:
	case len(t.VerifierKey) == 0 || r.Evidence.Kind != EvidenceEAR:
		return nil, ErrEvidenceKind
	default:
		if a, err = r.verifyEAR(t.VerifierKey); err != nil {
			return nil, err
		}
	}
	if (t.Class == Confidential || r.Isolation == Confidential.String()) && (a == nil || !a.Confidential) {
		return nil, ErrEvidenceHardware
	}
	return a, nil
}

func (r *Receipt) verifyEAR(verifierKey []byte) (*Attestation, error) {
	claims, err := parseEAR(r.Evidence.Token, verifierKey)
	if err != nil {
		return nil, err
	}
	// The platform and the runtime data come from one appraisal, so that a second piece of evidence
	// cannot lend its platform to the first.
	cpu := claims.Submods["cpu0"]
	var tees []string
	for name := range cpu.Evidence {
		if !slices.Contains([]string{"init_data", "init_data_claims", "report_data", "runtime_data_claims"}, name) {
			tees = append(tees, name)
		}
	}
	if len(tees) != 1 {
		return nil, ErrEvidenceMalformed
	}
	for _, submod := range claims.Submods {
		if submod.Status != "affirming" {
			return nil, ErrEvidenceStatus
		}
	}
	want, err := r.RuntimeData()
	switch got, _ := cpu.Evidence["runtime_data_claims"].(map[string]any); {
	case err != nil:
		return nil, err
	case got["sandbox"] != want.Sandbox:
		return nil, ErrEvidenceReplayed
	case got["nonce"] != want.Nonce:
		return nil, ErrEvidenceNonce
	}
	return &Attestation{TEE: tees[0], Confidential: slices.Contains(confidentialTEEs, tees[0]), Verifier: claims.Verifier.Build, Policy: cpu.Policy, Trust: cpu.Trust}, nil
}

// parseEAR ignores the key in the token's header. It also ignores the expiry: the nonce shows that
// the token was issued for this binding, and a receipt must verify years later.
func parseEAR(token string, verifierKey []byte) (*earClaims, error) {
	if len(token) > MaxToken {
		return nil, ErrEvidenceMalformed
	}
	key, _ := x509.ParsePKIXPublicKey(verifierKey)
	var methods []string
	switch key.(type) {
	case *ecdsa.PublicKey:
		methods = []string{"ES256", "ES384", "ES512"}
	case *rsa.PublicKey:
		methods = []string{"PS256", "PS384", "PS512", "RS256", "RS384", "RS512"}
	case ed25519.PublicKey:
		methods = []string{"EdDSA"}
	default:
		return nil, ErrEvidenceKey
	}
	claims := new(earClaims)
	_, err := jwt.ParseWithClaims(token, claims, func(*jwt.Token) (any, error) { return key, nil },
		jwt.WithValidMethods(methods), jwt.WithoutClaimsValidation(), jwt.WithStrictDecoding())
	switch {
	case errors.Is(err, jwt.ErrTokenMalformed):
		return nil, ErrEvidenceMalformed
	case err != nil:
		return nil, ErrEvidenceKey
	}
	return claims, nil
}
