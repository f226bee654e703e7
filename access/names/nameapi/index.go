package nameapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// signInPrefix begins the kinds with which sign-in creates people and their agents and accounts.
const signInPrefix = "access."

// subAgentKind registers a workload's sub-agent.
const subAgentKind = "delegation.subagent"

// erasureKinds are the kinds of the leaves that complete or interrupt a removal of personal data.
var erasureKinds = []string{registry.KindErase, ledger.KindErased, ledger.KindEraseTenant, ledger.KindHoldSet, ledger.KindPruned, ledger.KindTenantRestored}

// createsNames reports whether events of a kind can create a named object.
func createsNames(name string) bool {
	named := []string{kind.Account, kind.RenameAccount, kind.CustomerSet, subaccount.KindCreate, subAgentKind}
	return slices.Contains(named, name) || strings.HasPrefix(name, "identity.") || strings.HasPrefix(name, signInPrefix)
}

type object struct {
	kind names.Kind
	id   nhi.ID
}

// source is an object and the index of the event that can hold its name.
type source struct {
	object
	index uint64
}

type record struct {
	name   string
	index  uint64
	signIn bool // the name can be that of a person
}

type skeleton struct {
	kind names.Kind
	key  string
}

// index holds the names of one tenant. Lookups read types, statuses and parents from the ledger.
type index struct {
	records map[object]record
	similar map[skeleton][]nhi.ID
	roster  *roster // nil until updateRoster builds it

	next    map[string]uint64 // by event kind, the first leaf that is not read yet; nil before the first update
	pending []source          // names to decrypt, oldest first
	size    uint64            // of the log at the last complete update
	erased  bool              // an erasure has been read, and its names are not dropped yet
}

// update brings the index up to a snapshot, which must not be older than the previous one. It keeps
// its progress if it fails, so that a request that times out during the first build helps the next.
func (x *index) update(ctx context.Context, s *state) error {
	if x.next == nil {
		x.seed(s)
	} else if x.size == s.NextIndex() {
		return nil
	}
	// Forgetting comes first, because it does not need the key-encryption key.
	if err := x.forgetErased(ctx, s); err != nil {
		return err
	}
	for name := range x.next {
		if slices.Contains(erasureKinds, name) {
			continue
		}
		if err := x.follow(ctx, s, name, func(e *ledger.StoredEvent) { x.note(s, e) }); err != nil {
			return err
		}
	}
	for ; len(x.pending) > 0; x.pending = x.pending[1:] {
		if err := ctx.Err(); err != nil {
			return err
		}
		r, err := s.readName(x.pending[0])
		if err != nil {
			return fmt.Errorf("read the name in leaf %d: %w", x.pending[0].index, err)
		}
		x.set(x.pending[0].object, r)
	}
	x.pending, x.size = nil, s.NextIndex()
	return nil
}

// objects returns all identities and accounts.
func (s *state) objects() (pending []source) {
	for _, who := range registry.ListIdentities(ledger.RegistryView(s.View), nhi.ID{}, math.MaxInt, s.NextIndex()) {
		pending = append(pending, source{object{names.Identity, who.ID}, who.Registered})
	}
	accounts, _ := meter.ListAccounts(s.View, nhi.ID{}, math.MaxInt)
	for _, a := range accounts[1:] { // the first is the root
		pending = append(pending, source{object{names.Account, a.ID}, meter.NameIndex(s.View, a)})
	}
	return pending
}

// seed queues the existing identities and accounts from their tables, which is cheaper than reading
// every sign-in. Customers are found in the log.
func (x *index) seed(s *state) {
	*x = index{records: make(map[object]record), similar: make(map[skeleton][]nhi.ID), next: make(map[string]uint64), pending: s.objects()}
	for _, k := range s.cfg.Log.Kinds() {
		begins := func(prefix string) bool { return strings.HasPrefix(k.Name, prefix) }
		if createsNames(k.Name) || slices.ContainsFunc(profileKinds, begins) || slices.Contains(tenantKinds, k.Name) {
			x.next[k.Name] = s.NextIndex()
		}
	}
	for _, name := range erasureKinds {
		x.next[name] = s.NextIndex()
	}
	x.next[registry.KindRevoked] = s.NextIndex() // an invitation can retire a held sign-in
	x.next[kind.CustomerSet] = 0
}

// follow calls fn with the new events of one kind. It reads the ledger's list of that kind, so its
// cost does not depend on other events.
func (x *index) follow(ctx context.Context, s *state, name string, fn func(*ledger.StoredEvent)) error {
	for x.next[name] < s.NextIndex() {
		if err := ctx.Err(); err != nil {
			return err
		}
		page, err := s.snap.List(s.Tenant().Slot, ledger.Query{Kind: name, FromIndex: x.next[name], Limit: ledger.MaxPage})
		if err != nil {
			return err
		}
		for _, e := range page.Events {
			fn(e)
		}
		if x.next[name] = page.From; page.Next == "" {
			x.next[name] = s.NextIndex()
		}
	}
	return nil
}

