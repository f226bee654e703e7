package workload

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// tableWorkloads holds all rows of this package. A key starts with one of the prefixes below.
// H is SHA-256 of a CBOR encoding.
const tableWorkloads ledger.Table = 0x93

const (
	prefixBinding  = 'b' // name → Binding
	prefixClaimSet = 'c' // H(issuer), H(claim names) → claimSet
	prefixSelector = 'm' // H(issuer), H(claims), H(audience) → name
	prefixSubject  = 's' // H(issuer), H(subject), name → nothing
	prefixCount    = 'n' // H(name) → number of prefixToken rows
	prefixToken    = 't' // H(name), expiry, token hash → nothing

	prefixStarters     = 'u' // H(name) → Starters
	prefixUnidentified = 'j' // H(name) → index of a job
	prefixSubAgent     = 'a' // agent, sub-agent → nothing
)

// Binding is a stored binding.
type Binding struct {
	Body  BindBody      `cbor:"1,keyasint"`
	Index uint64        `cbor:"2,keyasint"` // of its workload.bind event
	By    nhi.ID        `cbor:"3,keyasint"` // who signed that event
	Rank  registry.Rank `cbor:"4,keyasint"` // with which they signed

	ByPerson bool `cbor:"5,keyasint,omitzero"` // By is a human; from level.Causes
	SignsUp  bool `cbor:"6,keyasint,omitzero"` // see BindBody.GrantsSignUp
}

// claimSet is a set of claim names and the number of an issuer's bindings that use it.
type claimSet struct {
	Names    []string `cbor:"1,keyasint"`
	Bindings uint64   `cbor:"2,keyasint"`
}

// hashedKey returns the prefix followed by the hash of each part.
func hashedKey(prefix byte, parts ...any) []byte {
	key := []byte{prefix}
	for _, part := range parts {
		sum := sha256.Sum256(canon.MustMarshal(part))
		key = append(key, sum[:]...)
	}
	return slices.Clip(key)
}

func bindingKey(name string) []byte { return append([]byte{prefixBinding}, name...) }

func tokenKey(name string, expires int64, token nhi.Digest) []byte {
	return append(binary.BigEndian.AppendUint64(hashedKey(prefixToken, name), uint64(expires)), token[:]...)
}

// keys returns the key of each combination of the selector's values.
func (s *Selector) keys() (keys [][]byte) {
	for _, claims := range s.combinations() {
		keys = append(keys, hashedKey(prefixSelector, s.Issuer, claims, s.Audience))
	}
	return keys
}

func (b *BindBody) subjectKey() []byte {
	return append(hashedKey(prefixSubject, b.Selector.Issuer, b.Selector.Subject), b.Name...)
}

func set(key, value []byte) ledger.Write {
	return ledger.Write{Table: tableWorkloads, Key: key, Value: value}
}

func remove(key []byte) ledger.Write {
	return ledger.Write{Table: tableWorkloads, Key: slices.Clone(key), Delete: true}
}

func getRow[R any](v ledger.View, key []byte) (*R, bool) {
	row, ok := rows.Value[R](v, tableWorkloads, key)
	return &row, ok
}

// Get returns the binding of a name.
func Get(v ledger.View, name string) (*Binding, bool) { return getRow[Binding](v, bindingKey(name)) }

// List returns up to limit bindings in order of name, starting at a name.
func List(v ledger.View, from string, limit int) (out []*Binding) {
	v.Scan(tableWorkloads, bindingKey(""), bindingKey(from), false, func(_, value []byte) bool {
		out = append(out, rows.Decode[Binding](tableWorkloads, nil, value))
		return len(out) < limit
	})
	return out
}

func claimSets(v ledger.View, issuer string) (out []*claimSet) {
	v.Scan(tableWorkloads, hashedKey(prefixClaimSet, issuer), nil, false, func(_, value []byte) bool {
		out = append(out, rows.Decode[claimSet](tableWorkloads, nil, value))
		return true
	})
	return out
}

// claimSetOf returns the key and the row, stored or new, of a selector's claim names.
func claimSetOf(v ledger.View, s *Selector) ([]byte, *claimSet) {
	var names []string
	for _, c := range s.combinations()[0] {
		names = append(names, c.Name)
	}
	key := hashedKey(prefixClaimSet, s.Issuer, names)
	row, _ := getRow[claimSet](v, key)
	row.Names = names
	return key, row
}
