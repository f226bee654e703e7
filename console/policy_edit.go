package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
)

const publishedNotice = "The policy was published."

// starterSummaries describe policy.Starters.
var starterSummaries = map[string]string{
	"coding-agents": "Unattended coding agents can read, edit, build and commit. The rest needs approval.",
	"engineering":   "Coding agents work locally. The engineer confirms other calls, and a second person approves dangerous ones.",
	"mcp":           "Calls to MCP tools need approval, except for listed read-only tools.",
	"payments":      "Small payments are allowed. Larger ones need a manager or finance.",
	"production":    "Production changes need two people, with break-glass for emergencies.",
}

// editorField is one file in the policy editor. File is also the name of its form field.
type editorField struct{ File, Label, Hint, Text string }

func editorFields(s *policy.Source) []editorField {
	return []editorField{
		{policy.HardFile, "Hard rules", "Permit or forbid actions. An action that no rule permits is denied.", s.Hard},
		{policy.SoftFile, "Soft rules", `Forbid rules with @oversight("chain"). A matching action needs approval.`, s.Soft},
		{policy.ChainsFile, "Approval chains", "Who approves, by name or group, in which steps.", s.Chains},
		{policy.TotalsFile, "Running totals", "Sums that rules can read, such as payments per day.", s.Totals},
	}
}

func (c *Console) policyEditPage(r *request) error {
	p, err := c.readPolicy(r)
	if err != nil {
		return err
	}
	people, err := c.describePolicies(r, []*oversight.Policy{p.Policy})
	if err != nil {
		return err
	}
	source, err := policy.SourceOf(p.Bundle, people.Label)
	if err != nil {
		return err
	}
	starter := r.Form.Get("starter")
	if starter != "" {
		if source, err = policy.Starter(starter); err != nil {
			return asInputError(err)
		}
	}
	allowed, err := c.allowRequest(r, source)
	if err != nil {
		return err
	}
	return c.render(r, "policy_edit", page{Title: "Edit policy", Section: "policy", NeedsPasskey: p.Obstacle() == "", Data: struct {
		Policy   currentPolicy
		Fields   []editorField
		Allowed  []allowedRule
		Starter  string
		Starters map[string]string
	}{p, editorFields(source), allowed, starter, starterSummaries}})
}

// allowedRule is a rule that held a request back.
type allowedRule struct {
	ID    string
	Added []string // to its list in the draft
	Line  int
}

// allowRequest adds what the request in the field "request" lacked to the lists of its rules.
func (c *Console) allowRequest(r *request, source *policy.Source) (rules []allowedRule, err error) {
	id, err := r.optionalIndex("request", 0)
	if id == 0 || err != nil {
		return nil, err
	}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		a, ok := oversight.GetApproval(state.View, id)
		if !ok || !r.reads(a) {
			return errNotFound
		}
		state.TakeTurns(r.Context(), r.Human)
		for _, reason := range state.Reasons(a) {
			rule := allowedRule{ID: reason.Rule}
			if source.Soft, rule.Added, rule.Line = policy.ExtendList(source.Soft, reason.Rule, reason.Call); rule.Line > 0 {
				rules = append(rules, rule)
			}
		}
		return nil
	})
	return rules, err
}

// policyDraft is the editor's text, checked.
type policyDraft struct {
	Current  currentPolicy
	Base     uint64 // the version that the person started from
	Problems []policy.Problem
	source   *policy.Source
	body     *kind.PublishBody // nil if there are problems
}

// Outdated reports whether somebody has published since the person started.
func (d *policyDraft) Outdated() bool { return d.Base != d.Current.Epoch }

// Fields returns the text for the form that publishes it.
func (d *policyDraft) Fields() []editorField { return editorFields(d.source) }

// Digest identifies what would be published, including the people that the names stand for.
func (d *policyDraft) Digest() string { return fmt.Sprintf("%x", policy.Bundle(d.body).Digest()) }

func (c *Console) readDraft(r *request) (*policyDraft, error) {
	d := new(policyDraft)
	var err error
	if d.Base, err = strconv.ParseUint(r.PostForm.Get("base"), 10, 64); err != nil {
		return nil, failure(http.StatusBadRequest, "The form does not say which version was edited. Reload the editor.")
	}
	if d.Current, err = c.readPolicy(r); err != nil {
		return nil, err
	}
	// Browsers send CRLF. A file that was not edited keeps its bytes.
	text := func(file string, published []byte) string {
		if !r.PostForm.Has(file) { // a missing field must not erase rules
			err = failure(http.StatusBadRequest, "The form lacks %s. Reload the editor.", file)
		}
		typed := strings.ReplaceAll(r.PostForm.Get(file), "\r\n", "\n")
		if typed == strings.ReplaceAll(string(published), "\r\n", "\n") {
			return string(published)
		}
		return typed
	}
	b := d.Current.Bundle
	d.source = &policy.Source{
		Hard: text(policy.HardFile, b.Hard), Soft: text(policy.SoftFile, b.Soft), Chains: text(policy.ChainsFile, nil), Totals: text(policy.TotalsFile, nil),
	}
	if err != nil {
		return nil, err
	}
	resolver := approverResolver{c: c, r: r, found: make(map[string]nhi.ID)}
	if resolver.current, err = c.describePolicies(r, []*oversight.Policy{d.Current.Policy}); err != nil {
		return nil, err
	}
	d.body, d.Problems = d.source.Check(resolver.resolve)
	return d, resolver.failed
}

