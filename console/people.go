package console

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/owned"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	peoplePerPage   = 50
	maxPersonAgents = 50
)

// personEntry is a person's directory entry and roles.
type personEntry struct {
	*cretov1.Approver
	ID               nhi.ID
	Roles            roles.Set
	GroupRoles       roles.Set // that only their groups grant, so a form cannot change them
	Unconfirmed      bool
	Deactivated      bool          // suspended only by SCIM, so an admin can still suspend them
	ProviderInactive bool          // SCIM has them deactivated or deleted, even if an admin has reinstated them
	SameAs           []personEntry // with only an ID and a name

	hasKey bool
}

func readPerson(state *approvalapi.State, who *registry.Identity) (personEntry, bool) {
	if who.Type != registry.Human {
		return personEntry{}, false
	}
	entry, ok := state.Approver(who.ID)
	same := mentionPeople(state, registry.Joined(ledger.RegistryView(state.View), who.ID))
	own, user := ledger.RolesOf(state.View, who), provision.GetUser(state.View, who.ID)
	return personEntry{
		Approver: entry, ID: who.ID, Roles: own, GroupRoles: signin.RolesOf(state.View, who) &^ own,
		Unconfirmed: ledger.Unconfirmed(state.View, who.ID), SameAs: same, hasKey: who.HasKey(),
		Deactivated:      registry.Deactivated(ledger.RegistryView(state.View), who, state.NextIndex()),
		ProviderInactive: user != nil && !user.Active,
	}, ok
}

// mentionPeople returns entries with only an ID and a name.
func mentionPeople(state *approvalapi.State, ids []nhi.ID) (people []personEntry) {
	for _, id := range ids {
		people = append(people, personEntry{Approver: &cretov1.Approver{Id: id.String(), Name: state.Personal(id).Name}, ID: id})
	}
	return people
}

// Label returns the person's name, or their ID if it was erased.
func (p personEntry) Label() string { return cmp.Or(p.GetName(), p.GetId()) }

var personStates = []string{"active", "invited", "no sign-in", "held", "suspended", "revoked"}

// State is one of personStates.
func (p personEntry) State() string {
	switch {
	case p.GetStatus() == registry.Active.String() && len(p.GetHeldFor()) > 0:
		return "held"
	case p.GetStatus() != registry.Active.String() || len(p.GetPasskeys()) > 0 || p.GetSso():
		return p.GetStatus()
	case p.GetInvitationEndsAtNs() != 0:
		return "invited"
	case p.hasKey:
		return p.GetStatus()
	}
	return "no sign-in"
}

// AllGroups returns the assigned groups and those from the identity provider.
func (p personEntry) AllGroups() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.GetGroups(), p.GetClaimedGroups()))))
}

func (p personEntry) roleNames() (list []string) {
	for _, role := range (p.Roles | p.GroupRoles).Roles() {
		list = append(list, role.String())
	}
	return list
}

// matches reports whether a person passes the list's filters. Revoked people must be asked for.
func (p personEntry) matches(search, role, state string) bool {
	text := strings.Join(append(p.AllGroups(), p.GetName(), p.GetEmail()), "\n")
	return (search == p.GetId() || strings.Contains(strings.ToLower(text), strings.ToLower(search))) &&
		(role == "" || slices.Contains(p.roleNames(), role)) &&
		(state == p.State() || state == "" && p.GetStatus() != registry.Revoked.String())
}

// findPeople returns the people who pass the page's filters, sorted by name.
func findPeople(state *approvalapi.State, roster names.Roster, r *request) (found []personEntry) {
	for _, who := range roster.ByName {
		entry, ok := state.Listed(who)
		p := personEntry{Approver: entry, ID: who.ID, Roles: who.Roles, hasKey: who.Identity.GetSuite() != ""}
		if ok && p.matches(strings.TrimSpace(r.Form.Get("q")), r.Form.Get("role"), r.Form.Get("state")) {
			found = append(found, p)
		}
	}
	return found
}

// pager is the data of the template "pager".
type pager struct {
	Total, Page, Last int
	Previous, Next    int // 0 if there is no such page
}

// pageOf returns the rows of the page that a request asks for.
func pageOf[T any](r *request, rows []T, size int) ([]T, pager) {
	asked, _ := strconv.Atoi(r.Form.Get("page")) // anything else is the first page
	p := pager{Total: len(rows), Last: max(1, (len(rows)+size-1)/size)}
	p.Page = min(max(asked, 1), p.Last)
	if p.Previous = p.Page - 1; p.Page < p.Last {
		p.Next = p.Page + 1
	}
	return rows[(p.Page-1)*size : min(p.Page*size, p.Total)], p
}

type peopleView struct {
	reportPage
	pager
	Rights peopleRights
	People []personEntry
	Roles  []roleChoice
	States []string
}

