package scim

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	protocol "github.com/elimity-com/scim"
	scimerrors "github.com/elimity-com/scim/errors"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// users serves /Users. A user's ID is that of the person.
type users struct{ *tenant }

// userAddendum is the personal data of a kind.SCIMUser event.
type userAddendum struct {
	Name       string                      `json:"name,omitempty"` // of a new person, as in names.Personal
	Attributes protocol.ResourceAttributes `json:"scim"`
}

// digest identifies a user name or an external ID in the log without naming the person. It ignores case.
func (t *tenant) digest(value string) nhi.Digest {
	if value == "" {
		return nhi.Digest{}
	}
	return sha256.Sum256(slices.Concat([]byte("creto/access/scim/v1\x00"), t.id[:], []byte(strings.ToLower(value))))
}

// attributesOf returns a user's attributes. After an erasure, the user name is the person's ID.
func attributesOf(s State, human nhi.ID) protocol.ResourceAttributes {
	u := provision.GetUser(s, human)
	var a userAddendum
	if json.Unmarshal(s.Addendum(u.Index, u.Attributes), &a) != nil || a.Attributes == nil {
		return protocol.ResourceAttributes{"userName": human.String(), "active": u.Active}
	}
	return a.Attributes
}

// userEvent returns the event that stores a user. Without the attribute active, b.Active stays.
func (t *tenant) userEvent(s State, b *kind.SCIMUserBody, a userAddendum) (event, error) {
	if err := checkText(a.Attributes, "userName"); err != nil {
		return event{}, err
	}
	name := text(a.Attributes, "userName")
	b.UserName, b.ExternalID, b.Seen = t.digest(name), t.digest(text(a.Attributes, "externalId")), s.NextIndex()
	if holder := provision.UserByName(s, b.UserName); holder != b.Human && provision.IsUser(s, holder) {
		return event{}, taken("user %s already has the userName %q", holder, name)
	}
	if active, ok := a.Attributes["active"].(bool); ok {
		b.Active = active
	}
	addenda := []nhi.Addendum{newAddendum(a)}
	if b.Create { // lets evidence show the name without the attributes
		addenda = append(addenda, newAddendum(map[string]string{"name": a.Name}))
	}
	return event{b, addenda}, nil
}

func (t users) Create(r *http.Request, attributes protocol.ResourceAttributes) (protocol.Resource, error) {
	if attributes["active"] == nil {
		attributes["active"] = true
	}
	userName, externalID := text(attributes, "userName"), text(attributes, "externalId")
	// The provider takes a new user to have no groups, so it would never remove the earlier ones.
	returning := func(s State) nhi.ID { return t.returning(s, userName, externalID) }
	if err := t.leaveGroups(r.Context(), returning); err != nil {
		return protocol.Resource{}, err
	}
	var b *kind.SCIMUserBody
	err := t.commit(r.Context(), func(s State) (_ event, err error) {
		b = new(kind.SCIMUserBody)
		a := userAddendum{Attributes: attributes}
		if b.Human, err = t.adopt(s, userName, externalID); err == nil && b.Human.IsZero() {
			rand.Read(b.Human[:]) // never fails
			b.Create = true
			a.Name, err = t.Access.NamePerson(r.Context(), t.id, userName, b.Human)
		}
		if err != nil {
			return event{}, err
		}
		// Resolving a hold can revoke this identity, and SCIM would then suspend nobody.
		if status(s, b.Human) == registry.Active && !people.Active(s, b.Human) {
			return event{}, taken("the sign-in of person %s is held; resolve it with `creto identity join`, and try again", b.Human)
		}
		return t.userEvent(s, b, a)
	})
	if err == nil && !b.Active { // one event cannot both register and suspend a person
		err = t.update(r.Context(), b.Human.String(), false, func(protocol.ResourceAttributes) {})
	}
	if err != nil {
		return protocol.Resource{}, err
	}
	return resource(r, b.Human, attributes), nil
}