// approverResolver finds the people that a draft's chains name.
type approverResolver struct {
	c *Console
	r *request
	// current has the names that the editor showed. They keep their meaning even if an identity
	// outside the policy has the same name.
	current policyNames
	found   map[string]nhi.ID
	failed  error // the first error that is not the draft's fault
}

func (a *approverResolver) resolve(text string) (nhi.ID, error) {
	if id, ok := a.found[text]; ok {
		return id, nil
	}
	d := a.current.Directory
	id, err := d.Resolve(text)
	if _, known := d.Get(id); err != nil {
		d, err = names.Lookup(a.r.Context(), a.c.cfg.Conn, a.r.Tenant, names.Identity, text)
	} else if !known {
		d, err = a.c.describe(a.r, names.Identity, []nhi.ID{id})
	}
	if err != nil {
		a.failed = cmp.Or(a.failed, err)
		return id, err
	}
	id, err = d.Resolve(text)
	if _, ambiguous := errors.AsType[*names.AmbiguousError](err); ambiguous {
		return id, fmt.Errorf("several identities are named %q; write the person's ID", text)
	}
	switch e, ok := d.Get(id); {
	case err != nil || !ok:
		return id, fmt.Errorf("no person has the name or ID %q", text)
	case e.Type != registry.Human.String():
		return id, fmt.Errorf("%q is not a person, so it cannot approve", text)
	case e.Revoked():
		return id, fmt.Errorf("%q is revoked; remove them from the chain", text)
	}
	a.found[text] = id
	return id, nil
}

// policyReview is what the person sees before publishing.
type policyReview struct {
	*policyDraft
	People   policyNames
	Diffs    []fileDiff
	Warnings []string
	Missed   []policyVersion // the newest of those published since Base
	Replay   *draftReplay
	Voids    voidedRequests
}

// voidedRequests are the open requests that a draft would void.
type voidedRequests struct {
	Count      int
	Readable   []queueRow
	Incomplete bool // older requests were not checked
}

func (c *Console) addVoided(r *request, voids *voidedRequests, draft *authz.Bundle) error {
	const maxChecked = 200 // of each state
	return c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		state.TakeTurns(r.Context(), r.Human)
		for _, open := range []kind.State{kind.StateApproved, kind.StatePending} {
			list, older := oversight.ListApprovals(state.View, oversight.ListQuery{State: open, Limit: maxChecked})
			voids.Incomplete = voids.Incomplete || older != 0
			for _, a := range list {
				if r.Context().Err() != nil || !state.VoidedBy(a, draft) || state.Voided(a) {
					continue
				}
				if voids.Count++; r.reads(a) {
					voids.Readable = append(voids.Readable, queueRow{Approval: a, Summary: state.Summary(a), Status: badgeOf(a)})
				}
			}
		}
		return r.Context().Err()
	})
}

func (c *Console) reviewPolicy(r *request) error {
	d, err := c.readDraft(r)
	if err != nil {
		return err
	}
	review := policyReview{policyDraft: d}
	if d.Outdated() {
		err = c.addMissedVersions(r, &review)
	} else if d.body != nil {
		err = c.addChanges(r, &review)
	}
	if err != nil {
		return err
	}
	return c.render(r, "policy_edit#review", page{Data: review})
}

func (c *Console) addMissedVersions(r *request, review *policyReview) error {
	missed := min(review.Current.Epoch-review.Base, versionsPerPage)
	history, err := c.readPolicyHistory(r, review.Current.Index, int(missed)+1)
	if err != nil {
		return err
	}
	if review.People, err = c.describePolicies(r, history); err != nil {
		return err
	}
	review.Missed, err = c.compareVersions(r, history, review.People)
	return err
}

func (c *Console) addChanges(r *request, review *policyReview) error {
	chains, err := kind.DecodeChains(review.body.Chains)
	if err != nil {
		return err
	}
	if review.People, err = c.describePolicies(r, []*oversight.Policy{review.Current.Policy}, policy.Humans(chains)...); err != nil {
		return err
	}
	next := policy.Bundle(review.body)
	review.Warnings = append(review.source.Warnings(review.body), c.policyCluster(r).Warnings(r.Context(), review.body)...)
	if err := c.addVoided(r, &review.Voids, &next); err != nil {
		return err
	}
	if why := review.Current.me.Obstacle(next); why != "" && review.Current.Obstacle() == "" {
		review.Warnings = append(review.Warnings, "you will not be able to change the policy again: "+why)
	}
	review.Diffs, err = diffPolicies(review.Current.Bundle, next, review.People)
	if len(review.Diffs) > 0 {
		review.Replay = c.replayDraft(r, review.body)
	}
	return err
}

func (c *Console) publishPolicy(r *request) error {
	// These checks run on both posts, so also after the passkey prompt.
	d, err := c.readDraft(r)
	if err != nil {
		return err
	}
	switch why := d.Current.Obstacle(); {
	case d.Outdated() && fmt.Sprintf("%x", d.Current.Digest) == r.PostForm.Get("reviewed"): // a repeated post
		return c.done(r, r.Path("/policy"), publishedNotice)
	case why != "":
		return failure(http.StatusForbidden, "You cannot publish, because %s.", why)
	case d.Outdated():
		return failure(http.StatusConflict, "Version %d was published while you were editing, so your text was not published. Review your changes again.", d.Current.Epoch)
	case d.body == nil || d.Digest() != r.PostForm.Get("reviewed"):
		return failure(http.StatusConflict, "The text, or a person that it names, changed after your review. Review your changes again.")
	}
	_, err = c.confirm(r, func(p *proposal) error {
		return change.Submit(r.Context(), p, kind.Publish, nhi.ID{}, d.body, kind.Replaces(d.Base))
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/policy"), publishedNotice)
}
