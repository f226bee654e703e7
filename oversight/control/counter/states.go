package counter

import (
	"bytes"
	"slices"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
)

// Bounds of the work for one event.
const (
	maxEarlierIdentities = 512 // in one step
	maxAgentLinks        = 256 // an agent's newest, as for oversight.OwnsAgent
	maxOwnedAgents       = 256 // that follow a change of their person; others stay as they were
	maxDelegations       = 64  // distinct ones of an agent
)

// follow links the states that an event's writes have changed. It goes by the tables, not by the
// event's kind, so that no way to move an agent can be forgotten.
func (u *update) follow(e ledger.Effect) {
	if e.Event.Kind == access.Token {
		u.followLogin(unmarshal[access.TokenBody](e.Event.Body).Agent, unmarshal[access.Issued](e.Detail).Link)
	}
	for i := range e.Writes {
		w := &e.Writes[i]
		if !isWatched(w.Table) || len(w.Key) < len(nhi.ID{}) {
			continue
		}
		id := nhi.ID(w.Key)
		switch w.Table {
		case meter.TableAccount:
			if u.has(control.AccountState, id) {
				u.linkAccount(id)
			}
		case oversight.TableManagers:
			if oversight.TeamOf(u.view, id) != nil {
				u.linkAccount(id)
			}
		case ledger.Table(registry.TableBySubject):
			u.linkAgent(id)
		case ledger.Table(registry.TableIdentity):
			u.followIdentity(id)
		case ledger.Table(registry.TableTombstone):
			u.followRevocation(w.Key)
		}
	}
	if IsSetting(e.Event.Kind) {
		u.linkSetting(e.Event)
	}
}

func isWatched(t ledger.Table) bool {
	switch t {
	case meter.TableAccount, oversight.TableManagers, ledger.Table(registry.TableBySubject), ledger.Table(registry.TableIdentity),
		ledger.Table(registry.TableTombstone):
		return true
	}
	return false
}

// canChangeState is false for nearly all events, and reads nothing.
func canChangeState(e ledger.Effect) bool {
	if k := e.Event.Kind; k == access.Token || k == control.KindRename || IsSetting(k) {
		return true
	}
	return slices.ContainsFunc(e.Writes, func(w ledger.Write) bool { return isWatched(w.Table) })
}

func stateKey(stateType string, subject nhi.ID, name string) []byte {
	return slices.Concat([]byte{prefixState}, []byte(stateType), []byte{0}, subject[:], []byte(name))
}

func (u *update) has(stateType string, subject nhi.ID) bool {
	_, ok := u.get(stateKey(stateType, subject, ""))
	return ok
}

// linkState links a state unless it is the last one.
func (u *update) linkState(s control.State) {
	key := stateKey(s.Type, s.Subject, s.Name)
	encoded := canon.MustMarshal(s)
	last, known := u.get(key)
	if bytes.Equal(last, encoded) {
		return
	}
	u.set(key, encoded)
	if u.link.Kind != control.KindEarlier {
		s.Actor = u.actor
		u.announce = u.announce || canBeNews(u.view, &s, known)
	}
	u.append(control.States, 0, &s)
}

// canBeNews reports whether a state can need a mail. Most are of people who join or leave.
func canBeNews(v ledger.View, s *control.State, known bool) bool {
	startsOutside := func(d control.Delegation) bool {
		if d.Supervised {
			return !slices.ContainsFunc(d.Accounts, func(id nhi.ID) bool { return !teamOf(v, id).IsZero() })
		}
		return len(d.Accounts) > 0 && oversight.CallerTeam(v, nil, d.Accounts[0], meter.Ancestors).Supervision == callerteam.Enforce
	}
	switch s.Type {
	case control.AccountState, control.TeamState:
		return known
	case control.AgentState:
		return known && len(s.Delegations) > 0 || slices.ContainsFunc(s.Delegations, startsOutside)
	}
	return true
}

// linkAccount links the place of an account and of those above it, and the teams among them.
func (u *update) linkAccount(id nhi.ID) {
	path, _ := meter.Path(u.view, id, nil)
	for i := len(path) - 2; i >= 0; i-- { // the root has no parent, and is no team
		u.linkState(control.State{Type: control.AccountState, Subject: path[i], Parent: path[i+1]})
		if team := oversight.TeamOf(u.view, path[i]); team != nil {
			u.linkState(control.State{Type: control.TeamState, Subject: path[i], Supervision: team.Supervision, OwnLogin: team.OwnLogin})
		}
	}
}

// linkAgent links an agent's delegations, after their accounts.
func (u *update) linkAgent(agent nhi.ID) {
	delegations := u.delegationsOf(agent)
	if len(delegations) == 0 && !u.has(control.AgentState, agent) {
		return
	}
	for _, d := range delegations {
		for _, account := range d.Accounts {
			u.linkAccount(account)
		}
	}
	state := control.State{Type: control.AgentState, Subject: agent, Delegations: delegations}
	owner := u.newestOwner(agent)
	if slices.ContainsFunc(delegations, func(d control.Delegation) bool { return d.Person != owner }) {
		state.Owner = owner
	}
	u.linkState(state)
}

// newestOwner returns the issuer of an agent's newest root delegation, valid or not.
func (u *update) newestOwner(agent nhi.ID) nhi.ID {
	rv := ledger.RegistryView(u.view)
	for _, id := range registry.NewestLinksTo(rv, agent, maxAgentLinks) {
		if record, err := registry.ResolveLink(rv, id, u.view.NextIndex()); err == nil && record.Link.Parent.IsZero() {
			return record.Link.Issuer
		}
	}
	return nhi.ID{}
}

