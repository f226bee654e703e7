package invoice

import "github.com/creto-systems/creto/ledger/verify"

// Breakdown splits the amount of a cost proof by delegation chain. It is an interface because it
// must read sandbox events, which this package does not know.
type Breakdown interface {
	// Begin is called once, before the first leaf.
	Begin(f *Figure) error
	// Attribute sees every leaf in order. If a node signed the leaf for an agent, it returns a copy
	// with that agent and its link.
	Attribute(leaf *verify.Leaf, payload []byte) *verify.Leaf
	// Add receives each cost that the figure counts.
	Add(c Cost)
	// Finish is called last. An error fails the proof.
	Finish() error
}

// SandboxOwner names the agent that started a sandbox, and its link.
type SandboxOwner struct {
	Claim uint64 `json:"claim,string"` // index of the leaf that started the sandbox
	Agent string `json:"agent"`
	Link  string `json:"link"`
}
