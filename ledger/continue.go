package ledger

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// ErrSameEpoch says that a restored state was given a log that does not begin with the admins' word: that of the cluster which the backup is
// of, or a new one without it. It would be a second ledger beside the old one, under the same name.
var ErrSameEpoch = errors.New("a restored ledger goes on in a new epoch only, and this log does not begin with one")

// Kinds of the leaves that say how a ledger went on.
const (
	KindRestored  = "system.restored"
	KindRecovered = "system.recovered"
)

// ContinueHow says how a ledger goes on.
type ContinueHow uint8

// The ways. A restored ledger is another cluster, with another log key, that has a backup's state: a new epoch of the ledger, which
// names the head of the old one. A recovered one is the same cluster with those of its voters that are left, after the
// others, and with them the quorum, were lost.
const (
	Restored  ContinueHow = 1
	Recovered ContinueHow = 2
)

// Bounds of a continuation.
const (
	maxContinuation = 128 << 10
	MaxTail         = 1024 // entries that are listed one by one
)

// Continuation is what the admins sign: how the ledger goes on, from where, and with whom. Canonical CBOR.
type Continuation struct {
	V        uint64      `cbor:"1,keyasint"` // 1
	How      ContinueHow `cbor:"2,keyasint"`
	LedgerID nhi.Digest  `cbor:"3,keyasint"`
	// Node is the voter whose log goes on (recovered), or the one that has signed the backup (restored).
	Node nhi.ID `cbor:"4,keyasint"`
	// Last and Term are of the last entry of that node's log (recovered), or of the backup's last command (restored).
	Last uint64 `cbor:"5,keyasint"`
	Term uint64 `cbor:"6,keyasint"`
	// Applied is the Raft index of the last command of the state from which the admins decided, and StateHash, Epoch and SpineRoot
	// are of that state: the prior head.
	Applied   uint64     `cbor:"7,keyasint"`
	StateHash nhi.Digest `cbor:"8,keyasint"`
	Epoch     uint64     `cbor:"9,keyasint"`
	SpineRoot nhi.Digest `cbor:"10,keyasint"`
	// Voters are the ids of all voters from here on, ascending.
	Voters []nhi.ID `cbor:"11,keyasint"`
	// Nodes are the new cluster's voters with their keys, and LogKey its log key as vkey text; restored only.
	Nodes  []GenesisNode `cbor:"12,keyasint,omitempty"`
	LogKey string        `cbor:"13,keyasint,omitempty"`
	// Tail are the entries beyond Applied, of which nobody left knows whether they were committed, the first MaxTail of them;
	// TailCount is how many there are. Recovered only: they take effect.
	Tail      []TailEntry `cbor:"14,keyasint,omitempty"`
	TailCount uint64      `cbor:"15,keyasint,omitempty"`
	Created   int64       `cbor:"16,keyasint"` // ns
	Nonce     [16]byte    `cbor:"17,keyasint"`
	// StopAgents sets the kill switch of every tenant. It needs level.Resilience.
	StopAgents bool `cbor:"18,keyasint,omitzero"`
	// Level is the feature level to which a restore raises the ledger. It is zero, or at least level.RestoreReviews.
	Level uint32 `cbor:"19,keyasint,omitzero"`
	// Recorded is how many commands after a restore record what it has lost. It needs Level.
	Recorded uint64 `cbor:"20,keyasint,omitzero"`
}

// TailEntry is one Raft entry that may not have been committed.
type TailEntry struct {
	Index  uint64     `cbor:"1,keyasint"`
	Term   uint64     `cbor:"2,keyasint"`
	Kind   uint8      `cbor:"3,keyasint"` // Raft's type: 0 command, 1 no-op, 5 configuration
	Digest nhi.Digest `cbor:"4,keyasint"` // SHA-256 of its data
}

// AdminSignature is one admin's agreement.
type AdminSignature struct {
	Admin     nhi.ID `cbor:"1,keyasint"`
	Signature []byte `cbor:"2,keyasint"` // nhi.CtxContinue over the statement
}

// SignedContinuation is a statement with the admins' signatures: the command's data, and the payload of the leaf.
type SignedContinuation struct {
	Statement  []byte           `cbor:"1,keyasint"`
	Signatures []AdminSignature `cbor:"2,keyasint"` // ascending by admin
}

// ErrContinuation is what a continuation that must not take effect matches with errors.Is.
var ErrContinuation = errors.New("continuation does not hold")

// Encode returns the canonical bytes of a statement that Check accepts.
func (c *Continuation) Encode() ([]byte, error) {
	if err := c.Check(); err != nil {
		return nil, err
	}
	return canon.Marshal(c)
}

