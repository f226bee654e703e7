package spec

import (
	"crypto/sha256"
	"fmt"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/witness"
	"github.com/creto-systems/creto/setup/nodeupdate"
)

// validateWitnesses reads the witness policy as a node does. Its path is resolved by then.
func (f *File) validateWitnesses() error {
	if f.Witnesses == "" {
		return nil
	}
	if f.Node.Witness.Policy != "" {
		return f.ErrorAt("node.witness.policy", "setup sets this from witnesses; remove it")
	}
	text, err := storedtext.Read(f.Witnesses, verify.MaxTrustSize)
	if err != nil || len(text) == 0 {
		return nil // validateFiles has reported it
	}
	if _, err := witness.ParsePolicy(textfile.EndLine(text)); err != nil {
		return f.ErrorAt("witnesses", "%v; see docs/operations/witness.md", err)
	}
	f.witnessesSum = sha256.Sum256(text)
	return nil
}

// WitnessPolicy returns the policy's name on a node. The name depends on the content, so that a change
// restarts the nodes, which read the policy only when they start.
func (f *File) WitnessPolicy() string {
	return fmt.Sprintf("%s%.8x.txt", nodeupdate.WitnessesPrefix, f.witnessesSum[:])
}
