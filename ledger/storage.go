package ledger

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	// DefaultAgentBytesPerDay applies if TenantLimits.AgentBytesPerDay is 0.
	DefaultAgentBytesPerDay = 128 << 20
	// uncountedBytes of each event are free, so that ordinary events need no counter.
	uncountedBytes = 4 << 10
)

// StorageLimitError refuses an event that would exceed TenantLimits.AgentBytesPerDay.
type StorageLimitError struct {
	Agent  nhi.ID // the first agent of the signer's chain
	Limit  int64
	Resets int64 // Unix nanoseconds
}

func (e *StorageLimitError) Error() string {
	return fmt.Sprintf("agent %s and its sub-agents would exceed their limit of %d stored bytes a day, which resets at %s; "+
		"events of up to %d bytes still work, and an operator can raise the limit with `creto tenant limits set --agent-bytes`",
		e.Agent, e.Limit, time.Unix(0, e.Resets).UTC().Format(time.RFC3339), uncountedBytes)
}

// stopRefusal returns the refusal of a kill switch that keeps the signer from storing an event's
// addenda, or nil. A switch does not keep people and services from administering and reporting.
func (l *Log) stopRefusal(v View, k *Kind, ev *nhi.Event, by *Authority) *Decision {
	if len(ev.Addenda) == 0 || v.Active() < level.StorageLimits || l.cfg.Stopped == nil || by.Signer == nil || by.Lost != nil {
		return nil
	}
	signer, work := by.Signer.Identity.Type, k.Class == Ask && k.Right.Roles.Has(roles.Agent)
	if signer != registry.Agent && !k.Oversight && (signer != registry.Service || !work) {
		return nil
	}
	return l.cfg.Stopped(v, by.members())
}

func (a *Authority) members() []nhi.ID {
	if a.Chain == nil {
		return []nhi.ID{a.Signer.Identity.ID}
	}
	return a.Chain.Members()
}

// AdmitAddenda applies the storage rules of level.StorageLimits to an event with a payload and
// addenda of these sizes, and reports whether the addenda can be stored. The error is a
// *StorageLimitError. The edge and Apply both call it, with a view of this package.
func AdmitAddenda(v View, k *Kind, ev *nhi.Event, by *Authority, payload, addenda int, at int64) (bool, error) {
	if v.Active() < level.StorageLimits {
		return true, nil
	}
	keep := by.Refused == registry.OK && by.stopped == nil
	if !keep {
		addenda = 0
	}
	agent, total, counted := dailyBytes(v, by, payload+addenda, at)
	if !counted {
		return keep, nil
	}
	own := v.(*view)
	set, _, err := readTenantLimits(own.st, own.tenant.ID)
	store.Must(err)
	limit := cmp.Or(set.Limits.AgentBytesPerDay, DefaultAgentBytesPerDay)
	if limit < 0 || total <= limit {
		return keep, nil
	}
	// A retry still gets its first result, and what has happened is still recorded.
	_, retry := own.st.Get(store.RequestKey(nil, own.tenant.Slot, ev.Agent, ev.ID))
	fact := Event{Event: ev, Key: by.Signer.Key.ID, Signer: by.Signer.Identity, Chain: by.Chain, Relay: by.Relay, Token: by.Token}
	if retry || k.Class == Fact && payload <= uncountedBytes || k.CitedBy(v, &fact) {
		return false, nil
	}
	return false, &StorageLimitError{Agent: agent, Limit: limit, Resets: (at/day + 1) * day}
}

// dailyBytes returns the agent that an event of a size counts against, and that agent's total for
// the day with the event. It reads no row if the event does not count.
func dailyBytes(v View, by *Authority, size int, at int64) (agent nhi.ID, total int64, counted bool) {
	if size <= uncountedBytes || by.Lost != nil || by.Signer == nil || by.Signer.Identity.Type != registry.Agent {
		return agent, 0, false
	}
	for _, agent = range by.members() {
		if id, err := registry.ResolveIdentity(RegistryView(v), agent, v.NextIndex()); err == nil && id.Type == registry.Agent {
			break
		}
	}
	total = int64(size - uncountedBytes)
	if b, ok := v.(*view).st.Get(store.RowKey(nil, store.TableLimits, v.Tenant().Slot, agent[:])); ok {
		if len(b) != 17 || b[0] != rowVersion {
			store.Must(store.Corrupt("stored bytes of agent %s", agent))
		}
		if int64(binary.BigEndian.Uint64(b[1:])) == at/day {
			total += int64(binary.BigEndian.Uint64(b[9:]))
		}
	}
	return agent, total, true
}

// countBytes adds the stored size of an event to its agent's total for the day.
func (a *apply) countBytes(ts *tenantState, by *Authority, size int, at int64) {
	if a.meta.Active < level.StorageLimits {
		return
	}
	if agent, total, counted := dailyBytes(ts.view, by, size, at); counted {
		row := binary.BigEndian.AppendUint64([]byte{rowVersion}, uint64(at/day))
		a.x.Set(store.RowKey(nil, store.TableLimits, ts.Slot, agent[:]), binary.BigEndian.AppendUint64(row, uint64(total)))
	}
}

// Withheld stands in a command for the addenda of an event that AdmitAddenda did not admit at the
// edge. An ask whose addenda Apply admits after all is stale. A fact is recorded without them.
func Withheld() []keyring.SealedAddendum { return make([]keyring.SealedAddendum, 1) }

// IsWithheld reports whether sealed is the result of Withheld.
func IsWithheld(sealed []keyring.SealedAddendum) bool {
	return len(sealed) == 1 && len(sealed[0].Ciphertext) == 0
}

// plainSize returns the size of the data in sealed addenda.
func plainSize(sealed []keyring.SealedAddendum) (n int) {
	for i := range sealed {
		n += max(len(sealed[i].Ciphertext)-keyring.Overhead, 0)
	}
	return n
}
