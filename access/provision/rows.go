// Package provision is the replicated state of SCIM: the people whom an identity provider manages,
// and its groups. A user's attributes are in an addendum, and the rows have only their digests.
package provision

import (
	"crypto/sha256"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
)

const table ledger.Table = 0x9a

// The first byte of a key.
const (
	userRow       = 'u' // human → User
	liveUser      = 'l' // human → nothing, unless the user is deleted
	userName      = 'n' // digest → the last human with that name
	userExternal  = 'x' // digest ‖ human → nothing; external IDs need not be unique
	userEvent     = 'e' // human ‖ index → nothing: the events with the person's attributes or profile
	profileRow    = 'p' // human → profileEvent
	groupRow      = 'g' // group → Group
	groupName     = 'a' // SHA-256 of the name or the external ID → group
	memberByGroup = 'm' // group ‖ human → the group's names, as last applied to the human
	memberByHuman = 'h' // human ‖ group → nothing
)

func key(prefix byte, parts ...[]byte) []byte {
	return append([]byte{prefix}, slices.Concat(parts...)...)
}

// User is a person whom SCIM manages. The row stays after a deletion, to recognize the user.
type User struct {
	UserName   nhi.Digest `cbor:"1,keyasint"`
	ExternalID nhi.Digest `cbor:"2,keyasint,omitzero"`
	Active     bool       `cbor:"3,keyasint,omitempty"`
	Created    bool       `cbor:"4,keyasint,omitempty"` // SCIM registered the person
	Deleted    bool       `cbor:"5,keyasint,omitempty"`
	Attributes nhi.Digest `cbor:"6,keyasint"` // an addendum of the event at Index
	Index      uint64     `cbor:"7,keyasint"`
	Suspended  uint64     `cbor:"8,keyasint,omitzero"`  // the event with which SCIM last suspended the person
	Changed    uint64     `cbor:"9,keyasint"`           // the last event about the user or their memberships
	LinkedAs   nhi.Digest `cbor:"10,keyasint,omitzero"` // ExternalID at the first sign-in, from level.SCIMLinks
}

// Group is a group of the identity provider.
type Group struct {
	Name       string `cbor:"1,keyasint"`
	ExternalID string `cbor:"2,keyasint,omitempty"`
	Changed    uint64 `cbor:"3,keyasint"`
}

// Names returns the names by which sign-in rules and approval chains know the group.
func (g *Group) Names() []string {
	if g.ExternalID == "" {
		return []string{g.Name}
	}
	return []string{g.Name, g.ExternalID}
}

// GetUser returns a user, even a deleted one, or nil.
func GetUser(v ledger.View, human nhi.ID) *User { return getRow[User](v, key(userRow, human[:])) }

// IsUser reports whether SCIM manages a person.
func IsUser(v ledger.View, human nhi.ID) bool {
	u := GetUser(v, human)
	return u != nil && !u.Deleted
}

// GetGroup returns a group, or nil.
func GetGroup(v ledger.View, group nhi.ID) *Group { return getRow[Group](v, key(groupRow, group[:])) }

// Membership returns the group's names as they were last applied to a member, or nil for anybody else.
func Membership(v ledger.View, group, human nhi.ID) []string {
	if names := getRow[[]string](v, key(memberByGroup, group[:], human[:])); names != nil {
		return *names
	}
	return nil
}

// Users returns the users who are not deleted. Like the other lists, it is in order of ID.
func Users(v ledger.View) []nhi.ID { return list(v, key(liveUser)) }

// Groups returns all groups.
func Groups(v ledger.View) []nhi.ID { return list(v, key(groupRow)) }

// Members returns the members of a group.
func Members(v ledger.View, group nhi.ID) []nhi.ID { return list(v, key(memberByGroup, group[:])) }

// GroupsOf returns the groups of a user.
func GroupsOf(v ledger.View, human nhi.ID) []nhi.ID { return list(v, key(memberByHuman, human[:])) }

// UsersByExternalID returns the users with an external ID, including deleted ones.
func UsersByExternalID(v ledger.View, id nhi.Digest) []nhi.ID {
	return list(v, key(userExternal, id[:]))
}

// UserByName returns the user with a name, who may be deleted, or zero.
func UserByName(v ledger.View, name nhi.Digest) nhi.ID { return getID(v, key(userName, name[:])) }

// GroupByName returns the group that has a name or an external ID, or zero. They share one namespace,
// so that no group can match the rules of another.
func GroupByName(v ledger.View, name string) nhi.ID { return getID(v, groupNameKey(name)) }

// groupNameKey ignores the case of ASCII letters only, because Unicode's tables change with Go's version.
func groupNameKey(name string) []byte {
	lower := []byte(name)
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	sum := sha256.Sum256(lower)
	return key(groupName, sum[:])
}

func getID(v ledger.View, key []byte) (id nhi.ID) {
	value, _ := v.Get(table, key)
	copy(id[:], value)
	return id
}

// list returns the IDs that follow a prefix. Its cost is unbounded, so Apply must not call it.
func list(v ledger.View, prefix []byte) (ids []nhi.ID) {
	v.Scan(table, prefix, nil, false, func(key, _ []byte) bool {
		ids = append(ids, nhi.ID(key[len(prefix):]))
		return true
	})
	return ids
}

func getRow[T any](v ledger.View, key []byte) *T {
	row, _ := rows.Get[T](v, table, key)
	return row
}

func set(key, value []byte) ledger.Write { return ledger.Write{Table: table, Key: key, Value: value} }

// mark returns the write that adds or deletes a key without a value.
func mark(key []byte, present bool) ledger.Write {
	return ledger.Write{Table: table, Key: key, Delete: !present}
}
