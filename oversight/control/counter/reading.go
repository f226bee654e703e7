package counter

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
)

// The first bytes of the keys in Table that record uses. The value is the index of that day's first use.
const (
	prefixRead     = 0xa0 // ‖ reader ‖ read token ‖ day ‖ subject ‖ how
	prefixGrantUse = 0xa1 // ‖ "always" grant ‖ day
)

// sessionTokenLife is the longest life of the read token with which the authority's key runs setup.
const sessionTokenLife = time.Hour

// ReadKinds returns control.KindRead, which also follows read tokens and the uses of "always" grants.
func ReadKinds() []ledger.Kind {
	check := func(ev *nhi.Event) error {
		_, err := decodeRead(ev.Body)
		return err
	}
	return []ledger.Kind{{
		Name: control.KindRead, Since: level.AccessList, Handler: readHandler{}, Check: check, Nodes: true, DiscardRefused: true,
		Observe: observeReading, Watcher: grantWatcher{},
	}}
}

func decodeRead(body []byte) (*control.ReadBody, error) {
	b := new(control.ReadBody)
	if err := canon.Unmarshal(body, b); err != nil {
		return nil, err
	}
	if !control.IsWayToRead(b.How) || b.Reader.IsZero() == (b.Token == nhi.Digest{}) {
		return nil, errors.New("a read needs its type, and either a reader or a read token")
	}
	return b, nil
}

type readHandler struct{ handler }

func (readHandler) Name() string { return "reads" }

func (readHandler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if !ev.SignerSystem || ev.Signer.Type != registry.Node || ev.Signer.Role != registry.RoleVoter {
		return ledger.Decision{Outcome: verify.OutcomeUnauthorized}
	}
	b, err := decodeRead(ev.Body)
	if err != nil {
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	}
	return ledger.Decision{Writes: noteUse(v, readKey(b, at.Time), v.NextIndex())}
}

func readerPrefix(reader nhi.ID, token nhi.Digest) []byte {
	return slices.Concat([]byte{prefixRead}, reader[:], token[:])
}

func grantPrefix(grant uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{prefixGrantUse}, grant)
}

func appendDay(key []byte, at int64) []byte {
	return binary.BigEndian.AppendUint64(key, uint64(control.DayOf(at)))
}

func readKey(b *control.ReadBody, at int64) []byte {
	return slices.Concat(appendDay(readerPrefix(b.Reader, b.Token), at), b.Subject[:], []byte(b.How))
}

// noteUse returns the write of a day's first use, and nothing for a later one.
func noteUse(v ledger.View, key []byte, index uint64) []ledger.Write {
	if _, noted := v.Get(Table, key); noted {
		return nil
	}
	return []ledger.Write{{Table: Table, Key: key, Value: binary.BigEndian.AppendUint64(nil, index)}}
}

// HasRead reports whether the log has the same read on the UTC day of a time.
func HasRead(v ledger.View, b *control.ReadBody, at int64) bool {
	_, ok := v.Get(Table, readKey(b, at))
	return ok
}

// LastRead returns the day of the last recorded read of an identity or a read token before an index, or 0.
func LastRead(v ledger.View, reader nhi.ID, token nhi.Digest, before uint64) int64 {
	return lastUse(v, readerPrefix(reader, token), before)
}

// LastGrantUse returns the day of the last recorded use of an "always" grant before an index, or 0.
func LastGrantUse(v ledger.View, grant, before uint64) int64 {
	return lastUse(v, grantPrefix(grant), before)
}

func lastUse(v ledger.View, prefix []byte, before uint64) (day int64) {
	v.Scan(Table, prefix, nil, true, func(key, value []byte) bool {
		if binary.BigEndian.Uint64(value) < before {
			day = int64(binary.BigEndian.Uint64(key[len(prefix):]))
		}
		return day == 0
	})
	return day
}

// observeReading implements ledger.Kind.Observe.
func observeReading(v ledger.View, leaf *verify.Leaf, _ nhi.Digest, payload []byte) ledger.Decision {
	s := ReadingState(v, leaf, payload)
	if s == nil {
		return ledger.Decision{}
	}
	u := &update{view: v, link: control.Link{Index: leaf.Index, Time: leaf.Time, Kind: leaf.Kind}}
	u.append(control.States, 0, s)
	return ledger.Decision{Writes: u.finish()}
}

// ReadingState returns the state of a leaf about a read token or a read, and nil for any other.
func ReadingState(v ledger.View, leaf *verify.Leaf, payload []byte) *control.State {
	if v.Active() < level.AccessList || !leaf.Outcome.Code.Accepted() {
		return nil
	}
	switch leaf.Kind {
	case ledger.KindReadTokenAdd:
		b := bodyOf[ledger.ReadTokenBody](payload)
		values := map[string]string{control.TokenRoles: b.RoleSet().String()}
		if b.Expires != 0 {
			values[control.TokenExpires] = time.Unix(0, b.Expires).UTC().Format(time.DateOnly)
		}
		if leaf.Agent == v.Tenant().AuthorityID && b.Expires != 0 && b.Expires-leaf.Time <= int64(sessionTokenLife) {
			values[control.TokenSession] = "yes"
		}
		return &control.State{Type: control.TokenAddedState, Actor: leaf.Agent, Name: hex.EncodeToString(b.Token[:]), Values: values}
	case ledger.KindReadTokenRemove:
		b := bodyOf[ledger.ReadTokenBody](payload)
		return &control.State{Type: control.TokenRemovedState, Actor: leaf.Agent, Name: hex.EncodeToString(b.Token[:])}
	case ledger.KindReadTokenRevoked:
		b := unmarshal[ledger.ReadTokenRevokedBody](payload)
		return &control.State{Type: control.TokenRevokedState, Actor: b.Maker, Name: hex.EncodeToString(b.Token[:])}
	case control.KindRead:
		b := bodyOf[control.ReadBody](payload)
		s := &control.State{Type: control.ReadState, Actor: b.Reader, Subject: b.Subject, Values: map[string]string{control.ReadHow: b.How}}
		if b.Reader.IsZero() {
			s.Name = hex.EncodeToString(b.Token[:])
			if token, ok := ledger.LookupReadToken(v, b.Token); ok {
				s.Actor = token.Maker(v)
			}
		}
		return s
	}
	return nil
}

// grantWatcher notes the days on which "always" grants are used.
type grantWatcher struct{}

func (grantWatcher) Before(v ledger.View, e ledger.Effect) (d ledger.Decision) {
	for i := range e.Writes {
		if w := &e.Writes[i]; w.Table == oversight.TableStanding {
			g := rows.Decode[oversight.StandingGrant](w.Table, w.Key, w.Value)
			if old, ok := oversight.GetStandingGrant(v, g.ID); ok && g.Terms.Always && g.Used > old.Used {
				d.Writes = append(d.Writes, noteUse(v, appendDay(grantPrefix(g.ID), e.Time), v.NextIndex())...)
			}
		}
	}
	return d
}

func (grantWatcher) After(ledger.View, ledger.Effect) ledger.Decision { return ledger.Decision{} }