// update changes a user's attributes, and suspends or resumes the person.
func (t users) update(ctx context.Context, id string, remove bool, edit func(protocol.ResourceAttributes)) error {
	human := parseID(id)
	return t.commit(ctx, func(s State) (event, error) {
		if !provision.IsUser(s, human) {
			return event{}, scimerrors.ScimErrorResourceNotFound(id)
		}
		active, before := provision.GetUser(s, human).Active, attributesOf(s, human)
		after := maps.Clone(before)
		if edit(after); !remove && maps.Equal(before, after) && (active || status(s, human) != registry.Active) {
			return event{}, nil
		}
		return t.userEvent(s, &kind.SCIMUserBody{Human: human, Active: active, Delete: remove}, userAddendum{Attributes: after})
	})
}

func (t users) Replace(r *http.Request, id string, attributes protocol.ResourceAttributes) (protocol.Resource, error) {
	return t.updateAndGet(r, id, func(stored protocol.ResourceAttributes) {
		maps.DeleteFunc(stored, func(name string, _ any) bool { return name != "active" })
		maps.Copy(stored, attributes)
	})
}

func (t users) Patch(r *http.Request, id string, operations []protocol.PatchOperation) (protocol.Resource, error) {
	return t.updateAndGet(r, id, func(stored protocol.ResourceAttributes) {
		for _, op := range operations {
			applyOperation(stored, op)
		}
	})
}

func (t users) updateAndGet(r *http.Request, id string, edit func(protocol.ResourceAttributes)) (protocol.Resource, error) {
	if err := t.update(r.Context(), id, false, edit); err != nil {
		return protocol.Resource{}, err
	}
	return t.Get(r, id)
}

// Delete suspends the person first and deletes the user last, so that a retry completes it.
func (t users) Delete(r *http.Request, id string) error {
	deactivate := func(stored protocol.ResourceAttributes) { stored["active"] = false }
	if err := t.update(r.Context(), id, false, deactivate); err != nil {
		return err
	}
	if err := t.leaveGroups(r.Context(), func(State) nhi.ID { return parseID(id) }); err != nil {
		return err
	}
	return t.update(r.Context(), id, true, deactivate)
}

// leaveGroups removes the user whom find returns, if any, from all groups.
func (t users) leaveGroups(ctx context.Context, find func(State) nhi.ID) error {
	var human nhi.ID
	var memberships []nhi.ID
	err := t.read(ctx, func(s State) error {
		human = find(s)
		memberships = provision.GroupsOf(s, human)
		return nil
	})
	if err != nil {
		return err
	}
	for _, group := range memberships {
		if err := t.setMember(ctx, group, human, false); err != nil {
			return err
		}
	}
	return nil
}

func loadUser(r *http.Request, s State, human nhi.ID) protocol.Resource {
	return resource(r, human, attributesOf(s, human))
}

func (t users) Get(r *http.Request, id string) (user protocol.Resource, err error) {
	err = t.read(r.Context(), func(s State) error {
		if !provision.IsUser(s, parseID(id)) {
			return scimerrors.ScimErrorResourceNotFound(id)
		}
		user = loadUser(r, s, parseID(id))
		return nil
	})
	return user, err
}

func (t users) GetAll(r *http.Request, params protocol.ListRequestParams) (protocol.Page, error) {
	return t.list(r, params, []string{"id", "username", "externalid"}, t.find, loadUser)
}

func (t users) find(s State, terms map[string]string) (ids []nhi.ID) {
	name, external := terms["username"], terms["externalid"]
	switch {
	case len(terms) == 0:
		return provision.Users(s)
	case name != "":
		ids = []nhi.ID{provision.UserByName(s, t.digest(name))}
	case external != "":
		ids = provision.UsersByExternalID(s, t.digest(external))
	default:
		ids = []nhi.ID{parseID(terms["id"])}
	}
	return slices.DeleteFunc(ids, func(id nhi.ID) bool {
		return !provision.IsUser(s, id) || !matches(terms, "id", id.String()) || external != "" && provision.GetUser(s, id).ExternalID != t.digest(external)
	})
}
