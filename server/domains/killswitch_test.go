package domains

import (
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	messagekind "github.com/creto-systems/creto/messaging/kind"
	approval "github.com/creto-systems/creto/oversight/kind"
)

func TestKillSwitchRefusesOtherKindsFromLevel5(t *testing.T) {
	for active, want := range map[uint32]verify.OutcomeCode{level.V4: verify.OutcomeAccepted, level.V5: verify.OutcomeDenied} {
		w := newRightsTenant(t, active, false)
		w.admin(approval.Stop, &approval.StopBody{Agent: w.bot.ID})
		keys := messagekind.KeysBody{Generation: 1, Signed: messagekind.Prekey{KEM: make([]byte, 1184)}}
		if r := w.sign(w.bot, w.link, messagekind.Keys, keys); r.Outcome != want {
			t.Errorf("level %d: got %s, want %s", active, describe(r), want)
		}
	}
}
