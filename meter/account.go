package meter

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// MaxDepth is how many accounts lie on a path from an account to the tenant's root, both included. With the at most eight
// links of a chain that makes 24 levels.
const MaxDepth = 16

// Account is a node of a tenant's account tree. The root has the tenant's id, exists without a row, and has no parent.
type Account struct {
	ID      nhi.ID
	Parent  nhi.ID
	Type    string
	Depth   int    // 0 = root
	Created uint64 // index of the leaf that created it
	Closed  uint64 // index of the leaf that closed it; 0 = open

	below int // levels of accounts that may stand below it
}

// unknownBelow is how much may stand below an account whose row does not say it: as much as had room when it was created.
func unknownBelow(depth int) int { return MaxDepth - 1 - depth }

func (a *Account) row() []byte {
	b := make([]byte, 0, 48)
	if a.Closed == 0 && a.below == unknownBelow(a.Depth) {
		b = append(append(b, rowVersion), a.Parent[:]...)
	} else {
		b = append(append(b, rowSecond), a.Parent[:]...)
		b = append(binary.AppendUvarint(b, a.Closed), byte(a.below))
	}
	b = binary.AppendUvarint(b, uint64(a.Depth))
	b = binary.AppendUvarint(b, a.Created)
	b = binary.AppendUvarint(b, uint64(len(a.Type)))
	return append(b, a.Type...)
}

// LookupAccount returns an account of the view's tenant, the root included.
func LookupAccount(v ledger.View, id nhi.ID) (Account, bool) {
	if id == v.Tenant().ID {
		return Account{ID: id, Type: "tenant"}, true
	}
	value, ok := v.Get(TableAccount, id[:])
	if !ok {
		return Account{}, false
	}
	return readAccount(v, id, value), true
}

// aboutAccount gives an erasure the event that created an account, which holds the account's name.
// That event is charged to the parent, so the index by account does not find it.
func aboutAccount(v ledger.View, id nhi.ID, from uint64, fn func(index uint64) bool) {
	if v.Active() < level.AccountErasure || id == v.Tenant().ID {
		return
	}
	if a, ok := LookupAccount(v, id); ok && a.Created >= from {
		fn(a.Created)
	}
}

// readAccount reads a row. Its depth is where the account stands now: an account above it may have moved since it was written.
func readAccount(v ledger.View, id nhi.ID, value []byte) Account {
	r, second := readEither(value)
	a := Account{ID: id, Parent: r.id()}
	if second {
		a.Closed, a.below = r.uint(), int(r.byte())
	}
	if a.Depth = int(r.uint()); !second {
		a.below = unknownBelow(a.Depth)
	}
	a.Created, a.Type = r.uint(), string(r.str())
	r.end(TableAccount, id[:])
	if v.Active() >= level.AccountMoves {
		path, ok := Path(v, a.Parent, nil)
		if !ok {
			panic(&rows.CorruptError{Table: TableAccount, Key: id[:]})
		}
		a.Depth = len(path)
	}
	return a
}

// Path returns an account and its ancestors, the account first and the tenant's root last; false if it does not exist. It
// appends to dst.
func Path(v ledger.View, account nhi.ID, dst []nhi.ID) ([]nhi.ID, bool) {
	path, _, ok := walk(v, account, dst)
	return path, ok
}

// walk is Path, and says whether any account of it is closed.
func walk(v ledger.View, account nhi.ID, dst []nhi.ID) (path []nhi.ID, closed, ok bool) {
	root := v.Tenant().ID
	for range MaxDepth {
		if account == root {
			return append(dst, root), closed, true
		}
		value, ok := v.Get(TableAccount, account[:])
		if !ok {
			return dst, false, false
		}
		r, second := readEither(value)
		parent := r.id()
		if second && r.uint() != 0 {
			closed = true
		}
		if r.bad {
			panic(&rows.CorruptError{Table: TableAccount, Key: account[:]})
		}
		dst, account = append(dst, account), parent
	}
	return dst, false, false
}

// Tree is the account tree of one view, as the identity registry wants to see it.
type Tree struct{ View ledger.View }

var _ registry.Tree = Tree{}

