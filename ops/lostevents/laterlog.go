package lostevents

import (
	"sort"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/nhi"
)

// laterLog is a tenant's log in a later state. Unlike the archive, it has addenda.
type laterLog struct {
	snap   *ledger.Snapshot
	keys   keyring.KEK
	tenant ledger.Tenant
	size   uint64
}

// laterLogs returns the tenant's log in each later state that has it.
func (c *Config) laterLogs(id nhi.ID) (logs []*laterLog, _ error) {
	for _, snap := range c.Later {
		tenant, err := snap.Tenant(id)
		if err != nil { // its cluster began at an older backup
			continue
		}
		head, err := snap.Head(tenant.Slot)
		if err != nil {
			return nil, err
		}
		logs = append(logs, &laterLog{snap, c.Keys, tenant, head.Size})
	}
	return logs, nil
}

// extends reports whether the log begins with the tree of a size and a root.
func (l *laterLog) extends(size uint64, root nhi.Digest) bool {
	if size > l.size {
		return false
	}
	own, err := l.snap.RootAt(l.tenant.Slot, size)
	return err == nil && own == root
}

// fork returns the first index at which the log differs from the tenant's log in another state.
func (l *laterLog) fork(other *ledger.Snapshot, slot uint32, size uint64) uint64 {
	return uint64(sort.Search(int(size), func(i int) bool {
		root, err := other.RootAt(slot, uint64(i)+1)
		return err != nil || !l.extends(uint64(i)+1, root)
	}))
}

// each visits the events from an index on. It counts those that were pruned, or that only the archive has.
func (l *laterLog) each(from uint64, visit func(*segment.Event) error) (missing uint64, _ error) {
	event := l.snap.Events(l.tenant.Slot)
	for index := from; index < l.size; index++ {
		e, err := event(index)
		if err != nil {
			missing++
			continue
		}
		if err := visit(&segment.Event{Raw: e.Raw, Leaf: e.Leaf, Payload: e.Payload, Detail: e.Detail}); err != nil {
			return missing, err
		}
	}
	return missing, nil
}

// addendaOf returns an event's addenda, or nil unless the log has that event with all of them.
func (l *laterLog) addendaOf(e *segment.Event) (addenda []nhi.Addendum) {
	sealed, _ := l.snap.Addenda(l.tenant.Slot, e.Leaf.Index)
	if len(sealed) != len(e.Leaf.Addenda) {
		return nil
	}
	for i, one := range sealed {
		addendum, err := keyring.OpenAddendum(l.keys, l.snap.LedgerID(), l.tenant.ID, one)
		if err != nil || one.Digest != e.Leaf.Addenda[i] {
			return nil
		}
		addenda = append(addenda, addendum)
	}
	return addenda
}
