package team

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// PolicyPlan gives a policy the rules that all teams share.
type PolicyPlan struct {
	Steps []Step   // none if the policy needs no change
	Kept  []string // what happens to the company's edits
}

// FileRules are the parts of the set-up file from which rules follow.
type FileRules struct {
	Templates []SandboxAccess
	// SecondPerson has the MCP servers whose calls need a second person.
	SecondPerson []string
}

// PlanPolicy plans the one publication that teams need: when the first team enforces, a list changes,
// or the policy still has copies for each team. Call it after PlanRecord and PlanList, and submit its
// steps after the records.
func (t *Tenant) PlanPolicy(ctx context.Context) (*PolicyPlan, error) {
	if isShared(t.policy) {
		return t.planPublication(ctx, new(*t.policy), new(sharing))
	}
	return t.PlanSetupPolicy(ctx, FileRules{})
}

// PlanSetupPolicy is PlanPolicy for setup. It also updates unedited shared rules, and replaces the
// rules that follow from the file.
func (t *Tenant) PlanSetupPolicy(ctx context.Context, file FileRules) (*PolicyPlan, error) {
	next, shared, err := t.nextPolicy(file)
	if err != nil {
		return nil, fmt.Errorf("add the teams' rules to the policy: %w", err)
	}
	return t.planPublication(ctx, next, shared)
}

func (t *Tenant) planPublication(ctx context.Context, next *policy.Source, shared *sharing) (*PolicyPlan, error) {
	if len(t.listChanges) > 0 {
		next.Hard = t.withLists(next.Hard)
		shared.lists = t.listChanges
	}
	if t.split != nil {
		if err := t.split.extend(next); err != nil {
			return nil, err
		}
	}
	plan := &PolicyPlan{Kept: shared.kept}
	if next.Hard == t.policy.Hard && next.Soft == t.policy.Soft && !shared.addedChain {
		return plan, nil
	}
	// The shared rules cover a team only if it has a record.
	for _, team := range shared.copied {
		_, stored := t.Stored(team.Account)
		if _, planned := t.planned[team.Account]; stored || planned {
			continue
		}
		event, err := t.PlanRecord(team.Account, team.record())
		if err != nil {
			return nil, err
		}
		plan.Steps = append(plan.Steps, Step{fmt.Sprintf("record that team %s enforces, with the approvers in group %s", team.Name, team.Group), *event})
	}
	body, err := next.Body(nhi.ParseID)
	if err != nil {
		return nil, fmt.Errorf("add the teams' rules to the policy: %w", err)
	}
	encoded, err := body.Encode()
	if err != nil {
		return nil, fmt.Errorf("add the teams' rules to the policy: %w", err)
	}
	voided, err := t.openRequests(ctx, slices.Concat(shared.removed, shared.extended, shared.exempted, shared.updated, shared.written, shared.dropped))
	if err != nil {
		return nil, fmt.Errorf("list the open approval requests: %w", err)
	}
	publish := change.Event{Kind: kind.Publish, Body: encoded, Addenda: []nhi.Addendum{kind.Replaces(t.epoch)}}
	plan.Steps = append(plan.Steps, Step{shared.describe(voided), publish})
	return plan, nil
}

func (t *Tenant) nextPolicy(file FileRules) (next *policy.Source, s *sharing, err error) {
	templates := file.Templates
	next, s = new(*t.policy), new(sharing)
	if !isShared(next) && (len(t.copied)+len(templates)+len(file.SecondPerson) > 0 || t.anyEnforces()) {
		if next, s, err = share(next, t.copied); err != nil {
			return nil, nil, err
		}
	}
	hard, soft := sandboxRules(templates, readSplits(splitRules(next.Hard)))
	soft = append(soft, serverRules(file.SecondPerson)...)
	next.Hard = s.replaceGenerated(next.Hard, hard)
	next.Soft = s.replaceGenerated(s.adaptToRuns(next.Soft, len(templates) > 0), soft)
	if isShared(next) {
		next.Soft = s.updateRules(next.Soft)
	}
	if s.addedChain || len(s.added)+len(s.written) == 0 {
		return next, s, nil
	}
	// The new rules need the chain, which the company may have deleted.
	if err := yamlfile.DecodeConfig([]byte(next.Chains), &s.chains); err != nil || chainIndex(s.chains, Chain) >= 0 {
		return next, s, err
	}
	next.Chains, err = s.shareChains(next.Soft)
	return next, s, err
}

// openRequests returns the pending and approved requests that any of the rules opened.
func (t *Tenant) openRequests(ctx context.Context, rules []string) (open []string, _ error) {
	if len(rules) == 0 {
		return nil, nil
	}
	list := cretov1.NewOversightServiceClient(t.cluster.Conn).ListApprovals
	for _, state := range []kind.State{kind.StatePending, kind.StateApproved} {
		req := &cretov1.ListApprovalsRequest{Tenant: t.cluster.Tenant[:], State: state.String()}
		for a, err := range paging.Items(ctx, list, req, (*cretov1.ListApprovalsResponse).GetApprovals) {
			if err != nil {
				return nil, err
			}
			if slices.ContainsFunc(a.GetPolicies(), func(id string) bool { return slices.Contains(rules, id) }) {
				open = append(open, fmt.Sprintf("%d (%s)", a.GetRequestId(), a.GetOperation()))
			}
		}
	}
	return open, nil
}

func (s *sharing) describe(voided []string) string {
	var parts []string
	title := "publish the policy: "
	if s.addedChain {
		title, parts = "publish the policy for all teams that enforce: ", []string{"add the chain " + Chain}
	}
	parts = append(parts, s.lists...)
	list := func(format string, ids []string) {
		if len(ids) > 0 {
			parts = append(parts, fmt.Sprintf(format, strings.Join(ids, ", ")))
		}
	}
	list("add the rules %s", s.added)
	list("extend the rules %s, with any edits", s.extended)
	list("skip the rules %s in runs", s.exempted)
	list("update the unedited rules %s to those of the current starter", s.updated)
	list("write the rules %s as the file says", s.written)
	list("remove the rules %s", s.dropped)
	if len(s.removed) > 0 {
		parts = append(parts, fmt.Sprintf("remove %d unedited copies for single teams", len(s.removed)))
	}
	list("this voids the open requests %s, so their agents must ask again", voided)
	return title + strings.Join(parts, "; ")
}
