package ledger

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Kinds of the leaves about a command that was stepped over: that it was, in its place, and by whose word, as soon as the log went on.
const (
	KindSkipped       = "system.skipped"
	KindSkippedSigned = "system.skipped.signed"
)

// Bounds of orders to skip.
const (
	MaxSkips      = 64 // that one node is given
	MaxSignedSkip = 64 << 10
)

// Skip is what the admins sign: that one command which stops every node has no effect. Canonical CBOR. It holds nothing that is not the
// same wherever it is written down: nodes with the files of different signers put the same leaf into the log.
type Skip struct {
	V        uint64     `cbor:"1,keyasint"` // 1
	LedgerID nhi.Digest `cbor:"2,keyasint"`
	Index    uint64     `cbor:"3,keyasint"` // Raft index of the command
	Term     uint64     `cbor:"4,keyasint"`
	Command  nhi.Digest `cbor:"5,keyasint"` // SHA-256 of its data
	Prior    nhi.Digest `cbor:"6,keyasint"` // state hash before it
}

// SignedSkip is a statement with the admins' signatures: what a node is given as a file, and the payload of the later leaf.
type SignedSkip struct {
	Statement  []byte           `cbor:"1,keyasint"`
	Signatures []AdminSignature `cbor:"2,keyasint"` // ascending by admin; nhi.CtxSkip over the statement
}

// ErrSkip is what an order to skip that must not take effect matches with errors.Is.
var ErrSkip = errors.New("order to skip a command does not hold")

// SkipResult is the result of a command that was stepped over, and of the command that says by whose word.
type SkipResult struct {
	Skipped uint64 // Raft index of the command that was stepped over
	Index   uint64 // of the leaf in the system log
	Refused error  // nothing was stepped over there, or it has been said already
}

func badSkip(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrSkip, fmt.Errorf(format, args...))
}

// Encode returns the canonical bytes of a statement that Check accepts.
func (s *Skip) Encode() ([]byte, error) {
	if err := s.Check(); err != nil {
		return nil, err
	}
	return canon.Marshal(s)
}

// Check holds a statement against its rules.
func (s *Skip) Check() error {
	switch {
	case s.V != 1:
		return badSkip("version %d is not 1", s.V)
	case s.Index == 0 || s.Term == 0 || s.Command == (nhi.Digest{}) || s.Prior == (nhi.Digest{}):
		return badSkip("it names no command, or no state before it")
	}
	return nil
}

// DecodeSkip decodes and checks a statement.
func DecodeSkip(b []byte) (*Skip, error) {
	s := new(Skip)
	if err := canon.UnmarshalMax(b, s, MaxSignedSkip); err != nil {
		return nil, badSkip("%w", err)
	}
	return s, s.Check()
}

// SignSkip is an admin's agreement to a statement.
func SignSkip(key nhi.Signer, admin nhi.ID, statement []byte) (AdminSignature, error) {
	if _, err := DecodeSkip(statement); err != nil {
		return AdminSignature{}, fmt.Errorf("sign: %w", err)
	}
	sig, err := key.Sign(nhi.CtxSkip, statement)
	if err != nil {
		return AdminSignature{}, fmt.Errorf("sign order to skip: %w", err)
	}
	return AdminSignature{Admin: admin, Signature: sig}, nil
}

// Encode returns the canonical bytes.
func (s *SignedSkip) Encode() ([]byte, error) {
	b, err := canon.Marshal(s)
	if err == nil && len(b) > MaxSignedSkip {
		err = fmt.Errorf("%d bytes are more than %d", len(b), MaxSignedSkip)
	}
	if err != nil {
		return nil, fmt.Errorf("encode order to skip: %w", err)
	}
	return b, nil
}

// DecodeSignedSkip decodes statement and signatures; whether these hold, CheckSkip says.
func DecodeSignedSkip(b []byte) (*SignedSkip, *Skip, error) {
	s := new(SignedSkip)
	if err := canon.UnmarshalMax(b, s, MaxSignedSkip); err != nil {
		return nil, nil, badSkip("%w", err)
	}
	for i := range s.Signatures {
		if i > 0 && bytes.Compare(s.Signatures[i-1].Admin[:], s.Signatures[i].Admin[:]) >= 0 {
			return nil, nil, badSkip("signatures are not ascending by admin")
		}
	}
	c, err := DecodeSkip(s.Statement)
	return s, c, err
}

