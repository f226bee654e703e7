package verify

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/nhi"
)

// RoleGateway is the role of a KeyUse for the inference gateway that signed an event for an agent.
// Its name is the gateway's identity, or empty if the proof has no key registration.
const RoleGateway = "gateway"

// serviceType is the identity type of a service in the body of identity.register.
const serviceType = 3

// byInferenceGateway reports whether a leaf is one that a tenant's service may sign for a token.
func byInferenceGateway(l *Leaf) bool {
	return (l.Kind == "inference.reserve" || l.Kind == "inference.settle") &&
		l.Assurance == AssuranceGateway && l.Token != nhi.Digest{}
}

// checkKeyOwner checks that the owner of the signing key may sign in the name of the leaf's agent.
// system says that the key is registered in the system log.
func checkKeyOwner(l *Leaf, key *keyGrant, system bool) error {
	switch {
	case byInferenceGateway(l):
		// Nodes sign other kinds for tokens, and the ledger refuses these from them.
		if l.Outcome.Code.Accepted() && (system || key.hasType && key.ownerType != serviceType) {
			return fmt.Errorf("the key belongs to %s, which is not a service of the tenant", key.owner)
		}
	case key.owner == l.Agent:
	case l.Assurance == AssuranceSelf:
		return fmt.Errorf("the key was registered for %s, not for the agent", key.owner)
	case !system:
		return errors.New("a tenant's identity may sign only inference.reserve and inference.settle for another identity")
	}
	return nil
}
