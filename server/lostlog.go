package server

import (
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/offline"
)

// explainLostLog adds the way on to the error of a missing or damaged Raft log.
func explainLostLog(state *ledger.Log, node nhi.ID, dir string, cause error) error {
	hint := "a voter that has lost entries must not vote again: resync it, or remove it and let a new node join; see docs/runbooks/log-damaged.md"
	if snap, err := state.Read(); err == nil {
		defer snap.Close()
		if only, _ := offline.IsOnlyVoter(snap, node); only {
			hint = fmt.Sprintf("this is the only voter, and it can continue from its state: run `creto recover prepare --dir %s --out statement.cbor`; "+
				"see docs/runbooks/log-damaged.md#one-host", dir)
		}
	}
	return fmt.Errorf("%w; %s", cause, hint)
}