// DecodeContinuation decodes and checks a statement.
func DecodeContinuation(b []byte) (*Continuation, error) {
	c := new(Continuation)
	if err := canon.UnmarshalMax(b, c, maxContinuation); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrContinuation, err)
	}
	return c, c.Check()
}

// Check holds a statement against its rules.
func (c *Continuation) Check() error {
	bad := func(format string, args ...any) error {
		return fmt.Errorf("%w: %w", ErrContinuation, fmt.Errorf(format, args...))
	}
	switch {
	case c.V != 1:
		return bad("version %d is not 1", c.V)
	case c.How != Restored && c.How != Recovered:
		return bad("way %d is unknown", c.How)
	case len(c.Voters) == 0 || len(c.Voters) > maxFounders:
		return bad("%d voters are not 1 to %d", len(c.Voters), maxFounders)
	case c.Created <= 0 || c.Created > timecert.MaxStamp:
		return bad("creation time %d", c.Created)
	case c.Applied > c.Last || len(c.Tail) > MaxTail || uint64(len(c.Tail)) > c.TailCount || c.TailCount > c.Last-c.Applied:
		return bad("a tail of %d entries between %d and %d", c.TailCount, c.Applied, c.Last)
	case c.Level != 0 && (c.Level < level.RestoreReviews || c.How != Restored) || c.Level == 0 && c.Recorded != 0:
		return bad("feature level %d with %d recorded commands", c.Level, c.Recorded)
	}
	for i, id := range c.Voters {
		if id.IsZero() || i > 0 && bytes.Compare(c.Voters[i-1][:], id[:]) >= 0 {
			return bad("voters are not ascending")
		}
	}
	if c.How == Recovered {
		if len(c.Nodes) > 0 || c.LogKey != "" {
			return bad("a recovered cluster keeps its keys")
		}
		for _, id := range c.Voters {
			if id == c.Node {
				return nil
			}
		}
		return bad("node %s, whose log goes on, is no voter", c.Node)
	}
	key, err := verify.ParseVKey(c.LogKey)
	switch {
	case err != nil:
		return bad("log key: %w", err)
	case key.Type != verify.KeyEd25519:
		return bad("log key is of type %#02x", byte(key.Type))
	case len(c.Nodes) != len(c.Voters) || c.TailCount > 0:
		return bad("%d nodes and %d voters, a tail of %d", len(c.Nodes), len(c.Voters), c.TailCount)
	}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.ID != c.Voters[i] || len(n.Ed) == 0 || len(n.PQ) == 0 || len(n.Address) == 0 || len(n.Address) > maxAddressSize {
			return bad("node %d is not voter %s with keys and address", i, c.Voters[i])
		}
	}
	return nil
}

// SignContinuation is an admin's agreement to a statement.
func SignContinuation(key nhi.Signer, admin nhi.ID, statement []byte) (AdminSignature, error) {
	if _, err := DecodeContinuation(statement); err != nil {
		return AdminSignature{}, fmt.Errorf("sign continuation: %w", err)
	}
	sig, err := key.Sign(nhi.CtxContinue, statement)
	if err != nil {
		return AdminSignature{}, fmt.Errorf("sign continuation: %w", err)
	}
	return AdminSignature{Admin: admin, Signature: sig}, nil
}

// Encode returns the canonical bytes.
func (s *SignedContinuation) Encode() ([]byte, error) {
	b, err := canon.Marshal(s)
	if err == nil && len(b) > maxContinuation {
		err = fmt.Errorf("%d bytes are more than %d", len(b), maxContinuation)
	}
	if err != nil {
		return nil, fmt.Errorf("encode continuation: %w", err)
	}
	return b, nil
}

// DecodeSignedContinuation decodes statement and signatures; whether these hold, CheckContinuation says.
func DecodeSignedContinuation(b []byte) (*SignedContinuation, *Continuation, error) {
	s := new(SignedContinuation)
	if err := canon.UnmarshalMax(b, s, maxContinuation); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrContinuation, err)
	}
	for i := range s.Signatures {
		if i > 0 && bytes.Compare(s.Signatures[i-1].Admin[:], s.Signatures[i].Admin[:]) >= 0 {
			return nil, nil, fmt.Errorf("%w: signatures are not ascending by admin", ErrContinuation)
		}
	}
	c, err := DecodeContinuation(s.Statement)
	return s, c, err
}

// CheckContinuation says whether a continuation would take effect on this state: of this ledger, from where it stands, and signed by as
// many admins as the genesis demands.
func (s *Snapshot) CheckContinuation(raw []byte) (*Continuation, error) {
	signed, c, err := DecodeSignedContinuation(raw)
	if err != nil {
		return nil, err
	}
	v, err := s.View(Tenant{Slot: SystemSlot, Zone: "UTC"})
	if err != nil {
		return nil, err
	}
	err = Guard(func() error { return agreed(v, signed, s.Genesis(), &s.log.auth) })
	if err == nil {
		err = c.from(v.LedgerID(), &s.meta)
	}
	return c, err
}

