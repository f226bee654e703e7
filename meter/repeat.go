package meter

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// This file makes an event count once if it is both imported and received live. The two are the same if
// they have the same account, time, amounts and dimensions, and the same key if both have one.
//
// A live event that comes second is paired with its import. An import that comes second is skipped
// by the importer, and refused if a late event has arrived that the importer has not seen.
//
// The rows are in TableImportKey. None has a key of 32 bytes, as those of imports do.
//
//	leaf index of an import → that of the last live event that repeats it
//	account ‖ day of the event time → leaf index of the last late event
//	'u' ‖ digest of account, time and amounts ‖ digest of dimensions ‖ leaf index → key of an unpaired import, if it has a source

// These limit the unpaired imports that one live event is compared with.
const (
	maxSameDims  = 1024
	maxOtherDims = 32 // each needs a read of its leaf
)

// RepeatOf returns the last live event that repeats the import at an index.
func RepeatOf(v ledger.View, imported uint64) (index uint64, ok bool) {
	return readImportIndex(v, binary.BigEndian.AppendUint64(nil, imported))
}

func lateKey(account nhi.ID, at int64) []byte {
	return binary.BigEndian.AppendUint64(account[:], uint64(at/int64(24*time.Hour)))
}

func contentPrefix(account nhi.ID, at int64, qs []verify.Quantity) []byte {
	sum := sha256.Sum256(append(appendTime(account[:], at), canon.MustMarshal(qs)...))
	return append([]byte{'u'}, sum[:]...)
}

func appendDimsDigest(prefix []byte, dims map[string]string) []byte {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(dims)) {
		if name != kind.DimOmitted {
			text = canon.AppendText(canon.AppendText(text, name), dims[name])
		}
	}
	sum := sha256.Sum256(text)
	return append(prefix, sum[:8]...)
}

func unpairedRow(account nhi.ID, b *kind.ImportBody, index uint64) ledger.Write {
	key := appendDimsDigest(contentPrefix(account, b.Time, sortedQuantities(b)), b.Dims)
	row := ledger.Write{Table: TableImportKey, Key: binary.BigEndian.AppendUint64(key, index), Value: []byte{rowVersion}}
	if !b.Sourceless {
		row.Value = append(row.Value, b.Key[:]...)
	}
	return row
}

func isLate(v ledger.View, ev *ledger.Event, at ledger.Stamp) bool {
	return 0 < ev.ClientTime && ev.ClientTime < at.Time-int64(kind.LateAfter) && v.Active() >= level.ImportedRepeats
}

func lateRow(v ledger.View, ev *ledger.Event, account nhi.ID) ledger.Write {
	return ledger.Write{Table: TableImportKey, Key: lateKey(account, ev.ClientTime), Value: indexRow(v.NextIndex())}
}

// pairWithImport completes the decision about accepted usage.
func (m *Meter) pairWithImport(d *ledger.Decision, v ledger.View, ev *ledger.Event, at ledger.Stamp, account nhi.ID) {
	if ev.Kind != kind.Usage && ev.Kind != kind.ExternalUsage {
		return
	}
	if isLate(v, ev, at) {
		d.Writes = append(d.Writes, lateRow(v, ev, account))
	}
	imported, ok := repeatedImport(v, ev, at, account, d.Quantities)
	if !ok {
		return
	}
	d.Writes = append(d.Writes, ledger.Write{Table: TableImportKey, Key: binary.BigEndian.AppendUint64(nil, imported), Value: indexRow(v.NextIndex())})
	if b := importAt(v, imported); b != nil {
		d.Writes = append(d.Writes, ledger.Write{Table: TableImportKey, Key: unpairedRow(account, b, imported).Key, Delete: true})
	}
	// Another payer's invoices do not have the import.
	d.Imported = m.SamePayer == nil || m.SamePayer(v, account, imported)
}

// repeatedImport returns the leaf of the import that a live event repeats.
func repeatedImport(v ledger.View, ev *ledger.Event, at ledger.Stamp, account nhi.ID, qs []verify.Quantity) (index uint64, found bool) {
	if ev.Gateway != nil && bytes.Contains(ev.Body, []byte(kind.DimImported)) && v.Active() >= level.ImportedRepeats {
		if index, err := strconv.ParseUint(dimsOf(ev)[kind.DimImported], 10, 64); err == nil {
			return index, true
		}
	}
	if !isLate(v, ev, at) {
		return 0, false
	}
	prefix := contentPrefix(account, ev.ClientTime, qs)
	v.Scan(TableImportKey, prefix, nil, false, func(_, _ []byte) bool {
		found = true
		return false
	})
	if !found {
		return 0, false
	}
	dims := dimsOf(ev)
	if index, found = findUnpaired(v, ev, dims, appendDimsDigest(slices.Clone(prefix), dims), maxSameDims); found {
		return index, true
	}
	return findUnpaired(v, ev, dims, prefix, maxOtherDims) // other dimensions can have been declared since the import
}

// findUnpaired compares a live event with the first unpaired imports under a prefix. It prefers the
// one with the event's key.
func findUnpaired(v ledger.View, ev *ledger.Event, dims map[string]string, prefix []byte, limit int) (uint64, bool) {
	var candidates []uint64
	v.Scan(TableImportKey, prefix, nil, false, func(key, value []byte) bool {
		index := binary.BigEndian.Uint64(key[len(key)-8:])
		if bothHaveKeys := len(value) > 1 && ev.Gateway != nil; !bothHaveKeys {
			candidates = append(candidates, index)
		} else if edge.TokenEventID(ev.Tenant, ev.Agent, hex.EncodeToString(value[1:])) == ev.ID {
			candidates = []uint64{index}
			return false
		}
		limit--
		return limit > 0
	})
	for _, index := range candidates[:min(len(candidates), maxOtherDims)] {
		if b := importAt(v, index); b != nil && dimension.Agree(b.Dims, dims) {
			return index, true
		}
	}
	return 0, false
}

// importAt returns the import at an index, or nil if it is pruned or void.
func importAt(v ledger.View, index uint64) *kind.ImportBody {
	leaf, ok := v.Leaf(index)
	if !ok || leaf.TakenBackBy != 0 {
		return nil
	}
	b, _ := kind.ReadImport(index, leaf.Event)
	return b
}

func dimsOf(ev *ledger.Event) map[string]string {
	if ev.Kind == kind.ExternalUsage {
		b, _ := kind.DecodeExternalUsageBody(ev.Body) // the handler has checked it
		return b.Dims
	}
	dims := make(map[string]string)
	if b, err := kind.DecodeUsageBody(ev.Body); err == nil {
		for _, d := range b.Dims {
			dims[d.Name] = d.Value
		}
	}
	return dims
}
