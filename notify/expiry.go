package notify

import (
	"strconv"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/expiry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
)

// describeExpiry writes one paragraph per group, then one with the fix for each kind.
func (n *notice) describeExpiry(state *approvalapi.State) {
	n.title, n.summary = "Access expires soon", "Tenant "+n.Tenant.String()+" has credentials that need renewal."
	name := func(id nhi.ID) string { return state.Personal(id).Name }
	var fixes []string
	seen := make(map[expiry.Kind]bool)
	for _, g := range n.expiring.Expiring() {
		if g.Stage == expiry.Expired {
			n.title = "Access has expired"
		}
		n.details = append(n.details, display.Line(g.Describe(expiry.MaxListed, name))+".")
		if !seen[g.Kind] {
			seen[g.Kind] = true
			fixes = append(fixes, "Fix for "+g.Kind.Noun()+"s: "+g.Kind.Fix()+".")
		}
	}
	n.details = append(n.details, fixes...)
}

// expiryData returns a digest's groups for a webhook, without names.
func expiryData(digest *expiry.DigestBody) (groups []map[string]any) {
	for _, g := range digest.Expiring() {
		var first []map[string]string
		for _, m := range g.First {
			first = append(first, map[string]string{"id": m.String(), "expires": timestamp(m.Ends)})
		}
		groups = append(groups, map[string]any{"kind": g.Kind, "stage": g.Stage, "count": strconv.FormatUint(g.Count, 10), "first": first})
	}
	return groups
}