// forgetErased drops the erased names from memory if the log has a new erasure.
func (x *index) forgetErased(ctx context.Context, s *state) error {
	for _, name := range erasureKinds {
		if err := x.follow(ctx, s, name, func(e *ledger.StoredEvent) { x.erased = x.erased || e.Leaf.Outcome.Code.Accepted() }); err != nil {
			return err
		}
	}
	if !x.erased {
		return nil
	}
	x.roster = nil
	for o := range x.records {
		if _, err := x.get(s, o); err != nil {
			return err
		}
	}
	x.erased = false
	return nil
}

// get returns an object's record, which is zero if it has no name. It checks that the addendum still
// exists, because an erasure takes effect before the leaf that completes it.
func (x *index) get(s *state, o object) (record, error) {
	r, ok := x.records[o]
	if !ok {
		return record{}, nil
	}
	sealed, err := s.snap.Addenda(s.Tenant().Slot, r.index)
	if err != nil {
		return record{}, err
	}
	if len(sealed) == 0 {
		r = record{}
		x.set(o, r)
	}
	return r, nil
}

// set replaces an object's record. A record without a name removes it.
func (x *index) set(o object, r record) {
	if old, ok := x.records[o]; ok {
		for _, key := range names.Skeletons(old.name) {
			k := skeleton{o.kind, key}
			if x.similar[k] = slices.DeleteFunc(x.similar[k], func(id nhi.ID) bool { return id == o.id }); len(x.similar[k]) == 0 {
				delete(x.similar, k)
			}
		}
		delete(x.records, o)
	}
	if r.name == "" {
		return
	}
	x.records[o] = r
	for _, key := range names.Skeletons(r.name) {
		k := skeleton{o.kind, key}
		x.similar[k] = append(x.similar[k], o.id)
	}
}

// note queues the objects that an event can name or change. It tries every ID in the body, so it
// needs no decoder for each kind.
func (x *index) note(s *state, e *ledger.StoredEvent) {
	if !e.Leaf.Outcome.Code.Accepted() {
		return
	}
	body := e.Payload // of a system leaf
	if ev, err := nhi.DecodeEvent(e.Payload); err == nil {
		body = ev.Body
	}
	ids := appendIDs(nil, body, 2) // a body can contain an encoded delegation
	x.markChanged(s, e, ids)
	for _, id := range ids {
		for _, k := range [...]names.Kind{names.Identity, names.Account, names.Customer} {
			if entry, ok := s.entry(object{k, id}); ok && entry.Index == e.Index {
				x.pending = append(x.pending, source{object{k, id}, e.Index})
			}
		}
	}
}

// appendIDs appends the byte strings of a decoded CBOR value that have the length of an ID.
// It decodes other byte strings, down to a depth.
func appendIDs(ids []nhi.ID, value any, depth int) []nhi.ID {
	switch v := value.(type) {
	case []byte:
		if len(v) == len(nhi.ID{}) {
			ids = append(ids, nhi.ID(v))
		} else if inner := new(any); depth > 0 && cbor.Unmarshal(v, inner) == nil {
			ids = appendIDs(ids, *inner, depth-1)
		}
	case []any:
		for _, item := range v {
			ids = appendIDs(ids, item, depth)
		}
	case map[any]any:
		for _, item := range v {
			ids = appendIDs(ids, item, depth)
		}
	}
	return ids
}

// readName decrypts a name by the rule of [names.Fetch].
func (s *state) readName(from source) (record, error) {
	sealed, err := s.snap.Addenda(s.Tenant().Slot, from.index)
	if err != nil || len(sealed) == 0 {
		return record{}, err
	}
	e, err := s.snap.Event(s.Tenant().Slot, from.index)
	if errors.Is(err, ledger.ErrPruned) {
		return record{}, nil
	}
	if err != nil {
		return record{}, err
	}
	if ev, err := nhi.DecodeEvent(e.Payload); err != nil || !bytes.Contains(ev.Body, from.id[:]) {
		return record{}, nil
	}
	for _, one := range sealed {
		a, err := s.cfg.OpenAddendum(s.LedgerID(), s.Tenant().ID, one)
		if err != nil {
			return record{}, err
		}
		var p names.Personal
		if json.Unmarshal(a.Data, &p) == nil {
			return record{name: p.Name, index: from.index, signIn: strings.HasPrefix(e.Leaf.Kind, signInPrefix)}, nil
		}
	}
	return record{}, nil
}
