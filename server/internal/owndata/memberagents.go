package owndata

import (
	"bytes"
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// tokenScanPage is how many of the tenant's tokens are in memory at a time.
const tokenScanPage = 1000

// ListIdentities is [registry.ListIdentities] for the member and the agents that they see. The
// handler calls it because filtering a page afterwards would leave another identity's ID in the cursor.
func (m *Member) ListIdentities(v registry.View, after nhi.ID, limit int, asOf uint64) (page []*registry.Identity) {
	ids := append(slices.Collect(maps.Keys(m.set.Agents)), m.ID)
	slices.SortFunc(ids, func(a, b nhi.ID) int { return bytes.Compare(a[:], b[:]) })
	for _, id := range slices.Compact(ids) {
		if len(page) == limit || bytes.Compare(id[:], after[:]) <= 0 {
			continue
		}
		if who, err := registry.ResolveIdentity(v, id, asOf); err == nil {
			page = append(page, who)
		}
	}
	return page
}

// ListTokens is [registry.ListTokens] for the tokens under the delegations that the member sees.
func (m *Member) ListTokens(v registry.View, after nhi.Digest, limit int, asOf uint64) (page []*registry.Token) {
	for more := len(m.set.Links) > 0 || m.set.IsManager(); more; {
		tokens := registry.ListTokens(v, after, tokenScanPage, asOf)
		for _, t := range tokens {
			if after = t.ID; !m.set.SeesLink(t.Link) {
				continue
			}
			if page = append(page, t); len(page) == limit {
				return page
			}
		}
		more = len(tokens) == tokenScanPage
	}
	return page
}

func (m *Member) listCredentials(s State, r *cretov1.ListCredentialsRequest) bool {
	holder := idOf(r.GetHolder())
	if !m.load(s).Agents[holder] {
		return false
	}
	links := registry.NewestLinksTo(ledger.RegistryView(s.View), holder, maxLinks)
	if i := slices.IndexFunc(links, m.set.SeesLink); i >= 0 {
		m.newestLink = links[i][:]
	}
	return true
}

// filterCredentials removes what the agent holds from other owners.
func (m *Member) filterCredentials(r *cretov1.ListCredentialsResponse) {
	r.Tokens = slices.DeleteFunc(r.Tokens, func(t *cretov1.Token) bool { return m.hidesLink(t.GetLinkId()) })
	r.LinkIds = slices.DeleteFunc(r.LinkIds, m.hidesLink)
	r.NewestLinkId = m.newestLink
}

func (m *Member) hidesLink(id []byte) bool { return !m.set.SeesLink(linkOf(id)) }
