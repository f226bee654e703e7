package expiry

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	pageSize = 1000 // rows between two checks of the context
	maxLinks = 256  // newest delegations of one identity that are considered
)

// Never is the end of a gateway that never had a token, because it runs in the nodes.
const Never = math.MaxInt64

// Report is the result of a survey of one tenant.
type Report struct {
	Now int64 // ns
	// Gateways has every active gateway and the end of its last unrevoked token: 0 if all are
	// revoked, and [Never] if it had none.
	Gateways []Member

	items []item // by their end
}

type item struct {
	kind     Kind
	member   Member
	lifetime time.Duration
}

func (i item) stage(now int64) Stage { return term{i.member.Ends, i.lifetime}.stage(now) }

// Groups returns what is expiring, the most urgent stage first. Each group lists at most limit members.
func (r *Report) Groups(limit int) (groups []Group) {
	for _, stage := range Stages() {
		for _, kind := range Kinds() {
			g := Group{Kind: kind, Stage: stage}
			for _, i := range r.items {
				if i.kind != kind || i.stage(r.Now) != stage {
					continue
				}
				if g.Count++; len(g.First) < limit {
					g.First = append(g.First, i.member)
				}
			}
			if g.Count > 0 {
				groups = append(groups, g)
			}
		}
	}
	return groups
}

// changedSince reports whether anything has entered its stage after a time.
func (r *Report) changedSince(at int64) bool {
	return slices.ContainsFunc(r.items, func(i item) bool { return i.stage(at) != i.stage(r.Now) })
}

// Survey finds a tenant's expiring access at a time in Unix nanoseconds. An active agent or service
// is reported once, with the first end among its delegations and tokens that nothing
// replaces. Connection tokens are reported separately. Revoked and suspended credentials are neither
// reported nor count as a replacement.
// A roster, which may be empty, lets it skip the people and agents whose access sign-in renews.
func Survey(ctx context.Context, v ledger.View, now int64, roster names.Roster) (*Report, error) {
	s := &survey{
		view: v, registry: ledger.RegistryView(v), asOf: v.NextIndex(), now: now,
		links: make(map[nhi.LinkID]*link), tokens: make(map[nhi.ID][]*registry.Token), lastToken: make(map[nhi.ID]int64),
	}
	if err := s.readTokens(ctx); err != nil {
		return nil, err
	}
	r := &Report{Now: now, items: s.expiringReadTokens()}
	for _, p := range roster.ByID {
		if !p.CanExpire && s.tokens[p.ID] == nil {
			continue
		}
		if who, err := registry.ResolveIdentity(s.registry, p.ID, s.asOf); err == nil {
			s.addIdentity(r, who)
		}
	}
	for after, more := (nhi.ID{}), roster.ByID == nil; more; {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		page := registry.ListIdentities(s.registry, after, pageSize, s.asOf)
		for _, who := range page {
			after = who.ID
			s.addIdentity(r, who)
		}
		more = len(page) == pageSize
	}
	slices.SortFunc(r.items, func(a, b item) int {
		return cmp.Or(cmp.Compare(a.member.Ends, b.member.Ends), bytes.Compare(a.member.ID, b.member.ID))
	})
	return r, s.err
}

type survey struct {
	view     ledger.View
	registry registry.View
	asOf     uint64
	now      int64

	links     map[nhi.LinkID]*link
	tokens    map[nhi.ID][]*registry.Token // by holder: unrevoked, and not expired for longer than Retention
	lastToken map[nhi.ID]int64             // by holder: the last end of an unrevoked token, or 0
	err       error
}

// link is a delegation. It never outlives its parent, so its end is that of its chain.
type link struct {
	term
	id, parent     nhi.LinkID
	issuer         nhi.ID
	selfRenewing   bool
	checked, valid bool // valid is known once checked is set
}

func (s *survey) link(id nhi.LinkID) *link {
	if l, ok := s.links[id]; ok {
		return l
	}
	l := &link{id: id}
	s.links[id] = l
	r, err := registry.ResolveLink(s.registry, id, s.asOf)
	if err != nil {
		s.err = err
		return l
	}
	l.ends, l.parent = r.Link.Expires*int64(time.Millisecond), r.Link.Parent
	l.lifetime = time.Duration(l.ends - r.Time)
	l.issuer, l.selfRenewing = r.Link.Issuer, r.Link.Origin.SignIn() || r.Link.ByToken()
	// A link that its parent cuts short is not short-lived by design.
	if !l.parent.IsZero() && s.link(l.parent).ends == l.ends {
		l.lifetime = s.link(l.parent).lifetime
	}
	return l
}

// isValid reports whether nothing in a link's chain is revoked or suspended.
func (s *survey) isValid(l *link) bool {
	if !l.checked {
		_, err := registry.ResolveChain(s.registry, l.id, s.asOf)
		l.checked, l.valid = true, err == nil
	}
	return l.valid
}

func (s *survey) readTokens(ctx context.Context) error {
	for after, more := (nhi.Digest{}), true; more; {
		if err := ctx.Err(); err != nil {
			return err
		}
		page := registry.ListTokens(s.registry, after, pageSize, s.asOf)
		for _, t := range page {
			if after = t.ID; t.EndedBy != 0 {
				s.lastToken[t.Agent] = max(s.lastToken[t.Agent], 0)
				continue
			}
			s.lastToken[t.Agent] = max(s.lastToken[t.Agent], t.Until)
			if t.Until > s.now-int64(Retention) {
				s.tokens[t.Agent] = append(s.tokens[t.Agent], t)
			}
		}
		more = len(page) == pageSize
	}
	return nil
}

