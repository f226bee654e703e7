package calls

import (
	"fmt"
	"reflect"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The bodies as they are at earlier levels.
var (
	level3Reserve = firstFields[kind.CallReserveBody](14)
	level3Settle  = firstFields[kind.CallSettleBody](9)
	level4Reserve = firstFields[kind.CallReserveBody](17)
	level4Settle  = firstFields[kind.CallSettleBody](16)
	level5Reserve = firstFields[kind.CallReserveBody](18)

	level5Reconcile = firstFields[kind.ReconcileBody](13)
)

func firstFields[T any](n int) reflect.Type {
	return reflect.StructOf(reflect.VisibleFields(reflect.TypeFor[T]())[:n])
}

// checkLevel refuses a body with fields of a level that is not active. It decodes the body without
// those fields, so that even a malformed body fails exactly as in a binary that lacks them.
func checkLevel(v ledger.View, ev *nhi.Event) error {
	var body reflect.Type
	switch reserve := ev.Kind == kind.CallReserve; {
	case ev.Kind == kind.CallReconcile && v.Active() < level.SkippedRows:
		body = level5Reconcile
	case v.Active() >= level.HostedTools, !reserve && v.Active() >= level.V5:
		return nil
	case v.Active() >= level.V5:
		body = level5Reserve
	case reserve && v.Active() >= level.CodingAgents:
		body = level4Reserve
	case reserve:
		body = level3Reserve
	case v.Active() >= level.CodingAgents:
		body = level4Settle
	default:
		body = level3Settle
	}
	if err := canon.Unmarshal(ev.Body, reflect.New(body).Interface()); err != nil {
		return fmt.Errorf("decode %s at feature level %d: %w", ev.Kind, v.Active(), err)
	}
	return nil
}
