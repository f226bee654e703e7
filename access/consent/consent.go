// Package consent is the replicated state of people's OAuth connections to MCP servers. It holds
// only ciphertext; package connection makes and opens it.
package consent

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

const table ledger.Table = 0x99

func connectionKey(human nhi.ID, server string) []byte {
	return slices.Concat([]byte("c"), human[:], []byte(server))
}

// eventsPrefix is followed by the index of each kind.Connect event of the human.
func eventsPrefix(human nhi.ID) []byte { return append([]byte("e"), human[:]...) }

// Connection is a person's current connection to a server.
type Connection struct {
	Index    uint64     `cbor:"1,keyasint"` // of the kind.Connect event, which retention never prunes
	Time     int64      `cbor:"2,keyasint"` // of that event, in ns
	Grant    nhi.Digest `cbor:"3,keyasint"` // its addendum
	Rotation uint64     `cbor:"4,keyasint,omitzero"`
	Sealed   string     `cbor:"5,keyasint,omitempty"` // of the last rotation
}

// Get returns a connection, or nil if there is none or it was erased. It panics on a corrupt row,
// which stops the node.
func Get(v ledger.View, human nhi.ID, server string) *Connection {
	c, ok := rows.Get[Connection](v, table, connectionKey(human, server))
	if !ok || ledger.AddendaErased(v, c.Index) {
		return nil
	}
	return c
}

// Allowed reports whether a person can make and use connections.
func Allowed(v ledger.View, human nhi.ID) bool {
	return people.Active(v, human) && !people.RefusedByProvider(v, human)
}

// Kinds returns the event kinds of connections.
func Kinds() (kinds []ledger.Kind) {
	for _, name := range []string{kind.Connect, kind.RotateTokens, kind.Disconnect} {
		kinds = append(kinds, ledger.Kind{
			Name: name, Since: level.Connections, Handler: handler{}, InApply: true, Nodes: true, DiscardRefused: true,
			Check: func(ev *nhi.Event) error {
				_, err := kind.DecodeConnection(ev.Kind, ev.Body)
				return err
			},
		})
	}
	kinds[0].About = eventsOf
	return kinds
}

// eventsOf lists the events with a person's grants, for the person's erasure.
func eventsOf(v ledger.View, human nhi.ID, from uint64, fn func(uint64) bool) {
	prefix := eventsPrefix(human)
	v.Scan(table, prefix, binary.BigEndian.AppendUint64(eventsPrefix(human), from), false, func(key, _ []byte) bool {
		return fn(binary.BigEndian.Uint64(key[len(prefix):]))
	})
}

type handler struct{}

func (handler) Name() string { return "consent" }

func (handler) Tables() []ledger.Table { return []ledger.Table{table} }

// Expire does nothing, because the handler sets no timers.
func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if !ev.SignerSystem || ev.Signer.Role != registry.RoleVoter {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a server can record a connection")
	}
	if body, err := kind.DecodeConnection(ev.Kind, ev.Body); err == nil {
		switch b := body.(type) {
		case *kind.ConnectBody:
			return connect(v, ev, at, b)
		case *kind.RotateTokensBody:
			return rotate(v, b)
		case *kind.DisconnectBody:
			return ledger.Decision{Writes: []ledger.Write{{Table: table, Key: connectionKey(b.Human, b.Server), Delete: true}}}
		}
	}
	return meter.Refuse(verify.OutcomeInvalid, "the body is invalid")
}

func connect(v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.ConnectBody) ledger.Decision {
	if len(ev.Addenda) != 1 {
		return meter.Refuse(verify.OutcomeInvalid, "the event must have one addendum")
	}
	if !Allowed(v, b.Human) {
		return meter.Refuse(verify.OutcomeUnauthorized, "the person is not active")
	}
	c := Connection{Index: v.NextIndex(), Time: at.Time, Grant: ev.Addenda[0]}
	return ledger.Decision{Writes: []ledger.Write{
		{Table: table, Key: connectionKey(b.Human, b.Server), Value: canon.MustMarshal(c)},
		{Table: table, Key: binary.BigEndian.AppendUint64(eventsPrefix(b.Human), c.Index)},
	}}
}

// rotate also accepts a suspended person's tokens, because the old ones no longer work.
func rotate(v ledger.View, b *kind.RotateTokensBody) ledger.Decision {
	c := Get(v, b.Human, b.Server)
	if c == nil || c.Index != b.Connection || b.Rotation != c.Rotation+1 {
		return meter.Refuse(verify.OutcomeConflict, "the connection has changed or ended")
	}
	c.Rotation, c.Sealed = b.Rotation, b.Sealed
	return ledger.Decision{Writes: []ledger.Write{{Table: table, Key: connectionKey(b.Human, b.Server), Value: canon.MustMarshal(c)}}}
}