func (c *Console) peoplePage(r *request) error {
	view := peopleView{reportPage: reportPage{Query: r.Form}, Roles: roleChoices(roles.SetOf(roles.Registrar)), States: personStates}
	roster, err := c.cfg.Roster(r.Context(), r.Tenant)
	if err != nil {
		return err
	}
	var found []personEntry
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		view.Rights = peopleRightsOf(state, r.Roles)
		found = findPeople(state, roster, r)
		view.People, view.pager = pageOf(r, found, peoplePerPage)
		for i, p := range view.People { // the roster has only what the filters need
			if who, err := registry.ResolveIdentity(ledger.RegistryView(state.View), p.ID, state.NextIndex()); err == nil {
				view.People[i], _ = readPerson(state, who)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if r.wantsCSV() {
		return writePeopleCSV(r, found)
	}
	return c.render(r, "people", page{Title: "People", Section: "people", Data: view})
}

func writePeopleCSV(r *request, people []personEntry) error {
	var rows [][]string
	for _, p := range people {
		rows = append(rows, []string{
			p.GetName(), p.GetEmail(), p.State(), strings.Join(p.roleNames(), ", "), strings.Join(p.AllGroups(), ", "),
			strconv.Itoa(len(p.GetPasskeys())), strconv.FormatBool(p.GetSso()), p.GetId(),
		})
	}
	return r.writeCSV("people", []string{"name", "email", "state", "roles", "groups", "passkeys", "sso", "id"}, rows)
}

// personView is a person as the signed-in person can see and change them.
type personView struct {
	personEntry
	Rights peopleRights
	Self   bool
	// NeededAdmin means that no two admins could confirm a protected change without the person.
	NeededAdmin bool

	Holders []personEntry // who else can have the person's credentials; with only an ID and a name
	MailsTo string        // the address to which the reader's invitation would go, if it is mailed
	Erasure erasureOffer
	Seen    []accessRow // the read tokens and API keys that they made; only for an admin

	Agents                 []personAgent // at most maxPersonAgents
	AgentCount, LiveAgents int
	Workloads              []personAgent // the live agents whose jobs run for the person; at most maxPersonAgents
}

type personAgent struct {
	ID   nhi.ID
	Name string
	Live bool // it has a valid delegation from the person
}

// loadPerson returns the person in the request's path. People can always see themselves.
func (c *Console) loadPerson(r *request) (view personView, err error) {
	id, err := nhi.ParseID(r.PathValue("id"))
	if err != nil {
		return view, errNotFound
	}
	if view.Self = id == r.Human; !view.Self {
		if err := readPeople.check(r.session); err != nil {
			return view, err
		}
	}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		who, err := registry.ResolveIdentity(ledger.RegistryView(state.View), id, state.NextIndex())
		if err != nil {
			return errNotFound
		}
		var human bool
		if view.personEntry, human = readPerson(state, who); !human {
			return errNotFound
		}
		view.Rights = peopleRightsOf(state, r.Roles)
		view.NeededAdmin = people.LeavesOneAdmin(state.View, id)
		view.Holders = mentionPeople(state, people.Get(state.View, id).Holders)
		view.MailsTo = invitee{id: id}.mailAddress(state, r.Human)
		return nil
	})
	return view, err
}

func (c *Console) personPage(r *request) error {
	view, err := c.loadPerson(r)
	if err != nil {
		return err
	}
	if err := c.addPersonAgents(r, &view); err != nil {
		return err
	}
	if view.Rights.Admin {
		if view.Seen, err = (accessPages{c}).seenBy(r, view.ID); err != nil {
			return err
		}
	}
	if view.Erasure, err = (erasurePages{c}).offer(r); err != nil {
		return err
	}
	return c.render(r, "person", page{Title: view.Label(), Section: "people", Data: view})
}

func (c *Console) addPersonAgents(r *request, view *personView) error {
	var ids []nhi.ID
	live, runsJobs := make(map[nhi.ID]bool), make(map[nhi.ID]bool)
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		set := owned.Load(state.View, view.ID, r.Now)
		for _, link := range set.LiveLinks {
			record, err := registry.ResolveLink(ledger.RegistryView(state.View), link, state.NextIndex())
			if err == nil && set.Agents[record.Link.Subject] {
				live[record.Link.Subject] = true
			}
		}
		for id := range set.Agents {
			ids = append(ids, id)
		}
		for _, b := range workload.List(state.View, "", math.MaxInt) {
			if !live[b.Body.Agent] {
				continue
			}
			if chain, refused := b.Delegation(state.View, r.Now); refused == nil && chain.Root == view.ID {
				runsJobs[b.Body.Agent] = true
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	directory, err := c.describe(r, names.Identity, ids)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if entry, _ := directory.Get(id); !entry.Revoked() {
			view.Agents = append(view.Agents, personAgent{id, cmp.Or(entry.Name, id.String()), live[id]})
		}
	}
	slices.SortFunc(view.Agents, func(a, b personAgent) int { return cmp.Compare(a.Name, b.Name) })
	view.AgentCount, view.LiveAgents = len(view.Agents), len(live)
	view.Workloads = slices.DeleteFunc(slices.Clone(view.Agents), func(a personAgent) bool { return !runsJobs[a.ID] })
	view.Workloads = view.Workloads[:min(len(view.Workloads), maxPersonAgents)]
	view.Agents = view.Agents[:min(len(view.Agents), maxPersonAgents)]
	return nil
}
