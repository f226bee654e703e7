package approvalapi

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"strings"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// State is a tenant's state with access to its encrypted texts. It is valid only inside Service.Read,
// which returns the first error that any of its methods met.
type State struct {
	ledger.View
	Info *cretov1.ReadInfo

	cfg   *Config
	snap  *ledger.Snapshot
	names map[string]string // of the identities mentioned so far
	err   error
}

// NewAddendum returns a salted addendum and its digest.
func NewAddendum(data []byte) (nhi.Addendum, nhi.Digest) {
	a := nhi.Addendum{Data: data}
	rand.Read(a.Salt[:]) // never fails
	return a, nhi.AddendumDigest(a)
}

// addenda returns the addenda of an event that match. Erased and pruned events have none.
func (s *State) addenda(index uint64, match func(nhi.Digest) bool) (out [][]byte) {
	sealed, err := s.snap.Addenda(s.Tenant().Slot, index)
	if err != nil && !errors.Is(err, ledger.ErrNotFound) {
		s.err = cmp.Or(s.err, err)
	}
	for _, one := range sealed {
		if !match(one.Digest) {
			continue
		}
		a, err := s.cfg.OpenAddendum(s.LedgerID(), s.Tenant().ID, one)
		if err != nil {
			s.err = cmp.Or(s.err, err)
			return nil
		}
		out = append(out, a.Data)
	}
	return out
}

// Addendum returns an addendum of an event, or nil if the digest is zero or the addendum was erased.
func (s *State) Addendum(index uint64, digest nhi.Digest) []byte {
	if digest == (nhi.Digest{}) {
		return nil
	}
	if found := s.addenda(index, func(d nhi.Digest) bool { return d == digest }); len(found) > 0 {
		return found[0]
	}
	return nil
}

// text is Addendum as valid UTF-8.
func (s *State) text(index uint64, digest nhi.Digest) string {
	return strings.ToValidUTF8(string(s.Addendum(index, digest)), "\uFFFD")
}

// Personal returns the personal data with which an identity was registered.
func (s *State) Personal(id nhi.ID) (p names.Personal) {
	who, err := registry.ResolveIdentity(ledger.RegistryView(s.View), id, s.NextIndex())
	if err != nil {
		return p
	}
	return s.PersonalAt(who.Registered)
}

// PersonalAt returns the personal data of the event that created an identity or an account.
func (s *State) PersonalAt(index uint64) (p names.Personal) {
	for _, data := range s.addenda(index, func(nhi.Digest) bool { return true }) {
		if json.Unmarshal(data, &p) == nil {
			break
		}
	}
	return p
}

// mention returns an ID as text, or "" for the zero ID, and adds its name to s.names.
func (s *State) mention(id nhi.ID) string {
	if id.IsZero() {
		return ""
	}
	text := id.String()
	if _, known := s.names[text]; !known {
		if name := s.Personal(id).Name; name != "" {
			s.names[text] = name
		}
	}
	return text
}
