package request

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// A confirmation lists at most kind.MaxConfirmed events. For more, the passkey confirms the request's
// acceptance and its first part. Each part lists the digests of its events and then of the next part,
// so the parts form a hash chain. A committed part replaces the confirmation's list, which is the cursor.

// Limits of large requests. Changing one requires a new feature level.
const (
	MaxLargeEvents = 100_000
	MaxLargeBytes  = 64 << 20  // of one request's encoded events
	MaxTenantBytes = 128 << 20 // of the chunks of a tenant's requests that have not ended
	MaxChunks      = 128       // of one request

	// RunLife is how long the leader can commit a request's events, from its first part on.
	RunLife = time.Hour
)

// ChunkBody stores further events of a waiting request.
type ChunkBody struct {
	Request uint64     `cbor:"1,keyasint"`
	Number  uint32     `cbor:"2,keyasint,omitzero"`
	Events  nhi.Digest `cbor:"3,keyasint"` // of the addendum
	Bytes   uint32     `cbor:"4,keyasint"` // of the addendum
}

// Chunk is a stored ChunkBody.
type Chunk struct {
	Index  uint64     `cbor:"1,keyasint"`
	Events nhi.Digest `cbor:"2,keyasint"`
	Bytes  uint32     `cbor:"3,keyasint"`
}

// PartBody lists the next events of a confirmed request.
type PartBody struct {
	Request uint64       `cbor:"1,keyasint"`
	First   uint32       `cbor:"2,keyasint,omitzero"` // how many events the earlier parts have
	Total   uint32       `cbor:"3,keyasint"`          // events of the request
	Digests []nhi.Digest `cbor:"4,keyasint"`          // the last is that of the next part, if there is one
}

func (b *ChunkBody) check() error {
	if b.Events == (nhi.Digest{}) || b.Bytes > nhi.MaxLargeAddendumBytes || b.Number >= MaxChunks {
		return errors.New("the chunk has no events, is too large, or is one too many")
	}
	return nil
}

func (b *PartBody) check() error {
	if b.First >= b.Total || b.Total > MaxLargeEvents || len(b.Digests) == 0 || len(b.Digests) > kind.MaxConfirmed {
		return fmt.Errorf("a part lists 1 to %d of at most %d events", kind.MaxConfirmed, MaxLargeEvents)
	}
	return nil
}

func chunkOf(ev *nhi.Event) nhi.Digest {
	var b ChunkBody
	_ = canon.Unmarshal(ev.Body, &b) // Check reports a malformed body
	return b.Events
}

func (r *Request) chunkBytes() (n int) {
	for _, chunk := range r.Chunks {
		n += int(chunk.Bytes)
	}
	return n
}

// NoRoom returns why the tenant cannot store chunks of a total size, or "".
func NoRoom(v ledger.View, bytes int) string {
	used := 0
	for _, r := range slices.Concat(AllWaiting(v), AllRunning(v)) {
		used += r.chunkBytes()
	}
	if used+bytes <= MaxTenantBytes {
		return ""
	}
	return fmt.Sprintf("other change requests use %d of the tenant's %d MiB; an admin can confirm or reject them in the console", used>>20, MaxTenantBytes>>20)
}

func addChunk(v ledger.View, b *ChunkBody) ledger.Decision {
	r := Get(v, b.Request)
	switch {
	case r == nil:
		return notFound()
	case r.State != Waiting:
		return meter.Refuse(verify.OutcomeConflict, "the change request is already "+string(r.State))
	case int(b.Number) != len(r.Chunks):
		return meter.Refuse(verify.OutcomeConflict, fmt.Sprintf("the change request needs chunk %d next", len(r.Chunks)))
	case r.chunkBytes()+int(b.Bytes) > MaxLargeBytes:
		return meter.Refuse(verify.OutcomeLimit, fmt.Sprintf("a change request has at most %d MiB", MaxLargeBytes>>20))
	}
	if why := NoRoom(v, int(b.Bytes)); why != "" {
		return meter.Refuse(verify.OutcomeLimit, why)
	}
	r.Chunks = append(r.Chunks, Chunk{Index: v.NextIndex(), Events: b.Events, Bytes: b.Bytes})
	return ledger.Decision{Writes: []ledger.Write{r.write()}}
}

// startPart relies on the ledger, which has checked that the event is its confirmation's next one.
func startPart(v ledger.View, ev *ledger.Event, at int64, b *PartBody) ledger.Decision {
	r := Get(v, b.Request)
	if !mayConfirm(v, ev, r) {
		return notAnAdmin()
	}
	index, _ := nhi.ConfirmationIndex(ev.Gateway.Token)
	if r == nil || r.State != Confirmed || r.Confirmation != index {
		return meter.Refuse(verify.OutcomeConflict, "the change request has ended, or has another confirmation")
	}
	c, _ := ledger.GetConfirmation(v, ev.Agent, index)
	isFirst := r.Total == 0
	if c.Done != len(c.Events)-1 || b.First != r.Progress(v) || !isFirst && b.Total != r.Total {
		return meter.Refuse(verify.OutcomeConflict, "the part does not follow the events before it")
	}
	if why := Obstacle(v, &r.Body); why != "" {
		return meter.Refuse(verify.OutcomeConflict, why)
	}
	r.Made, r.Total = b.First, b.Total
	d := ledger.Decision{Writes: []ledger.Write{r.write()}}
	if isFirst {
		c.Chained, c.Expires = true, at+int64(RunLife)
		d = r.save(v, timerEnd, c.Expires)
	}
	c.Events, c.Done = b.Digests, 0
	d.Writes = append(d.Writes, c.Write())
	return d
}

// Progress returns how many events of a large request are committed.
func (r *Request) Progress(v ledger.View) uint32 {
	if r.State != Confirmed || r.Total == 0 {
		return r.Made
	}
	c, ok := ledger.GetConfirmation(v, r.By, r.Confirmation)
	if !ok {
		return r.Made
	}
	return r.Made + uint32(c.Done)
}
