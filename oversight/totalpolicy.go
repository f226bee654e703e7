package oversight

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// declaredTotals returns the running totals of the policy in force.
func declaredTotals(v ledger.View) []kind.Total {
	encoded, _ := v.Get(TableTotal, declaredTotalsKey())
	totals, err := kind.DecodeTotals(encoded)
	if err != nil {
		panic(&rows.CorruptError{Table: TableTotal, Key: declaredTotalsKey(), Err: err})
	}
	return totals
}

// declareTotals returns the writes that replace the declarations. Counters stay until they expire.
func declareTotals(v ledger.View, encoded []byte) []ledger.Write {
	if _, had := v.Get(TableTotal, declaredTotalsKey()); !had && len(encoded) == 0 {
		return nil
	}
	return []ledger.Write{{Table: TableTotal, Key: declaredTotalsKey(), Value: encoded, Delete: len(encoded) == 0}}
}

// level3PublishError returns the error that a level 3 binary gives when it decodes a policy, while
// the ledger is below level 4.
func level3PublishError(v ledger.View, body []byte) error {
	if v.Active() >= level.ToolControl {
		return nil
	}
	return canon.UnmarshalMax(body, new(struct {
		Hard   string `cbor:"1,keyasint"`
		Soft   string `cbor:"2,keyasint"`
		Chains []byte `cbor:"3,keyasint,omitempty"`
	}), 64<<10)
}

// holdPublish checks a policy against the feature level and the policy in force.
func holdPublish(ctx context.Context, v ledger.View, ev *nhi.Event, key *nhi.PublicKey) error {
	b, err := kind.DecodePublishBody(ev.Body)
	if err != nil {
		return err
	}
	if len(b.Totals) > 0 && v.Active() < level.ToolControl {
		return fmt.Errorf("running totals require feature level %d; upgrade all nodes, then run creto cluster finalize", level.ToolControl)
	}
	if v.Active() < level.OwnerConfirms && !definesOwner(b.Chains) {
		if e, err := authz.Compile(bundleOf(b)); err == nil && slices.Contains(e.Chains(), kind.OwnerChain) {
			return fmt.Errorf(`@oversight("owner") requires feature level %d; upgrade all nodes, then run creto cluster finalize`, level.OwnerConfirms)
		}
	}
	if chains, _ := kind.DecodeChains(b.Chains); kind.AsksTeam(chains...) && v.Active() < level.Teams {
		return fmt.Errorf("a step with team requires feature level %d; upgrade all nodes, then run creto cluster finalize", level.Teams)
	}
	// An older client drops the declarations, and the rules would then read an argument named totals.
	if len(b.Totals) == 0 && len(declaredTotals(v)) > 0 {
		if e, err := authz.Compile(bundleOf(b)); err == nil && e.ReadsTotals() {
			return errors.New("the rules read context.totals, but the policy no longer declares totals; " +
				"publish it with totals.yaml and a current version of creto, or remove those rules")
		}
	}
	if err := CheckLockout(v, ev.Agent, b); err != nil {
		return err
	}
	return checkLevel(ctx, v, ev, key)
}

// checkTotals checks a policy's declarations and the rules that read them.
func checkTotals(e *authz.Engine, b *kind.PublishBody) error {
	totals, err := kind.DecodeTotals(b.Totals)
	if err != nil || len(totals) == 0 {
		return err
	}
	operations := make(map[string][]string)
	for _, t := range totals {
		if i := slices.IndexFunc(t.Operations, bypassesRequests); i >= 0 {
			return &kind.InvalidError{Field: "total", Reason: fmt.Sprintf(
				"%q cannot count %s, which runs without an approval request; limit it with a quota or budget", t.Name, t.Operations[i])}
		}
		operations[t.Name] = t.Operations
	}
	if err := e.CheckTotals(operations); err != nil {
		return err
	}
	_, err = authz.Compile(authz.Bundle{Hard: []byte(b.Hard + forbidCounted(totals)), Soft: []byte(b.Soft)})
	return err
}

// bypassesRequests reports whether the ledger or a sandbox node allows an operation by policy alone.
func bypassesRequests(operation string) bool {
	return authz.IsSandboxAction(operation) || slices.Contains(kind.Ungranted(), operation) || slices.Contains([]string{
		"inference.reserve", "inference.resolve", "message.open", "message.send", "sandbox.create", "sandbox.extend", "usage.import",
		"invoice.collect", "stripe.payer",
	}, operation)
}

// ForbidCounted returns Cedar text that forbids the operations that running totals count, or "".
// Enforcers get it after the hard set: they decide locally, so they cannot count an action.
func ForbidCounted(v ledger.View) string { return forbidCounted(declaredTotals(v)) }

func forbidCounted(totals []kind.Total) string {
	var actions []string
	for _, t := range totals {
		for _, operation := range t.Operations {
			actions = append(actions, `Action::"`+operation+`"`) // an operation has no quotes or backslashes
		}
	}
	if len(actions) == 0 {
		return ""
	}
	slices.Sort(actions)
	return "\n@id(\"running-total-needs-approval-request\")\nforbid (principal, action in [" + strings.Join(slices.Compact(actions), ", ") + "], resource);\n"
}
