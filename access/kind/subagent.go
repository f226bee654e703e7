package kind

import "github.com/creto-systems/creto/nhi"

// SubAgent is the kind with which a workload starts a sub-agent. Like [Job], package workload decides it.
const SubAgent = "delegation.subagent"

// SubAgentBody registers a sub-agent's delegation, or issues a token under it. A node signs it for a
// token of the parent. The first delegation also registers the sub-agent, whose name is an addendum.
type SubAgentBody struct {
	Name  string     `cbor:"1,keyasint"` // of the binding that the parent's token is from
	Agent nhi.ID     `cbor:"2,keyasint"`
	Link  []byte     `cbor:"3,keyasint"`          // the body of the delegation, for which registry.Link.ByToken holds
	Token nhi.Digest `cbor:"4,keyasint,omitzero"` // SHA-256 of its text; zero to register
}