// IsDescendant reports whether child lies strictly below ancestor. An unknown account is below nothing.
func (t Tree) IsDescendant(child, ancestor nhi.ID) bool {
	var buf [MaxDepth]nhi.ID
	path, ok := Path(t.View, child, buf[:0])
	if !ok || child == ancestor {
		return false
	}
	for _, id := range path {
		if id == ancestor {
			return true
		}
	}
	return false
}

func (m *Meter) decideAccount(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeAccountBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	root := v.Tenant().ID
	if b.Parent.IsZero() {
		b.Parent = root
	}
	switch {
	case mayAdminister(v, ev, kind.Account, b.Parent):
	case !ledger.ByRegistrar(v, ev):
		return refuse(verify.OutcomeUnauthorized, "only the authority, or a link that names quota.account on the parent, creates accounts")
	case b.Type != agentAccountType:
		return refuse(verify.OutcomeUnauthorized, "a registrar creates only the accounts of agents; ask a tenant admin")
	}
	writes, r := CreateAccount(v, b)
	if r != nil {
		return r.Decision()
	}
	// Policies see an account's ancestors, so a verdict made before this leaf is not one about this account.
	return ledger.Decision{Writes: writes, Bump: ledger.BumpEntities}
}

// CreateAccount returns what makes an account below an existing one.
func CreateAccount(v ledger.View, b *kind.AccountBody) ([]ledger.Write, *Refusal) {
	if _, taken := LookupAccount(v, b.ID); taken {
		return nil, refusal(verify.OutcomeExists, "the account exists")
	}
	path, closed, ok := walk(v, b.Parent, nil)
	switch {
	case !ok:
		return nil, refusal(verify.OutcomeNotFound, "the parent does not exist")
	case closed:
		return nil, refusal(verify.OutcomeClosed, "the parent, or an account above it, is closed")
	case len(path) >= MaxDepth:
		return nil, refusal(verify.OutcomeLimit, "the account tree is as deep as it may be")
	}
	a := Account{ID: b.ID, Parent: b.Parent, Type: b.Type, Depth: len(path), Created: v.NextIndex()}
	if v.Active() < level.AccountMoves {
		a.below = unknownBelow(a.Depth)
	}
	writes := []ledger.Write{
		{Table: TableAccount, Key: b.ID[:], Value: a.row()},
		{Table: TableChild, Key: childKey(b.Parent, b.ID), Value: []byte{rowVersion}},
	}
	if v.Active() >= level.AccountMoves {
		writes = deepen(v, writes, path, 0)
	}
	return writes, nil
}

// mayAdminister says whether the signer may change the tree or a quota at accounts: whoever is ledger.ByTenantAdmin may, and so may whoever
// acts under a chain of which every link names this very action on resources that cover them all, in a request made for the first of
// them. A star does not name it: who passes on "quota.*" so that an agent can reserve does not mean that the agent may raise its own
// limits.
func mayAdminister(v ledger.View, ev *ledger.Event, action string, accounts ...nhi.ID) bool {
	if ev.Lost { // it was authorized before the restore
		return true
	}
	if ev.Signer == nil || ev.SignerSystem {
		return false
	}
	if ledger.ByTenantAdmin(v, ev) {
		return true
	}
	if ev.Chain == nil || ev.Account != accounts[0] {
		return false
	}
	return !slices.ContainsFunc(accounts, func(id nhi.ID) bool { return !names(v, ev.Chain, action, id) })
}

// names says whether every link of a chain names an action on a resource that covers an account.
func names(v ledger.View, chain *registry.Chain, action string, account nhi.ID) bool {
	path, ok := Path(v, account, nil)
	if !ok {
		return false
	}
	resources := make([]string, 1, len(path)+1)
	resources[0] = "*"
	for _, id := range path {
		resources = append(resources, registry.AccountResource(id))
	}
	for _, l := range chain.Links {
		named := slices.ContainsFunc(l.Scopes, func(s registry.Scope) bool {
			return slices.Contains(s.Actions, action) && slices.Contains(resources, s.Resource)
		})
		if !named {
			return false
		}
	}
	return true
}
