package tenant

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/access/workloadapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/spec"
)

// planStarters must come before the workload's item, so that no job runs without the setting. binding
// is nil for a new workload.
func (t *workloadPlanner) planStarters(ctx context.Context, key string, w spec.Workload, binding *cretov1.WorkloadBinding) (*planItem, error) {
	item := &planItem{name: "starters of the " + workloadItem + w.Name, always: true}
	have, err := workloadapi.ReadStarters(ctx, t.conn, t.id, binding)
	if err != nil {
		return nil, fmt.Errorf("read the %s: %w", item.name, err)
	}
	want := &workloadapi.Starters{StartersBody: workload.StartersBody{Name: w.Name, Claims: w.StarterClaims()}}
	want.Required = w.Starter != spec.StarterOptional
	for _, user := range slices.Sorted(maps.Keys(w.Starters)) {
		people, _, err := t.findPeople(ctx, key+".starters", []string{w.Starters[user]}, have.People...)
		if err != nil {
			return nil, err
		}
		if len(people) > 0 {
			want.Map(user, people[0])
		}
	}
	if want.Equal(have) && binding.GetStartersIndex() != 0 {
		return item, nil
	}
	mode := spec.StarterOptional
	if want.Required {
		mode = spec.StarterRequired
	}
	if want.Required && len(want.Claims) == 0 {
		mode += " unless the JWT names none"
	}
	item.add(func(ctx context.Context) error { return want.Submit(ctx, change.SignedBy(t.authority)) },
		"set the starter of the %s%s: %s, from the claim %s, with %d mapped CI users",
		workloadItem, w.Name, mode, cmp.Or(w.StarterClaim, strings.Join(workload.UserClaims, " or ")), len(want.CIUsers))
	return item, nil
}
