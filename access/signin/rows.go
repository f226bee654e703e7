// Package signin is the replicated state of single sign-on: the rules that map a provider's groups
// to accounts and roles, and the people, personal agents and tokens that they produce.
//
// A node verifies the provider's answer and signs the events. Apply derives everything that it
// grants from the rules, so a node can choose a rule but cannot exceed it.
package signin

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
)

// TableSignIn holds the rules, the roles of groups, the people, their logins' tokens, ended logins,
// MCP clients, accepted agents, and the events that name personal agents.
const TableSignIn ledger.Table = 0x92

var rulesKey = []byte("r")

func personKey(human nhi.ID) []byte { return append([]byte("p"), human[:]...) }

// namesPrefix is followed by the index of an event whose addendum derives from the human's name.
func namesPrefix(human nhi.ID) []byte { return append([]byte("n"), human[:]...) }

// Person is what sign-in has recorded about a human.
type Person struct {
	Rule string `cbor:"1,keyasint,omitempty"` // the group of the rule that matched last

	// Created is set if sign-in created the person. Roles is what a rule last granted them.
	Created bool      `cbor:"2,keyasint,omitempty"`
	Roles   roles.Set `cbor:"3,keyasint,omitempty"`

	Agent   nhi.ID `cbor:"4,keyasint,omitzero"`
	Account nhi.ID `cbor:"5,keyasint,omitzero"`
	// Parent and Budgets are what a rule last set. Only a change of the rule changes the account
	// again, so that an administrator's changes stay.
	Parent  nhi.ID        `cbor:"6,keyasint,omitzero"`
	Budgets []kind.Budget `cbor:"7,keyasint,omitempty"`

	// Each method has its own delegation, because a delegation records how its issuer signed in.
	BrowserLink nhi.LinkID `cbor:"8,keyasint,omitzero"`
	DeviceLink  nhi.LinkID `cbor:"9,keyasint,omitzero"`
}

// Rules returns a tenant's sign-in rules, which are empty at first.
func Rules(v ledger.View) *kind.RulesBody { return getRow[kind.RulesBody](v, rulesKey) }

// Reassigned reports whether the members of a delegation chain include a person and their personal
// agent, and that person last matched no rule, or the rule of another team than the agent's.
func Reassigned(v ledger.View, members []nhi.ID) bool {
	return slices.ContainsFunc(members, func(id nhi.ID) bool {
		p := GetPerson(v, id)
		if !slices.Contains(members, p.Agent) {
			return false
		}
		rule := Rules(v).Find(p.Rule)
		return p.Rule == "" || rule != nil && rule.Account != p.Parent
	})
}

// GetPerson returns a human's record, which is empty at first.
func GetPerson(v ledger.View, human nhi.ID) *Person { return getRow[Person](v, personKey(human)) }

func getRow[T any](v ledger.View, key []byte) *T {
	row, _ := rows.Value[T](v, TableSignIn, key)
	return &row
}

func setRow(key []byte, row any) ledger.Write {
	return ledger.Write{Table: TableSignIn, Key: key, Value: canon.MustMarshal(row)}
}

// namesOf lists the events that named a human's personal agents, for the human's erasure.
func namesOf(v ledger.View, human nhi.ID, from uint64, fn func(uint64) bool) {
	prefix := namesPrefix(human)
	v.Scan(TableSignIn, prefix, binary.BigEndian.AppendUint64(namesPrefix(human), from), false, func(key, _ []byte) bool {
		return fn(binary.BigEndian.Uint64(key[len(prefix):]))
	})
}