// delegationsOf returns what people have delegated to an agent and is valid now or later. A sub-agent
// or a run has none, because it is in its parent's team.
func (u *update) delegationsOf(agent nhi.ID) (list []control.Delegation) {
	rv, asOf := ledger.RegistryView(u.view), u.view.NextIndex()
	if who, err := registry.ResolveIdentity(rv, agent, asOf); err != nil || who.Type == registry.Human {
		return nil
	}
	now := u.link.Time
	if u.link.Kind == control.KindEarlier { // the state holds from StatesFrom, and a link can have expired since
		now = u.current().StatesFrom
	}
	login, _ := u.get(loginKey(agent))
	for _, id := range registry.NewestLinksTo(rv, agent, maxAgentLinks) {
		record, err := registry.ResolveLink(rv, id, asOf)
		if err != nil || record.Link.Expires <= now/int64(time.Millisecond) || !isFromPerson(rv, record.Link, asOf) {
			continue
		}
		if isFromSignIn(record.Link) {
			if login == nil {
				login = id[:]
			}
			if !bytes.Equal(login, id[:]) {
				continue
			}
		}
		u.noteOwners(agent, id)
		if chain, err := registry.ResolveChain(rv, id, asOf); err == nil {
			list = append(list, delegationOf(chain))
		}
	}
	compare := func(a, b control.Delegation) int { return bytes.Compare(canon.MustMarshal(a), canon.MustMarshal(b)) }
	slices.SortFunc(list, compare)
	list = slices.CompactFunc(list, func(a, b control.Delegation) bool { return compare(a, b) == 0 })
	if len(list) > maxDelegations { // the last entry lists the agent as unsupervised, rather than hide the others
		list = append(list[:maxDelegations], control.Delegation{Person: list[maxDelegations].Person})
	}
	return list
}

// noteOwners makes an agent follow the people in its chain, also while one of them is suspended.
func (u *update) noteOwners(agent nhi.ID, link nhi.LinkID) {
	chain, _ := registry.Walk(ledger.RegistryView(u.view), link, u.view.NextIndex())
	for _, record := range chain {
		key := slices.Concat([]byte{prefixOwner}, record.Link.Issuer[:], agent[:])
		if _, known := u.get(key); !known {
			u.set(key, []byte{})
		}
	}
}

func isFromPerson(rv registry.View, l *registry.Link, asOf uint64) bool {
	if l.Parent.IsZero() {
		return true
	}
	issuer, err := registry.ResolveIdentity(rv, l.Issuer, asOf)
	return err == nil && issuer.Type == registry.Human
}

// isFromSignIn reports whether a link is a personal agent's. It is of use only with a short-lived token,
// so only the link of the last token counts.
func isFromSignIn(l *registry.Link) bool {
	return l.Origin != nil && (l.Origin.Method == registry.OriginBrowser || l.Origin.Method == registry.OriginDevice)
}

func delegationOf(chain *registry.Chain) control.Delegation {
	d := control.Delegation{Person: chain.Root}
	last := chain.Links[len(chain.Links)-1]
	d.Supervised = slices.ContainsFunc(last.Scopes, func(s registry.Scope) bool { return slices.Contains(s.Actions, callerteam.SupervisedAction) })
	if d.Supervised {
		d.Accounts = slices.Compact(callerteam.SupervisedAccounts(chain.Links...))
		return d
	}
	for _, scope := range last.Scopes {
		if account, ok := oversight.ResourceAccount(scope.Resource); ok {
			d.Accounts = []nhi.ID{account}
			break
		}
	}
	return d
}

func loginKey(agent nhi.ID) []byte { return append([]byte{prefixLogin}, agent[:]...) }

func (u *update) followLogin(agent nhi.ID, link nhi.LinkID) {
	if last, _ := u.get(loginKey(agent)); !bytes.Equal(last, link[:]) {
		u.set(loginKey(agent), link[:])
		u.linkAgent(agent)
	}
}

// followIdentity links an agent that was suspended, resumed or revoked, or the agents of such a person.
func (u *update) followIdentity(id nhi.ID) {
	agents := []nhi.ID{id} // an agent that was suspended before level.Escapes has no state yet
	prefix := append([]byte{prefixOwner}, id[:]...)
	u.view.Scan(Table, prefix, nil, false, func(key, _ []byte) bool {
		agents = append(agents, nhi.ID(key[len(prefix):]))
		return len(agents) < maxOwnedAgents
	})
	for _, agent := range agents {
		u.linkAgent(agent)
	}
}

// followRevocation links the agent of a revoked link. The key can also be that of a revoked signing key.
func (u *update) followRevocation(key []byte) {
	record, err := registry.ResolveLink(ledger.RegistryView(u.view), nhi.LinkID(key[1:]), u.view.NextIndex())
	if err == nil {
		u.followIdentity(record.Link.Subject)
	}
}

// addEarlier links the next agents from before level.Escapes. The view must not show the event yet.
func (u *update) addEarlier() {
	p := u.current()
	if p.EarlierDone {
		return
	}
	page := registry.ListIdentities(ledger.RegistryView(u.view), p.EarlierAfter, maxEarlierIdentities, u.view.NextIndex())
	p.StatesFrom = u.link.Time
	if p.EarlierAfter.IsZero() { // nothing has changed since the level was raised
		p.StatesFrom = ledger.RaisedAt(u.view, level.Escapes)
	}
	eventKind := u.link.Kind
	u.link.Kind = control.KindEarlier
	u.linkAccess()
	for _, who := range page {
		u.linkAgent(who.ID)
	}
	u.link.Kind = eventKind
	if p.EarlierDone = len(page) < maxEarlierIdentities; !p.EarlierDone {
		p.EarlierAfter = page[len(page)-1].ID
	}
	u.advanced = true
}
