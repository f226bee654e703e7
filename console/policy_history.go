package console

import (
	"encoding/hex"
	"html/template"
	"math"
	"net/http"
	"strconv"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/policy"
)

// The most versions on a page of the history, and in its export.
const (
	versionsPerPage     = 10
	maxExportedVersions = 1000
)

// fileDiff is a policy.FileDiff for a template.
type fileDiff struct{ policy.FileDiff }

// HTML returns the diff with colors.
func (d fileDiff) HTML() template.HTML { return display.Code(d.Text, display.Diff) }

// diffPolicies compares two policies, with their approvers shown by name.
func diffPolicies(before, after authz.Bundle, people policyNames) (diffs []fileDiff, err error) {
	from, err := policy.SourceOf(before, people.Label)
	if err != nil {
		return nil, err
	}
	to, err := policy.SourceOf(after, people.Label)
	if err != nil {
		return nil, err
	}
	for _, d := range policy.Diff(from, to) {
		diffs = append(diffs, fileDiff{d})
	}
	return diffs, nil
}

// policyVersion is a published policy with its changes from the one before.
type policyVersion struct {
	*oversight.Policy
	Diffs         []fileDiff
	TotalsUnknown bool // the running totals of one of the two could not be read
}

// compareVersions compares each of a list of policies, except the last, with the next.
func (c *Console) compareVersions(r *request, history []*oversight.Policy, people policyNames) (versions []policyVersion, err error) {
	complete := make([]bool, len(history))
	for i, p := range history {
		if complete[i], err = c.policyCluster(r).LoadTotals(r.Context(), p); err != nil {
			return nil, err
		}
	}
	for i, p := range history[:len(history)-1] {
		v := policyVersion{Policy: p, TotalsUnknown: !complete[i] || !complete[i+1]}
		before, after := history[i+1].Bundle, p.Bundle
		if v.TotalsUnknown {
			before.Totals, after.Totals = nil, nil
		}
		if v.Diffs, err = diffPolicies(before, after, people); err != nil {
			return nil, err
		}
		versions = append(versions, v)
	}
	return versions, nil
}

func (c *Console) policyHistoryPage(r *request) error {
	index, err := r.optionalIndex("at", math.MaxUint64)
	if err != nil {
		return err
	}
	limit := versionsPerPage
	if r.wantsCSV() {
		limit = maxExportedVersions
	}
	history, err := c.readPolicyHistory(r, index, limit+1)
	if err != nil {
		return err
	}
	people, err := c.describePolicies(r, history)
	if err != nil {
		return err
	}
	if r.wantsCSV() {
		var rows [][]string
		for _, p := range history[:len(history)-1] {
			rows = append(rows, []string{
				strconv.FormatUint(p.Epoch, 10), csvTime(p.Time), people.Name(p.Publisher), p.Publisher.String(),
				strconv.FormatUint(p.Index, 10), hex.EncodeToString(p.Digest[:]),
			})
		}
		return r.writeCSV("policy-history", []string{"version", "time", "publisher", "publisher_id", "event", "digest"}, rows)
	}
	versions, err := c.compareVersions(r, history, people)
	if err != nil {
		return err
	}
	return c.render(r, "policy_history", page{Title: "Policy history", Section: "policy", Data: struct {
		Tab            string
		Versions       []policyVersion
		People         policyNames
		Newest, Proofs bool
		Older          *oversight.Policy // starts the next page, unless it is the default policy
	}{"history", versions, people, index == math.MaxUint64, r.Can(roles.LedgerProof), history[len(history)-1]}})
}

// optionalIndex returns a log index from the form, or a default if the field is empty.
func (r *request) optionalIndex(field string, absent uint64) (uint64, error) {
	text := r.Form.Get(field)
	if text == "" {
		return absent, nil
	}
	index, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, failure(http.StatusBadRequest, "The value of %q must be the number of an event.", field)
	}
	return index, nil
}
