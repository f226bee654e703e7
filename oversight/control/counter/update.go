package counter

import (
	"crypto/sha256"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/control"
)

// The first bytes of the keys in Table that version 2 adds beside the rows of its chains.
const (
	prefixProgress = 0x80 + iota // → progressV2
	prefixState                  // ‖ type ‖ 0 ‖ subject ‖ name → the last control.State, without its author
	prefixOwner                  // ‖ person ‖ agent → nothing
	prefixLogin                  // ‖ agent → the delegation of its last token from a sign-in
	prefixPending                // → a control.State, only between Watcher.Before and Watcher.After
	prefixCount                  // ‖ change request ‖ kind → see countInRequest
)

// progressV2 is where the chains of version 2 stand.
type progressV2 struct {
	Heads []control.Head `cbor:"1,keyasint"` // from control.States on

	// The agents from before level.Escapes are linked in steps, in the order of their IDs.
	EarlierAfter nhi.ID `cbor:"2,keyasint,omitzero"`
	EarlierDone  bool   `cbor:"3,keyasint,omitzero"`
	StatesFrom   int64  `cbor:"4,keyasint,omitzero"` // see control.Statement
}

func loadProgressV2(v ledger.View) *progressV2 {
	p := &progressV2{Heads: make([]control.Head, control.ChainsV2-control.Chains)}
	if value, ok := v.Get(Table, []byte{prefixProgress}); ok {
		decode(value, p)
	}
	return p
}

// update collects what one event adds to the chains of version 2.
type update struct {
	view      ledger.View
	link      control.Link // of the event
	actor     nhi.ID
	announce  bool   // a state can need a mail
	takenOver nhi.ID // the subject of a control.TakeoverState

	progress *progressV2 // loaded at first use
	advanced bool        // progress must be written
	writes   []ledger.Write
	written  map[string][]byte // by key
}

func newUpdate(v ledger.View, ev *ledger.Event, index uint64, at int64) *update {
	return &update{view: v, link: control.Link{Index: index, Time: at, Kind: ev.Kind}, actor: ev.Agent}
}

func (u *update) current() *progressV2 {
	if u.progress == nil {
		u.progress = loadProgressV2(u.view)
	}
	return u.progress
}

func (u *update) get(key []byte) ([]byte, bool) {
	if value, ok := u.written[string(key)]; ok {
		return value, true
	}
	return u.view.Get(Table, key)
}

func (u *update) set(key, value []byte) {
	if u.written == nil {
		u.written = make(map[string][]byte)
	}
	u.written[string(key)] = value
	u.writes = append(u.writes, ledger.Write{Table: Table, Key: key, Value: value})
}

// append adds a link for the event.
func (u *update) append(chain control.Chain, request uint64, facts control.AnyFacts) {
	row := Row{Link: u.link, Facts: canon.MustMarshal(facts)}
	row.Link.Request = request
	row.Link.Facts = sha256.Sum256(row.Facts)
	head := &u.current().Heads[chain-control.Chains]
	key := rowKey(chain, head.Count)
	*head = head.Append(&row.Link)
	row.Hash = head.Hash
	u.set(key, canon.MustMarshal(row))
	u.advanced = true
}

// finish returns the writes.
func (u *update) finish() []ledger.Write {
	if u.advanced {
		u.set([]byte{prefixProgress}, canon.MustMarshal(u.progress))
	}
	return u.writes
}

// statementV2 returns the statement of both versions' chains.
func statementV2(v ledger.View, p *progress, newer *progressV2) control.Statement {
	s := p.statement(v)
	s.Heads = slices.Concat(s.Heads, newer.Heads)
	s.Partial = s.Partial || !newer.EarlierDone
	s.EscapesFrom = ledger.RaisedAt(v, level.Escapes)
	s.StatesFrom = newer.StatesFrom
	if s.CountsUnobserved = v.Active() >= level.Unobserved; s.CountsUnobserved {
		s.UnobservedFrom = ledger.RaisedAt(v, level.Unobserved)
	}
	return s
}