// agreed says whether enough admins have signed. All signatures must hold: one that does not is a mistake to be found now.
func agreed(v View, s *SignedContinuation, g *Genesis, au *authority) error {
	return adminsAgree(v, g, au, nhi.CtxContinue, s.Statement, s.Signatures, ErrContinuation)
}

// adminsAgree is agreed for any statement; what it returns matches cause.
func adminsAgree(v View, g *Genesis, au *authority, under nhi.Context, statement []byte, signatures []AdminSignature, cause error) error {
	if uint64(len(signatures)) < g.Threshold {
		return fmt.Errorf("%w: %d of %d admins have signed", cause, len(signatures), g.Threshold)
	}
	for _, sig := range signatures {
		id, err := registry.ResolveIdentity(RegistryView(v), sig.Admin, v.NextIndex())
		if err != nil || id.Type != registry.Admin || id.Status != registry.Active {
			return fmt.Errorf("%w: %s is no admin", cause, sig.Admin)
		}
		k, err := registry.ResolveKey(RegistryView(v), id.Key, v.NextIndex())
		if err != nil {
			return fmt.Errorf("%w: admin %s: %w", cause, sig.Admin, err)
		}
		pk, err := au.keys.Parse(k.Suite, k.Public)
		if err != nil {
			return fmt.Errorf("%w: admin %s: %w", cause, sig.Admin, err)
		}
		if err := pk.Verify(under, statement, sig.Signature); err != nil {
			return fmt.Errorf("%w: signature of admin %s: %w", cause, sig.Admin, err)
		}
	}
	return nil
}

// from says whether a ledger stands where the statement goes on from. After a restore Raft indices begin anew; a recovered log has
// nothing behind its last entry but the statement.
func (c *Continuation) from(id nhi.Digest, m *store.Meta) error {
	switch {
	case c.LedgerID != id:
		return fmt.Errorf("%w: it is of ledger %x", ErrContinuation, c.LedgerID[:8])
	case c.StopAgents && max(m.Active, c.Level) < level.Resilience:
		return fmt.Errorf("%w: stopping agents requires feature level %d, but the ledger is at level %d", ErrContinuation, level.Resilience, m.Active)
	case c.How == Restored && (m.Applied != 0 || m.State != c.StateHash || m.Epoch != c.Epoch):
		return fmt.Errorf("%w: the state is at %d (%x), not the backup's (%x)", ErrContinuation, m.Applied, m.State[:8], c.StateHash[:8])
	case c.How == Recovered && (m.Applied < c.Applied || m.Applied > c.Last || m.Applied == c.Applied && m.State != c.StateHash):
		return fmt.Errorf("%w: the state is at %d, the statement goes on from %d to %d", ErrContinuation, m.Applied, c.Applied, c.Last)
	}
	return nil
}

// ContinueResult is the result of a continue command.
type ContinueResult struct {
	How   ContinueHow
	Index uint64 // of its leaf in the system log
}

// goOn is the continue command: the leaf first, then who votes from here on. One that does not hold stops the node: it stands in a log
// that goes on only because of it.
func (a *apply) goOn(raw []byte) (ContinueResult, error) {
	signed, c, err := DecodeSignedContinuation(raw)
	if err != nil {
		return ContinueResult{}, err
	}
	sys, err := a.tenant(SystemSlot)
	if err != nil {
		return ContinueResult{}, err
	}
	if err := agreed(sys.view, signed, a.genesis, &a.auth); err != nil && !a.cfg.Rehearsal {
		return ContinueResult{}, err
	}
	if err := c.from(a.id, &a.meta); err != nil {
		return ContinueResult{}, err
	}
	kind := KindRecovered
	if c.How == Restored {
		kind = KindRestored
		a.outlive()
	}
	index := sys.tree.Size()
	restore := newRestore(signed, c, index, a.next)
	restore.Cutoff = a.meta.Last
	if err := a.systemLeaf(sys, &SystemLeaf{Kind: kind, Body: raw}, &verify.Cause{Kind: verify.CauseCommand}, nhi.ID{}); err != nil {
		return ContinueResult{}, err
	}
	for _, step := range []func(*tenantState, *Continuation) (Decision, error){a.dismiss, a.appoint} {
		d, err := step(sys, c)
		if err == nil {
			err = a.perform(sys, a.handlers[adminName], &d)
		}
		if err != nil {
			return ContinueResult{}, fmt.Errorf("%s: %w", kind, err)
		}
		a.bump(sys, d.Bump)
	}
	for a.meta.Active < c.Level {
		if err := a.nextLevel(sys, &verify.Cause{Kind: verify.CauseCommand}); err != nil {
			return ContinueResult{}, err
		}
	}
	if a.meta.Active >= level.RestoreReviews {
		a.setRecordedUntil(a.entry.Index + c.Recorded)
	}
	if a.meta.Active >= level.Resilience {
		err = a.recordRestore(restore)
	}
	return ContinueResult{How: c.How, Index: index}, err
}

