package replay

import (
	"cmp"
	"slices"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// directory has a tenant's identities, delegations and accounts. It follows an export from its
// first leaf, or asks a cluster for what it needs.
type directory struct {
	tenant  nhi.ID
	cluster *clusterLookup // nil for an export

	types      map[nhi.ID]registry.Type
	links      map[nhi.LinkID]link
	guards     map[nhi.Digest]string
	parents    map[nhi.ID]nhi.ID // of accounts
	principals map[signer]*principal
	teams      map[nhi.ID]string // the supervision of each account with a team record
	runs       map[uint64]bool   // the sandboxes that are runs
	runTokens  map[nhi.Digest]bool

	// Sign-in creates agents, delegations and accounts without events of their own.
	rules    *access.RulesBody
	people   map[nhi.ID]*person
	personal map[nhi.ID]nhi.ID // the human of a personal agent
}

// link is what policies see of a delegation.
type link struct {
	issuer     nhi.ID
	parent     nhi.LinkID
	guard      nhi.Digest
	purpose    string
	oversight  []string
	supervised []nhi.ID // the accounts of its supervised scopes
	byToken    bool
}

// person has the group of a person's sign-in rule, their account, and where that rule last put it.
type person struct {
	rule            string
	account, parent nhi.ID
}

type signer struct {
	id   nhi.ID
	link nhi.LinkID
}

// principal is a signer as policies see it.
type principal struct {
	seenAs     nhi.ID // the result of oversight.PolicyPrincipal
	Type       registry.Type
	Chain      *registry.Chain
	Guards     []*authz.Guard
	guardText  ruleText
	person     nhi.ID // for whom it acts; zero if there is none
	tenant     nhi.ID
	supervised []nhi.ID // the accounts of its chain's supervised scopes, the root's first
}

func newDirectory(tenant nhi.ID) *directory {
	return &directory{
		tenant: tenant, types: map[nhi.ID]registry.Type{}, links: map[nhi.LinkID]link{}, guards: map[nhi.Digest]string{},
		parents: map[nhi.ID]nhi.ID{}, principals: map[signer]*principal{}, teams: map[nhi.ID]string{},
		runs: map[uint64]bool{}, runTokens: map[nhi.Digest]bool{},
		rules: new(access.RulesBody), people: map[nhi.ID]*person{}, personal: map[nhi.ID]nhi.ID{},
	}
}

// decode returns the body of an accepted event. An unreadable one is zero, and so registers nothing
// that a call can name.
func decode[T any](body []byte) (b T) {
	_ = canon.UnmarshalMax(body, &b, nhi.MaxPayloadBytes)
	return b
}

// follow applies an accepted event.
func (d *directory) follow(e *entry) {
	switch e.Kind {
	case registry.KindRegister:
		b := decode[registry.RegisterBody](e.body)
		d.types[b.ID] = b.Type
	case registry.KindRegisterLink:
		d.addLink(decode[registry.RegisterLinkBody](e.body).Body)
	case registry.KindAssignLink:
		d.addLink(decode[registry.AssignLinkBody](e.body).Body)
	case registry.KindGuard:
		b := decode[registry.GuardBody](e.body)
		d.guards[b.Digest()] = b.Text
	case access.SubAgent:
		b := decode[access.SubAgentBody](e.body)
		d.types[b.Agent] = registry.Agent
		d.addLink(b.Link)
	case meterkind.Account, subaccount.KindCreate:
		b := decode[meterkind.AccountBody](e.body)
		d.parents[b.ID] = cmp.Or(b.Parent, d.tenant)
	case meterkind.MoveAccount:
		b := decode[meterkind.MoveAccountBody](e.body)
		d.parents[b.Account] = cmp.Or(b.Parent, d.tenant)
	case kind.SetTeam:
		b := decode[kind.TeamBody](e.body)
		d.teams[b.Account] = b.Supervision
	case sandboxkind.Create:
		if sandboxkind.IsRun(decode[sandboxkind.CreateBody](e.body).Secrets) {
			d.runs[e.Index] = true
		}
	case sandboxkind.Token:
		if b := decode[sandboxkind.TokenBody](e.body); d.runs[b.Claim] {
			d.runTokens[b.Token] = true
		}
	case access.Rules:
		d.rules = new(decode[access.RulesBody](e.body))
	case access.SCIMUser:
		d.person(decode[access.SCIMUserBody](e.body).Human)
	case access.Person:
		b := decode[access.PersonBody](e.body)
		d.person(b.Human).rule = b.Rule
	case access.SCIMMember:
		b := decode[access.SCIMMemberBody](e.body)
		d.person(b.Human).rule = b.Rule
		d.followRule(b.Human)
	case access.Agent:
		b := decode[access.AgentBody](e.body)
		d.types[b.Agent], d.personal[b.Agent], d.person(b.Human).account = registry.Agent, b.Human, b.Account
		d.followRule(b.Human)
	case access.Token:
		d.followRule(decode[access.TokenBody](e.body).Human)
	}
}

func (d *directory) person(id nhi.ID) *person {
	if d.people[id] == nil {
		d.people[id], d.types[id] = new(person), registry.Human
	}
	return d.people[id]
}

// followRule moves a personal account under the account of its owner's sign-in rule.
func (d *directory) followRule(human nhi.ID) {
	p := d.person(human)
	if rule := d.rules.Find(p.rule); rule != nil && !p.account.IsZero() && p.parent != cmp.Or(rule.Account, d.tenant) {
		p.parent = cmp.Or(rule.Account, d.tenant)
		d.parents[p.account] = p.parent
	}
}

func (d *directory) addLink(body []byte) {
	if l, err := registry.DecodeLink(body); err == nil {
		d.links[registry.LinkIDOf(body)] = link{l.Issuer, l.Parent, l.Guards, l.Purpose.Label, l.Oversight, callerteam.SupervisedAccounts(l), l.ByToken()}
	}
}

// principal returns nil if the signer, a link of its chain or a guard is unknown.
func (d *directory) principal(id nhi.ID, last nhi.LinkID) (*principal, error) {
	if p := d.principals[signer{id, last}]; p != nil {
		return p, nil
	}
	if d.cluster != nil {
		if err := d.cluster.loadSigner(d, id, last); err != nil {
			return nil, err
		}
	}
	p := &principal{Type: d.types[id], tenant: d.tenant, seenAs: id}
	if p.Type == registry.Human {
		p.person = id
	}
	var guards []nhi.Digest
	for next, holder := last, id; !next.IsZero(); {
		l, ok := d.links[next]
		if !ok { // the link of a sign-in has no purpose, guard or oversight
			if l.issuer, ok = d.personal[holder]; !ok {
				return nil, nil
			}
			l.supervised = []nhi.ID{d.person(l.issuer).account} // its only scope, supervised or not
		}
		if l.byToken && p.seenAs == holder {
			p.seenAs = l.issuer
		}
		p.supervised = slices.Concat(l.supervised, p.supervised)
		if p.Chain == nil {
			p.Chain = &registry.Chain{Purpose: registry.Purpose{Label: l.purpose}, Oversight: l.oversight}
		} else {
			p.Chain.Depth++
		}
		if l.guard != (nhi.Digest{}) && !slices.Contains(guards, l.guard) {
			guards = append(guards, l.guard)
		}
		p.Chain.Root, p.Chain.RootType, next, holder = l.issuer, d.types[l.issuer], l.parent, l.issuer
	}
	if !p.Type.Valid() || p.Chain != nil && !p.Chain.RootType.Valid() {
		return nil, nil
	}
	if p.Chain != nil && p.Chain.RootType == registry.Human {
		p.person = p.Chain.Root
	}
	for _, digest := range guards {
		text, ok := d.guards[digest]
		g, err := authz.CompileGuard([]byte(text))
		if !ok || err != nil {
			return nil, nil
		}
		p.Guards = append(p.Guards, g)
		p.guardText.add([]byte(text))
	}
	d.principals[signer{id, last}] = p
	return p, nil
}

// ancestors returns the accounts above one. exact is false if they may have been others at the time.
func (d *directory) ancestors(account nhi.ID) (above []nhi.ID, exact bool, err error) {
	if _, ok := d.parents[account]; !ok && d.cluster != nil {
		err = d.cluster.loadAccount(d, account)
	}
	for account != d.tenant && len(above) < meter.MaxDepth {
		if account = d.parents[account]; account.IsZero() {
			return nil, false, err
		}
		above = append(above, account)
	}
	return above, d.cluster == nil || len(above) == 0, err
}

// groups returns the groups of a principal whose event charges an account. exact is as for ancestors.
func (d *directory) groups(p *principal, account nhi.ID) (groups []string, exact bool, failed error) {
	if len(d.teams) == 0 {
		return nil, true, nil
	}
	exact = true
	team := callerteam.Directory{
		Supervision: func(id nhi.ID) string { return d.teams[id] },
		Ancestors: func(id nhi.ID) []nhi.ID {
			above, same, err := d.ancestors(id)
			exact, failed = exact && same, cmp.Or(failed, err)
			return above
		},
	}.Find(p.supervised, account)
	return team.Groups(), exact, failed
}
