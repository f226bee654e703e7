package console

import (
	"bytes"
	"html/template"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/policy"
)

func (c *Console) policyCluster(r *request) policy.Cluster {
	return policy.Cluster{Conn: c.cfg.Conn, Tenant: r.Tenant}
}

// currentPolicy is the policy in force, and the signed-in person as its next publisher.
type currentPolicy struct {
	*oversight.Policy
	me policy.Publisher
}

// Obstacle returns why the person cannot replace the policy, or "".
func (p currentPolicy) Obstacle() string { return p.me.Obstacle(p.Bundle) }

func (c *Console) readPolicy(r *request) (p currentPolicy, err error) {
	p.me = policy.Publisher{Tenant: r.Tenant, ID: r.Human, Roles: r.Roles}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		p.Policy = oversight.CurrentPolicy(state.View)
		return nil
	})
	return p, err
}

func (c *Console) readPolicyHistory(r *request, index uint64, limit int) (history []*oversight.Policy, err error) {
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		history = oversight.PolicyHistory(state.View, index, limit)
		return nil
	})
	return history, err
}

// policyNames names the people on a policy page.
type policyNames struct{ *names.Directory }

// Name returns an identity's name, or its ID.
func (n policyNames) Name(id nhi.ID) string {
	if e, _ := n.Get(id); e.Type == registry.Authority.String() && e.Name == "" {
		return "Tenant authority"
	}
	return n.Label(id)
}

// Link returns the ID of a person, and zero for another identity, which has no page under /people.
func (n policyNames) Link(id nhi.ID) nhi.ID {
	if e, _ := n.Get(id); e.Type == registry.Human.String() {
		return id
	}
	return nhi.ID{}
}

// describePolicies names the publishers and approvers of policies, and more identities.
func (c *Console) describePolicies(r *request, policies []*oversight.Policy, ids ...nhi.ID) (policyNames, error) {
	for _, p := range policies {
		if ids = append(ids, policy.Humans(p.Chains)...); p.Epoch > 0 {
			ids = append(ids, p.Publisher)
		}
	}
	slices.SortFunc(ids, func(a, b nhi.ID) int { return bytes.Compare(a[:], b[:]) })
	d, err := c.describe(r, names.Identity, slices.Compact(ids))
	return policyNames{d}, err
}

// policyFile is a text with colors, one element for each line.
type policyFile struct {
	Set   string // "hard" or "soft"; it prefixes the anchors of the lines
	Lines []template.HTML
}

func cedarFile(set string, text []byte) policyFile {
	f := policyFile{Set: set}
	if text := strings.TrimRight(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n"); text != "" {
		f.Lines = display.Lines(text, display.Cedar)
	}
	return f
}

// Numbered yields the lines with their numbers.
func (f policyFile) Numbered() iter.Seq2[int, template.HTML] {
	return func(yield func(int, template.HTML) bool) {
		for i, line := range f.Lines {
			if !yield(i+1, line) {
				return
			}
		}
	}
}

func (c *Console) policyPage(r *request) error {
	p, err := c.readPolicy(r)
	if err != nil {
		return err
	}
	groups, err := c.policyCluster(r).Groups(r.Context(), p.Chains)
	if err != nil {
		return err
	}
	people, err := c.describePolicies(r, []*oversight.Policy{p.Policy}, slices.Concat(slices.Collect(maps.Values(groups))...)...)
	if err != nil {
		return err
	}
	totals, err := policy.DecodeTotals(p.Bundle.Totals)
	if err != nil {
		return err
	}
	return c.render(r, "policy", page{Title: "Policy", Section: "policy", Data: struct {
		Tab        string
		Policy     currentPolicy
		Hard, Soft policyFile
		Groups     map[string][]nhi.ID // nil if the person cannot list approvers
		Totals     []policy.Total
		People     policyNames
	}{"current", p, cedarFile("hard", p.Bundle.Hard), cedarFile("soft", p.Bundle.Soft), groups, totals, people}})
}
