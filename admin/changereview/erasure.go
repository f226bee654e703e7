package changereview

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/admin/erasure"
	"github.com/creto-systems/creto/ledger"
)

// maxErasurePlans bounds the work for a request that erases many subjects.
const maxErasurePlans = 2

// Erasure is the plan for one subject of a request.
type Erasure struct {
	Subject string
	erasure.Plan
}

// addErasures says what each erasure of a subject would take and leave now.
func (r *Review) addErasures(ctx context.Context, d *describer, events []*event) {
	planned := 0
	for _, e := range events {
		b, ok := e.body.(*ledger.EraseSubjectBody)
		if !ok {
			continue
		}
		if planned++; planned > maxErasurePlans {
			r.Warnings = append(r.Warnings, fmt.Sprintf("Only the data of the first %d erased subjects is listed.", maxErasurePlans))
			return
		}
		plan, err := erasure.Describe(ctx, d.state.Log(), d.state.Tenant(), b.Subject)
		if err != nil {
			r.Warnings = append(r.Warnings, fmt.Sprintf("The data of %s is not listed: %v.", d.name(b.Subject), err))
			continue
		}
		r.Erasures = append(r.Erasures, Erasure{d.name(b.Subject), plan})
	}
}
