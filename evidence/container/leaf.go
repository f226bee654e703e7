package container

import (
	"crypto/sha256"
	"fmt"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// DecodeProof parses an event proof file and its leaf. It does not verify the proof.
func DecodeProof(file []byte) (*verify.EventProof, *verify.Leaf, error) {
	proof, err := verify.DecodeEventProof(file)
	if err != nil {
		return nil, nil, err
	}
	leaf, err := verify.DecodeLeaf(proof.Leaf)
	return proof, leaf, err
}

// CheckEntry checks that a leaf was accepted, and that it commits to the data stored beside its proof:
// the body of a system leaf, and the outcome's detail. It returns the signed event, or nil for a
// system leaf.
func CheckEntry(proof *verify.EventProof, leaf *verify.Leaf, body, detail []byte) (*nhi.Event, error) {
	if !leaf.Outcome.Code.Accepted() {
		return nil, fmt.Errorf("leaf %d (%s) was refused (%s)", leaf.Index, leaf.Kind, leaf.Outcome.Code)
	}
	return CheckContent(proof, leaf, body, detail)
}

// CheckContent is CheckEntry for a leaf that may have been refused.
func CheckContent(proof *verify.EventProof, leaf *verify.Leaf, body, detail []byte) (*nhi.Event, error) {
	name := fmt.Sprintf("leaf %d (%s)", leaf.Index, leaf.Kind)
	var detailDigest nhi.Digest
	if len(detail) > 0 {
		detailDigest = sha256.Sum256(detail)
	}
	switch system := leaf.Assurance == verify.AssuranceSystem; {
	case detailDigest != leaf.Outcome.Detail:
		return nil, fmt.Errorf("the result of %s does not match its digest", name)
	case system && nhi.PayloadDigest(body) != leaf.Payload, !system && body != nil:
		return nil, fmt.Errorf("the body of %s does not match its digest", name)
	case system:
		return nil, nil
	case proof.Payload == nil || proof.Evidence == nil:
		return nil, fmt.Errorf("the proof of %s lacks the event or its signature", name)
	}
	return nhi.DecodeEvent(proof.Payload)
}