func (s *survey) addIdentity(r *Report, who *registry.Identity) {
	if who.Status != registry.Active {
		return
	}
	var connections, others []*registry.Token
	for _, t := range s.tokens[who.ID] {
		if slices.Contains(t.Actions, registry.ActionConnect) {
			connections = append(connections, t)
		} else {
			others = append(others, t)
		}
	}
	if len(connections) > 0 && ledger.RolesOf(s.view, who)&roles.SetOf(roles.Registrar, roles.TenantAdmin) != 0 {
		r.add(ConnectionToken, who, s.tokenTerms(connections))
	}
	if who.Type != registry.Agent && who.Type != registry.Service {
		return
	}
	kind := Agent
	if who.Type == registry.Service {
		kind = Service
		if ledger.RolesOf(s.view, who).Has(roles.Inference) {
			kind = Gateway
			ends, hadToken := s.lastToken[who.ID]
			if !hadToken {
				ends = Never
			}
			r.Gateways = append(r.Gateways, Member{who.ID[:], ends, who.Registered})
		}
	}
	r.add(kind, who, append(s.tokenTerms(others), s.delegationTerms(who.ID)...))
}

// add reports an identity with the first of its terms that is in a stage, if there is one.
func (r *Report) add(kind Kind, who *registry.Identity, terms []term) {
	if terms = slices.DeleteFunc(terms, func(t term) bool { return t.stage(r.Now) == "" }); len(terms) > 0 {
		first := slices.MinFunc(terms, func(a, b term) int { return cmp.Compare(a.ends, b.ends) })
		r.items = append(r.items, item{kind, Member{who.ID[:], first.ends, who.Registered}, first.lifetime})
	}
}

// delegationTerms returns the terms of an identity's valid delegations that nothing replaces. A
// replacement ends later, and has the same issuer or is a root delegation.
func (s *survey) delegationTerms(id nhi.ID) (terms []term) {
	var links []*link
	for _, id := range registry.NewestLinksTo(s.registry, id, maxLinks) {
		if l := s.link(id); l.ends > s.now-int64(Retention) {
			links = append(links, l)
		}
	}
	// Checking a chain costs more than anything else here, so it is done only near an end.
	if !slices.ContainsFunc(links, func(l *link) bool { return near(l.ends, s.now) }) {
		return nil
	}
	slices.SortStableFunc(links, func(a, b *link) int { return cmp.Compare(b.ends, a.ends) })
	var issuers []nhi.ID
	for _, l := range links {
		if slices.Contains(issuers, l.issuer) || !s.isValid(l) {
			continue
		}
		if issuers = append(issuers, l.issuer); !l.selfRenewing {
			terms = append(terms, l.term)
		}
		if l.parent.IsZero() {
			break
		}
	}
	return terms
}

// tokenEnd returns when a token or its delegation ends.
func (s *survey) tokenEnd(t *registry.Token) int64 {
	if t.Link.IsZero() {
		return t.Until
	}
	return min(t.Until, s.link(t.Link).ends)
}

// tokenTerms returns the terms of one holder's tokens that are near their end and not replaced. A
// replacement ends later, can charge the same account, and allows one of the same actions.
func (s *survey) tokenTerms(tokens []*registry.Token) (terms []term) {
	if !slices.ContainsFunc(tokens, func(t *registry.Token) bool { return near(s.tokenEnd(t), s.now) }) {
		return nil
	}
	slices.SortStableFunc(tokens, func(a, b *registry.Token) int { return cmp.Compare(s.tokenEnd(b), s.tokenEnd(a)) })
	later := make(map[nhi.ID][]*registry.Token) // by account
	for _, t := range tokens {
		replaces := func(other *registry.Token) bool {
			return slices.ContainsFunc(t.Actions, other.Covers) || slices.ContainsFunc(other.Actions, t.Covers)
		}
		if slices.ContainsFunc(later[t.Account], replaces) || slices.ContainsFunc(later[nhi.ID{}], replaces) ||
			!t.Link.IsZero() && !s.isValid(s.link(t.Link)) {
			continue
		}
		later[t.Account] = append(later[t.Account], t)
		switch {
		case !near(s.tokenEnd(t), s.now):
		case !t.Link.IsZero() && s.link(t.Link).ends <= t.Until:
			terms = append(terms, s.link(t.Link).term)
		default:
			terms = append(terms, s.termSince(t.Created, t.Until))
		}
	}
	return terms
}

// termSince returns the term of a token that the event at an index created. A token whose event
// was pruned counts as long-lived.
func (s *survey) termSince(index uint64, ends int64) term {
	if leaf, ok := s.view.Leaf(index); ok {
		return term{ends, time.Duration(ends - leaf.Time)}
	}
	return term{ends, math.MaxInt64}
}

// expiringReadTokens returns the read tokens that nothing replaces. A read token has no holder, so
// any newer token with the same roles that ends later counts as its replacement.
func (s *survey) expiringReadTokens() (items []item) {
	tokens := ledger.ReadTokens(s.view)
	for _, t := range tokens {
		replaces := func(other ledger.ReadTokenInfo) bool {
			return other.Added > t.Added && other.Roles == t.Roles && (other.Expires == 0 || other.Expires >= t.Expires)
		}
		if t.Expires == 0 || !near(t.Expires, s.now) || slices.ContainsFunc(tokens, replaces) {
			continue
		}
		if term := s.termSince(t.Added, t.Expires); term.stage(s.now) != "" {
			items = append(items, item{ReadToken, Member{ID: t.ID[:], Ends: t.Expires}, term.lifetime})
		}
	}
	return items
}
