package request

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

const table ledger.Table = 0x9d

// The first byte of a row's key.
const (
	settingsPrefix = 's'
	requestPrefix  = 'r' // then the ID
	waitingPrefix  = 'w' // then the ID; the value is empty
	runningPrefix  = 'c' // likewise for a confirmed request, from level.LargeChanges
)

// Request is a stored request.
type Request struct {
	ID      uint64 `cbor:"1,keyasint"`
	Body    Body   `cbor:"2,keyasint"`
	Created int64  `cbor:"3,keyasint"`
	State   State  `cbor:"4,keyasint"`
	Due     int64  `cbor:"5,keyasint"`          // when its timer fires
	By      nhi.ID `cbor:"6,keyasint,omitzero"` // who confirmed or rejected it
	// Confirmation is the index of the passkey's event.
	Confirmation uint64 `cbor:"7,keyasint,omitzero"`
	// Closed is the index of the leaf that gave it a final state.
	Closed uint64 `cbor:"8,keyasint,omitzero"`

	// The rest is for large requests.
	Chunks []Chunk `cbor:"9,keyasint,omitempty"` // until they are erased
	Total  uint32  `cbor:"10,keyasint,omitzero"` // events, once the first part is committed
	// Made is the number of events before the current part or, in a final state, of all that were made.
	Made uint32 `cbor:"11,keyasint,omitzero"`

	// These are for requests that need two admins.
	First  *First `cbor:"12,keyasint,omitempty"`
	Second nhi.ID `cbor:"13,keyasint,omitzero"`
}

func key(prefix byte, id uint64) []byte { return binary.BigEndian.AppendUint64([]byte{prefix}, id) }

func unmarshal[T any](value []byte) *T {
	row := new(T)
	if err := canon.Unmarshal(value, row); err != nil {
		panic("corrupt row of change requests: " + err.Error())
	}
	return row
}

// Settings returns a tenant's settings. At first, requests are not allowed.
func Settings(v ledger.View) *SettingsBody {
	if value, ok := v.Get(table, []byte{settingsPrefix}); ok {
		return unmarshal[SettingsBody](value)
	}
	return new(SettingsBody)
}

// IsProposer reports whether an identity is listed as a proposer.
func IsProposer(v ledger.View, id nhi.ID) bool {
	s := Settings(v)
	return s.Enabled && slices.Contains(s.Proposers, id)
}

// Get returns a request, or nil.
func Get(v ledger.View, id uint64) *Request {
	if value, ok := v.Get(table, key(requestPrefix, id)); ok {
		return unmarshal[Request](value)
	}
	return nil
}

// AllWaiting returns the requests that wait, the oldest first.
func AllWaiting(v ledger.View) []*Request { return listed(v, waitingPrefix) }

// AllRunning returns the requests whose events are being committed, the oldest first. It is empty
// below level.LargeChanges.
func AllRunning(v ledger.View) []*Request { return listed(v, runningPrefix) }

func listed(v ledger.View, prefix byte) (requests []*Request) {
	var ids []uint64
	v.Scan(table, []byte{prefix}, nil, false, func(key, _ []byte) bool {
		ids = append(ids, binary.BigEndian.Uint64(key[1:]))
		return true
	})
	for _, id := range ids {
		requests = append(requests, Get(v, id))
	}
	return requests
}

// Recent returns the newest requests that no longer wait.
func Recent(v ledger.View, limit int) (recent []*Request) {
	v.Scan(table, []byte{requestPrefix}, nil, true, func(_, value []byte) bool {
		if r := unmarshal[Request](value); r.State != Waiting {
			recent = append(recent, r)
		}
		return len(recent) < limit
	})
	return recent
}

// save returns the decision that stores the request and moves its timer.
func (r *Request) save(v ledger.View, timer string, due int64) (d ledger.Decision) {
	ref := key(requestPrefix, r.ID)
	if r.Due != 0 {
		d.Timers = append(d.Timers, ledger.Timer{Due: r.Due, Name: timerEnd, Ref: ref, Cancel: true})
	}
	r.Due = due
	d.Timers = append(d.Timers, ledger.Timer{Due: due, Name: timer, Ref: ref})
	d.Writes = []ledger.Write{
		r.write(),
		{Table: table, Key: key(waitingPrefix, r.ID), Value: []byte{}, Delete: r.State != Waiting},
	}
	if v.Active() >= level.LargeChanges {
		d.Writes = append(d.Writes, ledger.Write{Table: table, Key: key(runningPrefix, r.ID), Value: []byte{}, Delete: r.State != Confirmed})
	}
	return d
}

func (r *Request) write() ledger.Write {
	return ledger.Write{Table: table, Key: key(requestPrefix, r.ID), Value: canon.MustMarshal(r)}
}
