package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	message "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
)

func (c *Console) policyTryPage(r *request) error {
	p, err := c.readPolicy(r)
	if err != nil {
		return err
	}
	totals, err := policy.DecodeTotals(p.Bundle.Totals)
	if err != nil {
		return err
	}
	return c.render(r, "policy_try", page{Title: "Try an action", Section: "policy", Data: struct {
		Tab, Agent string
		Totals     []policy.Total
	}{"try", r.Form.Get("agent"), totals}})
}

// policyAnswer is how the policy decides an action.
type policyAnswer struct {
	*policy.Explanation
	Agent  nhi.ID
	People policyNames
	Notes  []string
	Lines  map[string]int // of the rules, by set and ID
}

// Reason returns the deciding rules as a sentence.
func (a policyAnswer) Reason() string {
	if a.Outcome == policy.Approval {
		return sentence("approval is " + a.Why())
	}
	return sentence(a.Why())
}

// Sentence formats an obstacle.
func (policyAnswer) Sentence(text string) string { return sentence(text) }

// Decided reports whether a rule determined the outcome.
func (a policyAnswer) Decided(rule string) bool { return slices.Contains(a.Deciding, rule) }

// DelegationCovers reports whether the agent's delegation was checked and covers the action.
func (a policyAnswer) DelegationCovers() bool { return a.Covered != nil && *a.Covered }

// Exclusions lists the people whom a step would not ask, in a stable order.
func (a policyAnswer) Exclusions(s policy.Asked) []nhi.ID {
	return slices.SortedFunc(maps.Keys(s.Excluded), func(x, y nhi.ID) int { return strings.Compare(a.People.Name(x), a.People.Name(y)) })
}

// tryAction explains an action as "creto policy explain" does. It commits nothing.
func (c *Console) tryAction(r *request) error {
	var answer policyAnswer
	action, err := r.triedAction()
	if err != nil {
		return err
	}
	if action.Resource, answer.Notes, err = c.resolveTarget(r, action); err != nil {
		return err
	}
	by, err := c.requester(r, strings.TrimSpace(r.PostForm.Get("agent")))
	if err != nil {
		return err
	}
	current, err := c.readPolicy(r)
	if err != nil {
		return err
	}
	b := current.Bundle
	p, err := policy.Compile(&kind.PublishBody{Hard: string(b.Hard), Soft: string(b.Soft), Chains: b.Chains, Totals: b.Totals})
	if err == nil {
		answer.Explanation, err = c.policyCluster(r).Explain(r.Context(), p, by, action)
	}
	if err != nil {
		return asInputError(err)
	}
	var ids []nhi.ID
	if !by.ID.IsZero() {
		ids = append(ids, by.ID)
	}
	for _, s := range answer.Steps {
		ids = slices.AppendSeq(append(ids, s.Eligible...), maps.Keys(s.Excluded))
	}
	if answer.People, err = c.describePolicies(r, nil, ids...); err != nil {
		return err
	}
	answer.Agent, answer.Lines = by.ID, policy.RuleLines(b)
	return c.render(r, "policy_try#answer", page{Data: answer})
}

func (r *request) triedAction() (a policy.Action, err error) {
	form := r.PostForm
	a.Operation, a.Resource = strings.TrimSpace(form.Get("operation")), strings.TrimSpace(form.Get("resource"))
	if a.Operation == "" || a.Resource == "" {
		return a, failure(http.StatusBadRequest, "Enter an action and a resource, such as pay and invoice:7.")
	}
	arguments, err := kind.CanonicalArguments([]byte(cmp.Or(strings.TrimSpace(form.Get("arguments")), "{}")))
	if invalid, ok := errors.AsType[*kind.InvalidError](err); ok {
		return a, failure(http.StatusBadRequest, "%s", sentence("the arguments "+invalid.Reason))
	}
	a.Parameters, a.Totals = json.RawMessage(arguments), make(map[string]int64)
	for field := range form {
		name, isTotal := strings.CutPrefix(field, "total:")
		if text := strings.TrimSpace(form.Get(field)); isTotal && text != "" {
			n, err := strconv.ParseInt(text, 10, 64)
			if err != nil {
				return a, failure(http.StatusBadRequest, "The running total %q must be a whole number.", name)
			}
			a.Totals[name] = n
		}
	}
	return a, err
}

// resolveTarget replaces the name of an account, or of a message's recipient, with its ID.
func (c *Console) resolveTarget(r *request, a policy.Action) (resource string, notes []string, err error) {
	if recipient, ok := policy.Recipient(a); ok {
		id, err := c.resolveIdentity(r, recipient)
		return message.Resource(id), nil, err
	}
	name, isAccount := strings.CutPrefix(a.Resource, "account:")
	if _, err := nhi.ParseID(name); !isAccount || err == nil {
		return a.Resource, nil, nil
	}
	var id nhi.ID
	d, err := names.Lookup(r.Context(), c.cfg.Conn, r.Tenant, names.Account, name)
	if err == nil {
		id, err = d.Resolve(name)
	}
	if _, unknown := errors.AsType[*names.NotFoundError](err); unknown || status.Code(err) == codes.PermissionDenied {
		return a.Resource, []string{fmt.Sprintf("No account that you can see is named %q, so it is treated as an external resource.", name)}, nil
	}
	return "account:" + id.String(), nil, asInputError(err)
}

// requester returns an identity with its delegation and account. It is zero if the name is empty.
func (c *Console) requester(r *request, name string) (by policy.Requester, err error) {
	if name == "" {
		return by, nil
	}
	if by.ID, err = c.resolveIdentity(r, name); err != nil {
		return by, err
	}
	d, err := c.describe(r, names.Identity, []nhi.ID{by.ID})
	if err != nil {
		return by, err
	}
	switch e, found := d.Get(by.ID); {
	case !found:
		return by, failure(http.StatusBadRequest, "No agent has the ID %s.", by.ID)
	case e.Type != registry.Agent.String():
		return by, nil
	}
	info, err := c.agentManager(r).Get(r.Context(), by.ID)
	if err != nil {
		return by, err
	}
	if by = policy.RequesterOf(info); by.Link.IsZero() {
		return by, failure(http.StatusBadRequest, "The agent %q has no delegation. Renew it, or leave the agent empty.", name)
	}
	return by, nil
}
