package console

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/owned"
)

const maxSuggestions = 20

// describe returns a directory of some objects. Their labels are IDs if the person cannot read names.
func (c *Console) describe(r *request, kind names.Kind, ids []nhi.ID) (*names.Directory, error) {
	d, err := names.Describe(r.Context(), c.cfg.Conn, r.Tenant, kind, ids)
	if status.Code(err) == codes.PermissionDenied {
		return names.NewDirectory(kind, r.Tenant, nil), nil
	}
	return d, err
}

// findIdentity returns the ID of an identity's name, email address or ID. The zero ID is never found.
func (c *Console) findIdentity(r *request, name string) (id nhi.ID, found bool, err error) {
	if id, err = nhi.ParseID(name); err != nil {
		var d *names.Directory
		if d, err = c.lookup(r, names.Identity, name); err != nil {
			return id, false, err
		}
		id, err = d.Resolve(name)
	}
	if _, ambiguous := errors.AsType[*names.AmbiguousError](err); ambiguous {
		return id, false, failure(http.StatusBadRequest, "Several identities are named %q. Enter the agent's ID.", name)
	}
	return id, err == nil && !id.IsZero(), nil
}

// resolveIdentity is findIdentity for a field that must name an agent.
func (c *Console) resolveIdentity(r *request, name string) (nhi.ID, error) {
	id, found, err := c.findIdentity(r, name)
	switch {
	case found || err != nil:
		return id, err
	case r.OwnOnly(roles.IdentityRead):
		return id, failure(http.StatusBadRequest, "None of your agents is named %q. Check the name, or enter the agent's ID.", name)
	}
	return id, failure(http.StatusBadRequest, "No agent is named %q. Check the name, or enter the agent's ID.", name)
}

// lookup is names.Lookup that also finds a person by any label that the type-ahead offers.
func (c *Console) lookup(r *request, kind names.Kind, text string) (*names.Directory, error) {
	d, err := names.Lookup(r.Context(), c.cfg.Conn, r.Tenant, kind, text)
	if err != nil || kind != names.Identity || len(d.Matches(text)) > 0 {
		return d, err
	}
	roster, labels, err := c.readRoster(r)
	var found []names.Entry
	for _, p := range roster.ByID {
		if name, email := labels(p); text != "" && !p.Ended && (name == text || strings.EqualFold(email, text)) {
			found = append(found, names.Entry{ID: p.ID, Name: text})
		}
	}
	return names.NewDirectory(kind, r.Tenant, found), err
}

// readRoster returns the roster, and a function that gives the labels that the person may read.
func (c *Console) readRoster(r *request) (roster names.Roster, labels func(*names.Profile) (name, email string), err error) {
	d, err := c.describe(r, names.Identity, []nhi.ID{r.Human}) // the API decides who reads which names
	if err != nil {
		return roster, nil, err
	}
	var own *owned.Set
	if r.OwnOnly(roles.IdentityRead) {
		if own, err = c.loadOwned(r, owned.LoadVisible); err != nil {
			return roster, nil, err
		}
	}
	denied, addresses := len(d.Entries()) == 0, r.Can(roles.ApproverRead)
	roster, err = c.cfg.Roster(r.Context(), r.Tenant)
	return roster, func(p *names.Profile) (name, email string) {
		switch {
		case denied || own != nil && !own.CanName(p.ID) || own == nil && d.Partial && (p.SignIn || p.Type != registry.Agent.String()):
			return "", ""
		case addresses:
			return p.Name, p.Person.GetEmail()
		}
		return p.Name, ""
	}, err
}

// suggestNames serves the type-ahead. The parameter kind has one or more of people, agents and teams.
func (c *Console) suggestNames(r *request) error {
	kinds, found := r.Form.Get("kind"), []string{}
	offer := func(labels ...string) {
		matches := func(label string) bool { return label != "" && containsFold(label, r.Form.Get("q")) }
		if i := slices.IndexFunc(labels, matches); i >= 0 && len(found) < maxSuggestions {
			found = append(found, labels[i])
		}
	}
	roster, labels, err := c.readRoster(r)
	if err != nil {
		return err
	}
	wanted := map[string]bool{"human": strings.Contains(kinds, "people"), "agent": strings.Contains(kinds, "agents")}
	for _, p := range roster.ByName {
		if wanted[p.Type] && !p.Ended {
			offer(labels(p))
		}
	}
	if strings.Contains(kinds, "teams") {
		teams, err := c.listTeams(r)
		if err != nil {
			return err
		}
		for _, t := range teams {
			offer(t.Name)
		}
	}
	r.w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(r.w).Encode(found)
}
