package signing

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/level"
)

func TestKindOfALaterLevelIsRefusedBeforeTheConfirmation(t *testing.T) {
	for _, kind := range []string{"approval.cancel", "quota.renumber", "restore.usage"} {
		err := checkConfirmable(kind, level.V7)
		if err == nil || cmdenv.Explain(err).Code != exit.Refused || !strings.Contains(err.Error(), "feature level 8") {
			t.Errorf("%s at level 7: got %v, want a refusal that names level 8", kind, err)
		}
		if err := checkConfirmable(kind, level.V8); err != nil {
			t.Errorf("%s at level 8: %v", kind, err)
		}
	}
	if err := checkConfirmable("quota.set", level.V7); err != nil {
		t.Errorf("quota.set at level 7: %v", err)
	}
}