// dismiss takes those out who are no voters any more. The nodes of a ledger that was restored elsewhere are revoked: theirs is another
// epoch. Those that a recovery leaves out may be repaired and come back, by the acts of membership.
func (a *apply) dismiss(sys *tenantState, c *Continuation) (Decision, error) {
	var d Decision
	var failed error
	env := a.env(sys.view, a.next)
	voters := 0
	sys.view.Scan(store.TableMembers, nil, nil, false, func(key, value []byte) bool {
		m, err := decodeMember(key, value)
		if err != nil {
			failed = err
			return false
		}
		row := memberRow{V: rowVersion, Role: m.Role, State: m.State, Address: m.Address, Ed: m.Ed, PQ: m.PQ}
		switch {
		case c.How == Recovered && containsID(c.Voters, m.ID):
			if m.State != MemberVoter {
				failed = fmt.Errorf("%w: node %s has no vote", ErrContinuation, m.ID)
				return false
			}
			voters++
			return true
		case m.State == MemberRemoved || c.How == Recovered && m.State == MemberRegistered:
			return true
		case c.How == Recovered:
			row.State = MemberRegistered
		default:
			ws, err := registry.Revoke(&env, m.ID, "restored")
			if err != nil {
				failed = err
				return false
			}
			row.State = MemberRemoved
			d.Writes = append(d.Writes, fromWrites(ws)...)
		}
		d.Writes = append(d.Writes, Write{Table: store.TableMembers, Key: bytes.Clone(key), Value: canon.MustMarshal(row)})
		return true
	})
	if failed == nil && c.How == Recovered && voters != len(c.Voters) {
		failed = fmt.Errorf("%w: %d of its voters are members", ErrContinuation, voters)
	}
	d.Bump = BumpEntities | BumpRevocation
	return d, failed
}

// appoint registers the voters of a new epoch.
func (a *apply) appoint(sys *tenantState, c *Continuation) (Decision, error) {
	if c.How != Restored {
		return Decision{}, nil
	}
	var all []registry.NewIdentity
	var rows []Write
	for i := range c.Nodes {
		n := &c.Nodes[i]
		all = append(all, registry.NewIdentity{
			ID: n.ID, Type: registry.Node, Role: registry.RoleVoter, Suite: n.Suite, Public: n.Public, Founding: true, Alone: alone(n.Ed, n.PQ),
		})
		row := memberRow{V: rowVersion, Role: registry.RoleVoter, State: MemberVoter, Address: n.Address, Ed: n.Ed, PQ: n.PQ}
		rows = append(rows, Write{Table: store.TableMembers, Key: bytes.Clone(n.ID[:]), Value: canon.MustMarshal(row)})
	}
	env := a.env(sys.view, a.next)
	ws, err := registry.Register(&env, all...)
	if err != nil {
		return Decision{}, err
	}
	return Decision{Writes: append(fromWrites(ws), rows...), Bump: BumpEntities}, nil
}

func containsID(ids []nhi.ID, id nhi.ID) bool {
	for _, x := range ids {
		if x == id {
			return true
		}
	}
	return false
}

// Encode returns the canonical bytes.
func (s *AdminSignature) Encode() ([]byte, error) { return canon.Marshal(s) }

// DecodeAdminSignature decodes one admin's signature.
func DecodeAdminSignature(b []byte) (s AdminSignature, err error) {
	if err := canon.UnmarshalMax(b, &s, 16<<10); err != nil {
		return s, fmt.Errorf("%w: signature: %w", ErrContinuation, err)
	}
	return s, nil
}

// Continued returns the continuations that stand in the system log, oldest first, at most limit.
func (s *Snapshot) Continued(limit int) (out []*Continuation, err error) {
	for _, kind := range []string{KindRestored, KindRecovered} {
		q := Query{Kind: kind, Limit: min(limit, MaxPage)}
		head, err := s.Head(SystemSlot)
		if err != nil {
			return nil, err
		}
		q.ToIndex = head.Size
		page, err := s.List(SystemSlot, q)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Events {
			_, c, err := DecodeSignedContinuation(e.Payload)
			if err != nil {
				return nil, err
			}
			out = append(out, c)
		}
	}
	return out, nil
}
