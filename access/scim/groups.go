package scim

import (
	"cmp"
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"

	protocol "github.com/elimity-com/scim"
	scimerrors "github.com/elimity-com/scim/errors"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/nhi"
)

// parallelMembers is how many events of one request are in flight, so that they share Raft commands.
const parallelMembers = 32

// groups serves /Groups.
type groups struct{ *tenant }

// groupChange is what a request does to a group.
type groupChange struct {
	create     bool
	attributes []protocol.PatchOperation
	replaced   protocol.ResourceAttributes // if not nil, in place of the stored attributes
	clear      bool                        // removes the members that are not in members
	members    map[string]bool             // by ID; false removes
}

func (c *groupChange) setMembers(value any, member bool) {
	list, ok := value.([]any)
	if !ok && value != nil {
		list = []any{value}
	}
	for _, item := range list {
		fields, _ := item.(map[string]any)
		c.members[text(fields, "value")] = member
	}
}

func replacement(attributes protocol.ResourceAttributes) *groupChange {
	c := &groupChange{replaced: attributes, clear: true, members: make(map[string]bool)}
	c.setMembers(attributes["members"], true)
	return c
}

func (t groups) Create(r *http.Request, attributes protocol.ResourceAttributes) (protocol.Resource, error) {
	var id nhi.ID
	rand.Read(id[:]) // never fails
	c := replacement(attributes)
	c.create = true
	return t.changeAndGet(r, id.String(), c)
}

func (t groups) Replace(r *http.Request, id string, attributes protocol.ResourceAttributes) (protocol.Resource, error) {
	return t.changeAndGet(r, id, replacement(attributes))
}

func (t groups) changeAndGet(r *http.Request, id string, c *groupChange) (protocol.Resource, error) {
	if err := t.change(r.Context(), id, c); err != nil {
		return protocol.Resource{}, err
	}
	return t.Get(r, id)
}

// Patch answers 204, so that a change of one member does not read the others.
func (t groups) Patch(r *http.Request, id string, operations []protocol.PatchOperation) (protocol.Resource, error) {
	c := &groupChange{members: make(map[string]bool)}
	for _, op := range operations {
		remove, terms := op.Op == protocol.PatchOperationRemove, make(map[string]string)
		switch {
		case !strings.EqualFold(op.Path.AttributePath.AttributeName, "members"):
			c.attributes = append(c.attributes, op)
		case op.Path.ValueExpression != nil || op.Path.AttributePath.SubAttribute != nil:
			if !remove || equalities(op.Path.ValueExpression, terms, "value") != nil {
				return protocol.Resource{}, invalid(`use the path members, or remove members[value eq "ID"]`)
			}
			c.members[terms["value"]] = false
		case op.Op == protocol.PatchOperationReplace || remove && op.Value == nil:
			c.clear = true
			clear(c.members)
			fallthrough
		default:
			c.setMembers(op.Value, !remove)
		}
	}
	return protocol.Resource{}, t.change(r.Context(), id, c)
}

func (t groups) Delete(r *http.Request, id string) error {
	if err := t.change(r.Context(), id, &groupChange{clear: true}); err != nil {
		return err
	}
	return t.commit(r.Context(), func(s State) (e event, _ error) {
		if g := provision.GetGroup(s, parseID(id)); g != nil {
			e.body = &kind.SCIMGroupBody{Group: parseID(id), Name: g.Name, Delete: true, Seen: s.NextIndex()}
		}
		return e, nil
	})
}

// change checks the attributes, stores the group, and then records one event for each member that
// changes. If it is interrupted, the same request completes it.
func (t groups) change(ctx context.Context, id string, c *groupChange) error {
	group := parseID(id)
	var members map[nhi.ID]bool
	var nested, unknown []string
	err := t.commit(ctx, func(s State) (e event, err error) {
		old := provision.GetGroup(s, group)
		if old == nil && !c.create {
			return e, scimerrors.ScimErrorResourceNotFound(id)
		}
		attributes := c.replaced
		if attributes == nil {
			attributes = protocol.ResourceAttributes{"displayName": old.Name, "externalId": old.ExternalID}
		}
		for _, op := range c.attributes {
			applyOperation(attributes, op)
		}
		if err := checkText(attributes, "displayName"); err != nil {
			return e, err
		}
		g := &provision.Group{Name: text(attributes, "displayName"), ExternalID: text(attributes, "externalId")}
		for _, name := range g.Names() {
			if holder := provision.GroupByName(s, name); !holder.IsZero() && holder != group {
				return e, taken("group %s already has the name or external ID %q", holder, name)
			}
		}
		if old == nil || !slices.Equal(old.Names(), g.Names()) {
			e.body = &kind.SCIMGroupBody{Group: group, Name: g.Name, ExternalID: g.ExternalID, Seen: s.NextIndex()}
		}
		if nested, unknown = c.nonUsers(s); c.create && len(unknown) > 0 {
			return e, unknownMember(unknown[0])
		}
		members = c.changedMembers(s, group, g.Names())
		return e, nil
	})
	if err != nil {
		return err
	}
	if len(nested) > 0 {
		t.Logger.Warn("SCIM ignores nested groups; add their users to the group itself",
			"tenant", t.id.String(), "group", id, "nested", len(nested), "first", nested[0])
	}
	// One member's failure must not keep another from being removed.
	var tasks errgroup.Group
	tasks.SetLimit(parallelMembers)
	for human, member := range members {
		tasks.Go(func() error { return t.setMember(ctx, group, human, member) })
	}
	if err := tasks.Wait(); err != nil || len(unknown) == 0 {
		return err
	}
	return unknownMember(unknown[0])
}

