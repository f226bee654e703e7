package domains

import (
	"slices"

	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	messagekind "github.com/creto-systems/creto/messaging/kind"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	approval "github.com/creto-systems/creto/oversight/kind"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// withKillSwitch makes a kill switch apply to events of every kind.
func withKillSwitch(kinds []ledger.Kind) []ledger.Kind {
	kinds[slices.IndexFunc(kinds, func(k ledger.Kind) bool { return k.Name == approval.Stop })].Gate = refuseStopped
	return kinds
}

// refuseStopped refuses a stopped signer's event, unless it records earlier work, ends it or removes access.
func refuseStopped(v ledger.View, ev *ledger.Event) *ledger.Decision {
	switch ev.Kind {
	case meterkind.Usage, meterkind.ExternalUsage, meterkind.Settle, meterkind.Close, meterkind.CallSettle, meterkind.CallProgress,
		approval.Report, approval.Cancel, sandboxkind.Kill, messagekind.Ack, messagekind.Close,
		registry.KindSuspend, registry.KindRevoke, registry.KindRevokeLink, registry.KindTokenRevoke, workload.KindUnbind:
		return nil
	case approval.Request, approval.Claim: // their handler refuses them, and names the switch
		return nil
	}
	if v.Active() < level.StopEveryKind || !oversight.SignerStopped(v, ev) {
		return nil
	}
	return &ledger.Decision{Outcome: verify.OutcomeDenied, Detail: canon.MustMarshal(ledger.PolicyRefusal{Policies: []string{approval.KillSwitchPolicy}})}
}
