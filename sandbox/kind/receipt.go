package kind

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/gowebpki/jcs"
	intoto "github.com/in-toto/attestation/go/v1"

	"github.com/creto-systems/creto/nhi"
)

// ReceiptType is the in-toto predicate type of a receipt.
const ReceiptType = "https://creto.dev/attestation/sandbox-binding/v1"

// MaxReceipt is the size limit of a receipt's envelope, which must fit in an event.
const MaxReceipt = 56 << 10

// Kinds of evidence.
const (
	EvidenceSoftware = "software" // only the node's signature
	EvidenceEAR      = "ear"      // an EAT Attestation Result from a verifier
)

// Runtime is what isolates a session.
type Runtime struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	Config  string `json:"configSha256"` // of the runtime's binary, flags and OCI specification
}

// Evidence supports a receipt.
type Evidence struct {
	Kind  string `json:"kind"`
	Token string `json:"token,omitempty"`
}

// Receipt is a node's statement that one instance of an image now serves one session. It is the
// predicate of an in-toto statement whose subject is the image.
type Receipt struct {
	Ledger      string    `json:"ledger"`
	Tenant      string    `json:"tenant"`
	Claim       uint64    `json:"claim,string"`
	Agent       string    `json:"agent"`
	Link        string    `json:"link"` // names the whole delegation chain
	Account     string    `json:"account"`
	Node        string    `json:"node"`
	PolicyEpoch uint64    `json:"policyEpoch,string"`
	Template    string    `json:"template"`
	TemplateID  string    `json:"templateId"`
	Image       string    `json:"imageSha256"`
	Isolation   string    `json:"isolation"`
	Resources   Resources `json:"resources"`
	Network     Network   `json:"network"`
	Secrets     []string  `json:"secrets,omitempty"`

	// The node adds these to the result of NewReceipt.
	Instance   string   `json:"instance"` // hexadecimal nonce, drawn when the instance started
	Warm       bool     `json:"warm"`
	Runtime    Runtime  `json:"runtime"`
	Provenance string   `json:"provenanceSha256,omitempty"` // of the SLSA statement that the node verified
	Evidence   Evidence `json:"evidence"`
}

// NewReceipt returns the part of a receipt that the ledger dictates.
func NewReceipt(ledger nhi.Digest, tenant nhi.ID, a *Assignment) *Receipt {
	return &Receipt{
		Ledger: hexDigest(ledger), Tenant: tenant.String(), Claim: a.Claim, Agent: a.Agent.String(), Link: a.Link.String(),
		Account: a.Account.String(), Node: a.Node.String(), PolicyEpoch: a.PolicyEpoch, Template: a.Template,
		TemplateID: hexDigest(a.TemplateID), Image: hexDigest(a.Image), Isolation: a.Class.String(), Resources: a.Resources,
		Network: a.Network, Secrets: a.Secrets,
	}
}

// Meets checks a receipt against the result of NewReceipt. Errors wrap ErrMismatch and name the field.
func (r *Receipt) Meets(want *Receipt) error {
	for _, f := range []struct {
		name  string
		equal bool
	}{
		{"ledger", r.Ledger == want.Ledger}, {"tenant", r.Tenant == want.Tenant}, {"claim", r.Claim == want.Claim},
		{"agent", r.Agent == want.Agent}, {"link", r.Link == want.Link}, {"account", r.Account == want.Account},
		{"node", r.Node == want.Node}, {"policy epoch", r.PolicyEpoch == want.PolicyEpoch},
		{"template", r.Template == want.Template && r.TemplateID == want.TemplateID}, {"image", r.Image == want.Image},
		{"isolation", r.Isolation == want.Isolation}, {"resources", r.Resources == want.Resources},
		{"network", r.Network == want.Network}, {"secrets", slices.Equal(r.Secrets, want.Secrets)},
	} {
		if !f.equal {
			return mismatch(f.name)
		}
	}
	return nil
}

// statement returns the receipt's in-toto statement as canonical JSON (RFC 8785).
func (r *Receipt) statement() ([]byte, error) {
	raw, err := json.Marshal(map[string]any{
		"_type": intoto.StatementTypeUri, "predicateType": ReceiptType, "predicate": r,
		"subject": []any{map[string]any{"name": r.Template, "digest": map[string]string{"sha256": r.Image}}},
	})
	if err != nil {
		return nil, fmt.Errorf("encode receipt: %w", err)
	}
	return jcs.Transform(raw)
}

// Sign returns the body of the sandbox.bind event that carries the receipt.
func (r *Receipt) Sign(ctx context.Context, s nhi.Signer) (*BindBody, error) {
	b := &BindBody{Claim: r.Claim, Warm: r.Warm}
	instance, err := hex.DecodeString(r.Instance)
	if err != nil || len(instance) != len(b.Instance) {
		return nil, invalid("instance", "must be 32 hexadecimal digits")
	}
	b.Instance = [16]byte(instance)
	payload, err := r.statement()
	if err != nil {
		return nil, err
	}
	b.Statement, err = signPayload(ctx, s, payload, MaxReceipt)
	return b, err
}

// BindBody is the body of sandbox.bind. The event's account is the session's. The body repeats
// what Apply needs from the receipt, because Apply parses no JSON.
type BindBody struct {
	Claim     uint64   `cbor:"1,keyasint"`
	Instance  [16]byte `cbor:"2,keyasint"`
	Warm      bool     `cbor:"3,keyasint,omitempty"`
	Statement []byte   `cbor:"4,keyasint"` // the receipt's DSSE envelope
}

// Check validates the body. It does not parse the statement.
func (b *BindBody) Check() error {
	if len(b.Statement) == 0 || len(b.Statement) > MaxReceipt {
		return invalid("statement", fmt.Sprintf("must have 1 to %d bytes", MaxReceipt))
	}
	return nil
}

// Encode returns the canonical body.
func (b *BindBody) Encode() ([]byte, error) { return encode("binding", b) }

// DecodeBindBody parses and validates the body of sandbox.bind.
func DecodeBindBody(body []byte) (*BindBody, error) { return decode[BindBody]("binding", body) }

// Open verifies the receipt with the node's key and checks it against the body. It needs no network.
func (b *BindBody) Open(ctx context.Context, pk *nhi.PublicKey) (*Receipt, error) {
	payload, err := openPayload(ctx, pk, b.Statement, MaxReceipt)
	if err != nil {
		return nil, err
	}
	var s struct{ Predicate Receipt }
	if err := json.Unmarshal(payload, &s); err != nil {
		return nil, invalid("statement", "is not a receipt")
	}
	r := &s.Predicate
	// Encoding it again checks the types, the subject and that no field is unknown or repeated.
	if again, err := r.statement(); err != nil || !bytes.Equal(again, payload) {
		return nil, invalid("statement", "is not a receipt in its canonical encoding")
	}
	switch {
	case r.Claim != b.Claim:
		return nil, mismatch("claim")
	case r.Instance != hex.EncodeToString(b.Instance[:]):
		return nil, mismatch("instance")
	case r.Warm != b.Warm:
		return nil, mismatch("warm")
	}
	return r, nil
}

// Satisfies checks that a receipt has the provenance and the evidence that its template requires.
func (r *Receipt) Satisfies(t *TemplateBody) error {
	if t.Builder != "" && r.Provenance == "" {
		return mismatch("provenance")
	}
	_, err := r.Attestation(t)
	return err
}