func unknownMember(id string) error {
	return invalid("member %.64q is not a user; create the user first", id)
}

// nonUsers returns the members to add that are groups, and those that do not exist.
func (c *groupChange) nonUsers(s State) (nested, unknown []string) {
	for id, member := range c.members {
		switch {
		case !member || provision.GetUser(s, parseID(id)) != nil:
		case provision.GetGroup(s, parseID(id)) != nil:
			nested = append(nested, id)
		default:
			unknown = append(unknown, id)
		}
	}
	return nested, unknown
}

// changedMembers returns the people whom the change adds or gives the group's new names (true), or
// removes (false).
func (c *groupChange) changedMembers(s State, group nhi.ID, names []string) map[nhi.ID]bool {
	members := make(map[nhi.ID]bool)
	if c.clear || len(c.attributes) > 0 {
		for _, human := range provision.Members(s, group) {
			members[human] = !c.clear
		}
	}
	for id, member := range c.members {
		if provision.GetUser(s, parseID(id)) != nil {
			members[parseID(id)] = member
		}
	}
	for human, member := range members {
		if member && slices.Equal(provision.Membership(s, group, human), names) {
			delete(members, human)
		}
	}
	return members
}

// setMember adds or removes a member. A linked person gets the resulting groups and sign-in rule.
func (t *tenant) setMember(ctx context.Context, group, human nhi.ID, member bool) error {
	return t.commit(ctx, func(s State) (event, error) {
		g, applied, entry := provision.GetGroup(s, group), provision.Membership(s, group, human), people.Get(s, human)
		if g == nil || provision.GetUser(s, human) == nil || member && !provision.IsUser(s, human) {
			return event{}, nil
		}
		// The rule's group is among the person's groups even if there were too many to record it.
		recorded := append(slices.Clone(entry.ClaimedGroups), signin.GetPerson(s, human).Rule)
		// A removal also covers a group that the person has only from their last sign-in.
		kept := slices.DeleteFunc(slices.Clone(recorded), func(name string) bool {
			return slices.Contains(applied, name) || slices.Contains(g.Names(), name)
		})
		if !member && applied == nil && len(kept) == len(recorded) {
			return event{}, nil
		}
		b := &kind.SCIMMemberBody{Human: human, Group: group, Member: member, Subject: entry.Subject, Seen: s.NextIndex()}
		if b.Subject == (nhi.Digest{}) {
			return event{body: b}, nil
		}
		all := append(groupNames(s, human, group), kept...)
		if member {
			all = append(all, g.Names()...)
		}
		if rule := signin.Rules(s).Match(all); rule != nil {
			b.Rule = rule.Group
		}
		var err error
		if b.Groups, err = accessapi.ChainGroups(s, all); err != nil && member && applied == nil {
			return event{}, invalid("user %s would be in too many of the groups that the approval policy names", human)
		} else if err != nil { // the limit must not keep a person in a group
			b.Groups = slices.DeleteFunc(entry.ClaimedGroups, func(name string) bool { return !slices.Contains(kept, name) })
		}
		return event{body: b}, nil
	})
}

// groupNames returns the names of a person's SCIM groups, except for one group.
func groupNames(s State, human, except nhi.ID) (names []string) {
	for _, group := range provision.GroupsOf(s, human) {
		if group != except {
			names = append(names, provision.Membership(s, group, human)...)
		}
	}
	return names
}

func (t groups) load(r *http.Request, s State, id nhi.ID) protocol.Resource {
	g := provision.GetGroup(s, id)
	attributes := protocol.ResourceAttributes{"displayName": g.Name, "externalId": g.ExternalID}
	if wanted(r, "members") {
		var members []any
		for _, human := range provision.Members(s, id) {
			members = append(members, map[string]string{"value": human.String(), "$ref": t.Origin + Prefix + "Users/" + human.String()})
			attributes["members"] = members
		}
	}
	return resource(r, id, attributes)
}

func (t groups) Get(r *http.Request, id string) (group protocol.Resource, err error) {
	err = t.read(r.Context(), func(s State) error {
		if provision.GetGroup(s, parseID(id)) == nil {
			return scimerrors.ScimErrorResourceNotFound(id)
		}
		group = t.load(r, s, parseID(id))
		return nil
	})
	return group, err
}

func (t groups) GetAll(r *http.Request, params protocol.ListRequestParams) (protocol.Page, error) {
	return t.list(r, params, []string{"id", "displayname", "externalid", "members"}, findGroups, t.load)
}

func findGroups(s State, terms map[string]string) (ids []nhi.ID) {
	member, byMember := terms["members"]
	switch name := cmp.Or(terms["displayname"], terms["externalid"]); {
	case len(terms) == 0:
		return provision.Groups(s)
	case byMember:
		ids = provision.GroupsOf(s, parseID(member))
	case name != "":
		ids = []nhi.ID{provision.GroupByName(s, name)}
	default:
		ids = []nhi.ID{parseID(terms["id"])}
	}
	return slices.DeleteFunc(ids, func(id nhi.ID) bool {
		g := provision.GetGroup(s, id)
		return g == nil || !matches(terms, "id", id.String()) || !matches(terms, "displayname", g.Name) || !matches(terms, "externalid", g.ExternalID)
	})
}
