package tenant

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/spec"
)

// starters is how a workload identifies who starts its jobs.
type starters struct {
	workload.StartersBody
	users []string // of its addendum
}

func (s *starters) equal(other *starters) bool {
	return s.Required == other.Required && slices.Equal(s.Claims, other.Claims) &&
		slices.Equal(s.People, other.People) && slices.Equal(s.users, other.users)
}

// planStarters must come before the workload's item, so that no job runs without the setting. binding
// is nil for a new workload, which requires a starter by default. An existing one stays as it is.
func (t *workloadPlanner) planStarters(ctx context.Context, key string, w spec.Workload, binding *cretov1.WorkloadBinding) (*planItem, error) {
	item := &planItem{name: "starters of the " + workloadItem + w.Name, always: true}
	have, err := t.readStarters(ctx, binding.GetStartersIndex())
	if err != nil {
		return nil, fmt.Errorf("read the %s: %w", item.name, err)
	}
	want := &starters{StartersBody: workload.StartersBody{Name: w.Name, Claims: w.StarterClaims()}}
	want.Required = w.Starter == spec.StarterRequired || w.Starter == "" && (binding == nil || have.Required)
	for _, user := range slices.Sorted(maps.Keys(w.Starters)) {
		people, _, err := t.findPeople(ctx, key+".starters", []string{w.Starters[user]})
		if err != nil {
			return nil, err
		}
		if len(people) > 0 {
			want.users = append(want.users, user)
			want.People = append(want.People, people[0])
		}
	}
	if want.equal(have) && binding != nil {
		return item, nil
	}
	mode := spec.StarterOptional
	if want.Required {
		mode = spec.StarterRequired
	}
	if want.Required && len(want.Claims) == 0 {
		mode += " unless the JWT names none"
	}
	item.add(func(ctx context.Context) error { return t.setStarters(ctx, want) },
		"set the starter of the %s%s: %s, from the claim %s, with %d mapped CI users",
		workloadItem, w.Name, mode, cmp.Or(w.StarterClaim, strings.Join(workload.UserClaims, " or ")), len(want.users))
	return item, nil
}

// readStarters reads a workload.starters event. The index 0 means none.
func (t *workloadPlanner) readStarters(ctx context.Context, index uint64) (*starters, error) {
	s := new(starters)
	if index == 0 {
		return s, nil
	}
	r, err := cretov1.NewEventServiceClient(t.conn).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: t.id[:], Index: index, WithAddenda: true})
	if err != nil {
		return nil, err
	}
	event, err := nhi.DecodeEvent(r.GetEvent().GetPayload())
	if err != nil {
		return nil, err
	}
	for _, users := range r.GetEvent().GetAddenda() { // none after an erasure, so the map is written again
		if err := json.Unmarshal(users.GetData(), &s.users); err != nil {
			return nil, err
		}
	}
	return s, canon.Unmarshal(event.Body, &s.StartersBody)
}

func (t *workloadPlanner) setStarters(ctx context.Context, s *starters) error {
	var addenda []nhi.Addendum
	if len(s.users) > 0 {
		text, _ := json.Marshal(s.users) // strings always have an encoding
		users, digest := approvalapi.NewAddendum(text)
		s.Users = digest
		addenda = append(addenda, users)
	}
	return change.Submit(ctx, change.SignedBy(t.authority), workload.KindStarters, nhi.ID{}, &s.StartersBody, addenda...)
}
