package changereview

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// event is an event with its decoded body, which is a pointer to a struct.
type event struct {
	change.Event
	body any
	// confirmation is the token of a logged event that a passkey confirmed.
	confirmation nhi.Digest
}

func decode(e change.Event) (*event, error) {
	body := reflect.New(reflect.TypeOf(kinds.Of(e.Kind).Body)).Interface()
	return &event{Event: e, body: body}, canon.UnmarshalMax(e.Body, body, nhi.MaxPayloadBytes)
}

// name returns the name that the event gives to an identity or an account.
func (e *event) name() string {
	var p names.Personal
	for _, a := range e.Addenda {
		if json.Unmarshal(a.Data, &p) == nil {
			break
		}
	}
	return p.Name
}

// subject identifies what the event changes. It is empty if the event only adds something.
func (e *event) subject(tenant nhi.ID) string {
	d := kinds.Of(e.Kind)
	if d.Family == "" || d.Flags&kinds.Named != 0 && e.name() == "" {
		return ""
	}
	parts := []string{d.Family}
	for _, field := range d.Key {
		value := reflect.ValueOf(e.body).Elem().FieldByName(field).Interface()
		if id, ok := value.(nhi.ID); ok {
			value = cmp.Or(id, tenant) // both stand for the root account
		}
		parts = append(parts, fmt.Sprint(value))
	}
	if d.Flags&kinds.Named != 0 {
		parts = append(parts, strings.ToLower(e.name()))
	}
	return strings.Join(parts, "\x00")
}

// logged returns the accepted event at an index, or nil.
func logged(state *approvalapi.State, index uint64) *event {
	leaf, ok := state.Leaf(index)
	if !ok || !leaf.Outcome.Code.Accepted() {
		return nil
	}
	signed, err := nhi.DecodeEvent(leaf.Event)
	if err != nil {
		return nil
	}
	stored := change.Event{Kind: signed.Kind, Account: signed.Account, Body: signed.Body}
	for _, digest := range signed.Addenda {
		if a, ok := state.SaltedAddendum(index, digest); ok {
			stored.Addenda = append(stored.Addenda, a)
		}
	}
	if e, err := decode(stored); err == nil {
		e.confirmation = leaf.Token
		return e
	}
	return nil
}

// latest is the last event about a subject.
type latest struct {
	*event
	index uint64
}

// lastChanges finds the last event about each of some subjects, from an index on. It ignores the
// events of some confirmations.
func lastChanges(state *approvalapi.State, subjects []string, from uint64, ignored []nhi.Digest) map[string]latest {
	wanted, families := make(map[string]bool), make(map[string]bool)
	for _, subject := range subjects {
		if family, _, _ := strings.Cut(subject, "\x00"); family != "" {
			wanted[subject], families[family] = true, true
		}
	}
	var indexes []uint64
	for _, kind := range kinds.Names() {
		if families[kinds.Of(kind).Family] {
			indexes = append(indexes, ledger.IndexesOfKind(state.View, kind, from, math.MaxInt)...)
		}
	}
	slices.Sort(indexes)
	found := make(map[string]latest)
	for _, index := range slices.Backward(indexes) {
		e := logged(state, index)
		if e == nil || slices.Contains(ignored, e.confirmation) {
			continue
		}
		if subject := e.subject(state.Tenant().ID); wanted[subject] {
			found[subject] = latest{e, index}
			delete(wanted, subject)
		}
		if len(wanted) == 0 {
			break
		}
	}
	return found
}

// inState returns the body that gives what an event changes its current value, or nil if there is
// none. known is false if only the log has that value. Sign-in also changes the values that it reads.
func inState(v ledger.View, e *event, now int64) (body any, known bool) {
	switch b := e.body.(type) {
	case *meterkind.QuotaBody:
		if c := storedLimit(v, b, now); c != nil {
			return quotaBody(b, c.Quota), true
		}
		return nil, true
	case *meterkind.MeterBody: // the standard meters are not in the log
		if d, ok := catalog.Lookup(v, b.Name, v.NextIndex()); ok && !d.Retired {
			return &d.MeterBody, true
		}
		return nil, true
	case *meterkind.MoveAccountBody:
		account, _ := meter.LookupAccount(v, b.Account)
		return &meterkind.MoveAccountBody{Account: b.Account, Parent: account.Parent}, true
	case *ledger.RoleSetBody:
		if who, err := registry.ResolveIdentity(ledger.RegistryView(v), b.ID, v.NextIndex()); err == nil {
			return &ledger.RoleSetBody{ID: b.ID, Roles: ledger.RolesOf(v, who).Roles()}, true
		}
		return nil, true
	}
	return nil, false
}

// storedLimit returns the limit that b would replace, or nil.
func storedLimit(v ledger.View, b *meterkind.QuotaBody, now int64) *meter.Counter {
	counters, _ := meter.New().QueryQuota(v, b.Account, b.Meter, nhi.LinkID{}, now) // a new account has none
	for _, c := range counters {
		if c.Account == b.Account && !c.FromAbove && c.Quota.Period == b.Period {
			return &c
		}
	}
	return nil
}

func quotaBody(b *meterkind.QuotaBody, q meter.Quota) *meterkind.QuotaBody {
	old := &meterkind.QuotaBody{
		Account: b.Account, Meter: b.Meter, Period: q.Period, Limit: q.Limit, Mode: q.Mode, Thresholds: q.Thresholds,
		Until: q.Until, Last: q.Last, Burst: q.Burst, Each: q.Each, Beyond: q.Beyond,
	}
	if q.Anchor > 1 || b.Anchor == 1 { // 0 and 1 mean the same
		old.Anchor = uint8(q.Anchor)
	}
	if q.Carry != (meterkind.Carry{}) {
		old.Carry = &q.Carry
	}
	return old
}