// skipOrder is an order that this node was given.
type skipOrder struct {
	signed *SignedSkip
	skip   *Skip
	raw    []byte
}

// loadSkips reads the orders of a Config, one for each index.
func loadSkips(all [][]byte) (map[uint64]*skipOrder, error) {
	if len(all) > MaxSkips {
		return nil, badSkip("%d are more than %d", len(all), MaxSkips)
	}
	out := make(map[uint64]*skipOrder, len(all))
	for _, raw := range all {
		signed, skip, err := DecodeSignedSkip(raw)
		if err != nil {
			return nil, err
		}
		if out[skip.Index] != nil {
			return nil, badSkip("there are two about entry %d", skip.Index)
		}
		out[skip.Index] = &skipOrder{signed, skip, bytes.Clone(raw)}
	}
	return out, nil
}

// ordered returns the order about an entry, nil if there is none. One about another command at that index is none: the entry that the
// admins saw was never committed. Any other that does not hold stops the node, and says why.
func (a *apply) ordered(e Entry) (*skipOrder, error) {
	o := a.skips[e.Index]
	if o == nil || sha256.Sum256(e.Data) != o.skip.Command || o.skip.Term != e.Term {
		return nil, nil
	}
	if a.genesis == nil {
		return nil, badSkip("the ledger has not begun, and no admins")
	}
	if err := o.skip.at(a.id, &a.meta, e.Index); err != nil {
		return nil, err
	}
	sys, err := a.tenant(SystemSlot)
	if err != nil {
		return nil, err
	}
	return o, o.signed.agreed(sys.view, a.genesis, &a.auth)
}

// at says whether an order is about the command that this state applies next.
func (s *Skip) at(id nhi.Digest, m *store.Meta, next uint64) error {
	switch {
	case s.LedgerID != id:
		return badSkip("it is of ledger %x", s.LedgerID[:8])
	case m.Applied == 0:
		return badSkip("this epoch of the ledger has not begun: nothing stands in the place of the command that says what it goes on from")
	case m.Active < level.SkipCommands:
		return badSkip("the active level is %d, commands are stepped over from %d on", m.Active, level.SkipCommands)
	case s.Index != next || s.Prior != m.State:
		return badSkip("it is about entry %d behind state %x, the state is %x and entry %d is next", s.Index, s.Prior[:8], m.State[:8], next)
	}
	return nil
}

func (s *SignedSkip) agreed(v View, g *Genesis, au *authority) error {
	return adminsAgree(v, g, au, nhi.CtxSkip, s.Statement, s.Signatures, ErrSkip)
}

// skip is what is applied in the place of the command: a leaf that names it, and nothing else. Its stamp follows the last one: what time
// the command said may not be readable.
func (a *apply) skip(o *skipOrder) (SkipResult, error) {
	sys, err := a.tenant(SystemSlot)
	if err != nil {
		return SkipResult{}, err
	}
	r := SkipResult{Skipped: o.skip.Index, Index: sys.tree.Size()}
	if err := a.systemLeaf(sys, &SystemLeaf{Kind: KindSkipped, Body: o.signed.Statement}, &verify.Cause{Kind: verify.CauseCommand}, nhi.ID{}); err != nil {
		return SkipResult{}, err
	}
	a.x.Set(store.IndexKey(nil, store.TableSkips, SystemSlot, o.skip.Index), skipRow(r.Index, 0))
	return r, nil
}

// skipRow is the leaf that says that an entry was stepped over, and the one that says by whose word, 0 before there is one: leaf 0 is the genesis.
func skipRow(skipped, signed uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{rowVersion}, skipped), signed)
}

func decodeSkipRow(b []byte) (skipped, signed uint64, err error) {
	if len(b) != 17 || b[0] != rowVersion {
		return 0, 0, store.Corrupt("row of a command that was stepped over")
	}
	return binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint64(b[9:]), nil
}

