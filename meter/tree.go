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
)

// decideMove puts an account below another one. What is below it comes along without being touched: a path is found by walking up.
func (m *Meter) decideMove(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeMoveAccountBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	if b.Parent.IsZero() {
		b.Parent = v.Tenant().ID
	}
	a, ok := LookupAccount(v, b.Account)
	if !ok || a.Depth == 0 {
		return refuse(verify.OutcomeNotFound, "the account does not exist, or is the root")
	}
	if !mayAdminister(v, ev, kind.MoveAccount, b.Parent, a.Parent) {
		return refuse(verify.OutcomeUnauthorized, "only the authority, or a link that names quota.account.move on both parents, moves accounts")
	}
	if _, closed, _ := walk(v, a.Parent, nil); closed && !mayAdminister(v, ev, kind.CloseAccount, b.Parent, a.Parent) {
		return refuse(verify.OutcomeUnauthorized, "an account above it is closed: to move it out needs a link that names quota.account.close on both parents, too")
	}
	writes, refused := moveAccount(v, a, b.Parent)
	if refused != nil {
		return refused.Decision()
	}
	return ledger.Decision{Writes: writes, Bump: ledger.BumpEntities}
}

func moveAccount(v ledger.View, a Account, parent nhi.ID) ([]ledger.Write, *Refusal) {
	path, closed, ok := walk(v, parent, nil)
	switch {
	case !ok:
		return nil, refusal(verify.OutcomeNotFound, "the parent does not exist")
	case closed:
		return nil, refusal(verify.OutcomeClosed, "the parent, or an account above it, is closed")
	case parent == a.Parent:
		return nil, refusal(verify.OutcomeExists, "the account stands there")
	case slices.Contains(path, a.ID):
		return nil, refusal(verify.OutcomeConflict, "the account would stand below itself")
	}
	if !hasChildren(v, a.ID) {
		a.below = 0
	}
	if len(path)+a.below >= MaxDepth {
		return nil, refusal(verify.OutcomeLimit, "the account tree would be deeper than it may be")
	}
	old := a.Parent
	a.Parent, a.Depth = parent, len(path)
	writes := []ledger.Write{
		{Table: TableAccount, Key: a.ID[:], Value: a.row()},
		{Table: TableChild, Key: childKey(old, a.ID), Delete: true},
		{Table: TableChild, Key: childKey(parent, a.ID), Value: []byte{rowVersion}},
		{Table: TableChild, Key: binary.BigEndian.AppendUint64(movesOf(a.ID), v.NextIndex()), Value: append([]byte{rowVersion}, old[:]...)},
	}
	if v.Active() >= level.TeamMoves {
		writes = append(writes, endRaises(v, a.ID)...)
	}
	return deepen(v, writes, path, a.below), nil
}

// MovedAccount returns the account that a decision's writes move, if there is one.
func MovedAccount(writes []ledger.Write) (account nhi.ID, moved bool) {
	for i := range writes {
		if w := &writes[i]; w.Table == TableChild && nhi.ID(w.Key).IsZero() { // see movesOf
			return nhi.ID(w.Key[len(account):]), true
		}
	}
	return account, false
}

// movesOf begins the keys of an account's moves. They stand among the children of the zero id, which is no account.
func movesOf(id nhi.ID) []byte { return childKey(nhi.ID{}, id) }

// Children returns up to limit accounts directly below one.
func Children(v ledger.View, parent nhi.ID, limit int) (children []nhi.ID) {
	v.Scan(TableChild, parent[:], nil, false, func(key, _ []byte) bool {
		children = append(children, nhi.ID(key[len(parent):]))
		return len(children) < limit
	})
	return children
}

// PathAt is Path as it was at a leaf, and the last leaf up to there that moved an account of it; 0 if none did.
func PathAt(v ledger.View, account nhi.ID, index uint64) (path []nhi.ID, since uint64, ok bool) {
	index = min(index, v.NextIndex())
	for range MaxDepth {
		if path = append(path, account); account == v.Tenant().ID {
			return path, since, true
		}
		row, ok := v.Get(TableAccount, account[:])
		if !ok {
			break
		}
		moves, parent := movesOf(account), parentIn(TableAccount, account[:], row)
		v.Scan(TableChild, moves, binary.BigEndian.AppendUint64(moves, index+1), false, func(key, left []byte) bool {
			parent = parentIn(TableChild, key, left)
			return false
		})
		v.Scan(TableChild, moves, binary.BigEndian.AppendUint64(moves, index), true, func(key, _ []byte) bool {
			since = max(since, binary.BigEndian.Uint64(key[len(key)-8:]))
			return false
		})
		account = parent
	}
	return nil, 0, false
}

// parentIn reads the parent with which the row of an account or of a move begins.
func parentIn(t ledger.Table, key, row []byte) nhi.ID {
	r, _ := readEither(row)
	parent := r.id()
	if r.bad {
		panic(&rows.CorruptError{Table: t, Key: slices.Clone(key)})
	}
	return parent
}

// deepen appends the rows of the accounts of path that have not had anything as far below them as what now stands under the first
// of them, with below levels under itself.
func deepen(v ledger.View, dst []ledger.Write, path []nhi.ID, below int) []ledger.Write {
	for i, id := range path[:len(path)-1] { // the root has no row
		a, _ := LookupAccount(v, id)
		if a.below > below+i {
			continue
		}
		a.below = below + i + 1
		dst = append(dst, ledger.Write{Table: TableAccount, Key: slices.Clone(id[:]), Value: a.row()})
	}
	return dst
}

func childKey(parent, id nhi.ID) []byte { return append(parent[:], id[:]...) }

func hasChildren(v ledger.View, id nhi.ID) (has bool) {
	v.Scan(TableChild, id[:], nil, false, func(_, _ []byte) bool {
		has = true
		return false
	})
	return has
}

// decideCloseAccount closes an account or opens it again. It is enough to mark the account: whoever asks below it comes by.
func (m *Meter) decideCloseAccount(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeCloseAccountBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	if !mayAdminister(v, ev, kind.CloseAccount, b.Account) {
		return refuse(verify.OutcomeUnauthorized, "only the authority, or a link that names quota.account.close on the account, closes it")
	}
	a, ok := LookupAccount(v, b.Account)
	switch {
	case !ok || a.Depth == 0:
		return refuse(verify.OutcomeNotFound, "the account does not exist, or is the root")
	case b.Reopen && a.Closed == 0:
		return refuse(verify.OutcomeConflict, "the account is open")
	case !b.Reopen && a.Closed != 0:
		return refuse(verify.OutcomeClosed, "the account is closed")
	}
	a.Closed = v.NextIndex()
	if b.Reopen {
		a.Closed = 0
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: TableAccount, Key: a.ID[:], Value: a.row()}}, Bump: ledger.BumpEntities}
}

// Ancestors returns the accounts above one, the parent first. An unknown account has none.
func Ancestors(v ledger.View, account nhi.ID) []nhi.ID {
	path, ok := Path(v, account, nil)
	if !ok {
		return nil
	}
	return path[1:]
}
