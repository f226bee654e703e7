package approvalapi

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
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
	reads reads
	err   error

	ruleTexts map[policySet]map[string]string // by rule ID
	engines   map[nhi.Digest]*authz.Engine    // by policy digest
}

// NewAddendum returns a salted addendum and its digest.
func NewAddendum(data []byte) (nhi.Addendum, nhi.Digest) {
	a := nhi.Addendum{Data: data}
	rand.Read(a.Salt[:]) // never fails
	return a, nhi.AddendumDigest(a)
}

// addenda returns the addenda of an event that match. Erased and pruned events have none.
func (s *State) addenda(index uint64, match func(nhi.Digest) bool) (out []nhi.Addendum) {
	sizes, err := s.snap.AddendumSizes(s.Tenant().Slot, index)
	s.err = cmp.Or(s.err, err)
	for _, one := range sizes {
		if !match(one.Digest) || !s.admit(one) {
			continue
		}
		var a nhi.Addendum
		sealed, err := s.snap.Addendum(s.Tenant().Slot, index, one.Ordinal)
		if sealed != nil {
			a, err = s.cfg.OpenAddendum(s.LedgerID(), s.Tenant().ID, *sealed)
		} else if err == nil { // a restore lost its key
			continue
		}
		if err != nil {
			s.err = cmp.Or(s.err, err)
			return nil
		}
		out = append(out, a)
	}
	return out
}

// Addendum returns an addendum of an event, or nil if the digest is zero or the addendum was erased.
// Use [State.Arguments] for an action's arguments.
func (s *State) Addendum(index uint64, digest nhi.Digest) []byte {
	a, _ := s.SaltedAddendum(index, digest)
	return a.Data
}

// SaltedAddendum is Addendum with the salt.
func (s *State) SaltedAddendum(index uint64, digest nhi.Digest) (a nhi.Addendum, ok bool) {
	if digest == (nhi.Digest{}) {
		return a, false
	}
	if found := s.addenda(index, func(d nhi.Digest) bool { return d == digest }); len(found) > 0 {
		return found[0], true
	}
	return a, false
}

// storedArguments returns the exact JSON object of a request's action, whether or not it is erasable.
func (s *State) storedArguments(request uint64) (data []byte, erased bool, err error) {
	a, ok := oversight.GetApproval(s.View, request)
	if !ok {
		return nil, false, errNoRequest
	}
	return s.either(a.Action.Parameters, a.ID, a.Action.Arguments)
}

// either returns an addendum of an event, or plain if the digest is zero.
func (s *State) either(plain []byte, index uint64, digest nhi.Digest) (data []byte, erased bool, err error) {
	if digest == (nhi.Digest{}) {
		return plain, false, nil
	}
	a, ok := s.SaltedAddendum(index, digest)
	return a.Data, !ok && s.err == nil, s.err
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
	for _, a := range s.addenda(index, func(nhi.Digest) bool { return true }) {
		if json.Unmarshal(a.Data, &p) == nil {
			break
		}
	}
	return p
}

// AccountName returns the current name of an account, or "".
func (s *State) AccountName(a meter.Account) string {
	return s.PersonalAt(meter.NameIndex(s.View, a)).Name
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
