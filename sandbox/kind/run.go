package kind

import (
	"slices"

	"github.com/creto-systems/creto/nhi"
)

// A run is a sandbox whose model calls and actions the ledger counts. Runs need feature level 6.
const (
	// RunSecret is the built-in secret that makes a sandbox a run. Its value is the token for the
	// run's actions, which never leaves the node. The receipt lists secrets, so it covers this choice,
	// and a node that predates runs refuses the sandbox.
	RunSecret = "creto.run"

	// RunEnd is the system leaf that closes a run's record: RunEndBody.
	RunEnd = "system.sandbox.run"

	// MaxRunTokens limits the tokens of one run. A run of MaxWall needs about 200.
	MaxRunTokens = 400
)

// Operations that the node requests for a run, besides tool calls and egress.
const (
	ActionCommand = "run.command"
	ActionPush    = "git.push"

	// These need feature level 7.

	ActionTask        = "run.task"
	ActionPullRequest = "git.pull_request"
	ActionResult      = "run.result"
)

// IsRun reports whether a sandbox with these secrets is a run.
func IsRun(secrets []string) bool { return slices.Contains(secrets, RunSecret) }

// RunCounts are the numbers of accepted leaves that were made with a run's tokens.
type RunCounts struct {
	Calls    uint64 `cbor:"1,keyasint,omitempty"` // inference.reserve
	Requests uint64 `cbor:"2,keyasint,omitempty"` // approval.request
	Claims   uint64 `cbor:"3,keyasint,omitempty"` // approval.claim
}

// RunEndBody is the body of system.sandbox.run. After that leaf, the run's tokens can settle and
// report, but start nothing.
type RunEndBody struct {
	Claim  uint64       `cbor:"1,keyasint"`
	Counts RunCounts    `cbor:"2,keyasint"`
	Tokens []nhi.Digest `cbor:"3,keyasint,omitempty"` // every token of the run, ascending
	// Restored is true if the ledger was restored or recovered during the run. The counts then lack
	// whatever it lost.
	Restored bool `cbor:"4,keyasint,omitempty"`
}
