package calls

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// countSlots is the size of each agent's cache of token counts. The cache is direct-mapped: a new
// count replaces the one in its slot, so the state is bounded without timers.
const countSlots = 2048

func countSlot(agent nhi.ID, key [16]byte) []byte {
	return binary.BigEndian.AppendUint16(agent[:], binary.BigEndian.Uint16(key[14:])%countSlots)
}

// countWrites stores counts. Of several in one slot, the last is kept.
func countWrites(agent nhi.ID, counts []kind.TokenCount) []ledger.Write {
	var writes []ledger.Write
	for _, c := range counts {
		slot := countSlot(agent, c.Key)
		writes = slices.DeleteFunc(writes, func(w ledger.Write) bool { return bytes.Equal(w.Key, slot) })
		writes = append(writes, ledger.Write{Table: TableCount, Key: slot, Value: binary.BigEndian.AppendUint64(c.Key[:], c.Tokens)})
	}
	return writes
}

// LookupCount returns the token count that a settlement stored for an agent, or 0 if it is unknown.
func LookupCount(v ledger.View, agent nhi.ID, key [16]byte) uint64 {
	slot := countSlot(agent, key)
	value, ok := v.Get(TableCount, slot)
	if ok && len(value) != len(key)+8 {
		panic(&rows.CorruptError{Table: TableCount, Key: slot})
	}
	if !bytes.HasPrefix(value, key[:]) {
		return 0
	}
	return binary.BigEndian.Uint64(value[len(key):])
}