// saySkipped is the skip command: it puts the signatures by which a command was stepped over into the log. The files that nodes were
// given may have different ones, so they cannot stand in the first leaf; each is enough.
func (a *apply) saySkipped(raw []byte) (SkipResult, error) {
	if a.meta.Active < level.SkipCommands {
		return SkipResult{}, fmt.Errorf("order to skip at level %d", a.meta.Active)
	}
	signed, s, err := DecodeSignedSkip(raw)
	if err != nil {
		return SkipResult{Refused: err}, nil
	}
	r := SkipResult{Skipped: s.Index}
	sys, err := a.tenant(SystemSlot)
	if err != nil {
		return r, err
	}
	key := store.IndexKey(nil, store.TableSkips, SystemSlot, s.Index)
	b, ok := a.x.Get(key)
	if !ok {
		r.Refused = badSkip("entry %d was not stepped over", s.Index)
		return r, nil
	}
	leaf, said, err := decodeSkipRow(b)
	if err != nil {
		return r, err
	}
	if said != 0 {
		r.Index, r.Refused = said, badSkip("leaf %d has said it", said)
		return r, nil
	}
	payload, ok := a.x.Get(store.IndexKey(nil, store.TablePayloads, SystemSlot, leaf))
	if !ok {
		return r, store.Corrupt("payload of leaf %d of the system log is missing", leaf)
	}
	_, _, statement, err := decodePayload(payload)
	if err != nil {
		return r, err
	}
	if !bytes.Equal(statement, signed.Statement) {
		r.Refused = badSkip("leaf %d has another statement", leaf)
		return r, nil
	}
	if r.Refused = signed.agreed(sys.view, a.genesis, &a.auth); r.Refused != nil {
		return r, nil
	}
	r.Index = sys.tree.Size()
	if err := a.systemLeaf(sys, &SystemLeaf{Kind: KindSkippedSigned, Body: raw}, &verify.Cause{Kind: verify.CauseCommand}, nhi.ID{}); err != nil {
		return r, err
	}
	a.x.Set(key, skipRow(leaf, r.Index))
	return r, nil
}

// UnsaidSkips returns the orders that this node was given, that it has followed, and of which no leaf says yet who signed them.
func (l *Log) UnsaidSkips() ([][]byte, error) {
	var out [][]byte
	for index, o := range l.skips {
		if index > l.AppliedIndex() {
			continue
		}
		s, err := l.Read()
		if err != nil {
			return nil, err
		}
		b, ok, err := s.rows.Row(store.IndexKey(nil, store.TableSkips, SystemSlot, index))
		if err = errors.Join(err, s.Close()); err != nil {
			return nil, err
		}
		if !ok {
			continue // another entry was committed at that index
		}
		if _, said, err := decodeSkipRow(b); err != nil {
			return nil, err
		} else if said == 0 {
			out = append(out, o.raw)
		}
	}
	return out, nil
}

// CheckSkip says whether this node, whose next command it must be, or who is not there yet, would follow an order: of this ledger, and
// signed by as many admins as the genesis demands.
func (s *Snapshot) CheckSkip(raw []byte) (*Skip, error) {
	signed, c, err := DecodeSignedSkip(raw)
	if err != nil {
		return nil, err
	}
	v, err := s.View(Tenant{Slot: SystemSlot, Zone: "UTC"})
	if err != nil {
		return nil, err
	}
	switch {
	case c.LedgerID != v.LedgerID():
		return nil, badSkip("it is of ledger %x", c.LedgerID[:8])
	case c.Index <= s.Index():
		return nil, badSkip("entry %d is behind this node, which has applied %d", c.Index, s.Index())
	case s.Index() == 0:
		return nil, badSkip("this epoch of the ledger has not begun")
	case s.meta.Active < level.SkipCommands:
		return nil, badSkip("the active level is %d, commands are stepped over from %d on", s.meta.Active, level.SkipCommands)
	}
	return c, Guard(func() error { return signed.agreed(v, s.Genesis(), &s.log.auth) })
}
