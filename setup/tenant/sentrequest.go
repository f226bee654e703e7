package tenant

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// sentRequest is a change request whose end no run has seen. Any later run finds its result in the
// log, without a login.
type sentRequest struct {
	ID      uint64 `json:"id"`
	URL     string `json:"url"`
	Sender  nhi.ID `json:"sender"`
	Expires int64  `json:"expires,omitempty,string"` // ns; 0 until the first admin has confirmed it
	Restore string `json:"restore"`                  // the ledger's last restore then
	// EventPrefix starts the ID of each of its events.
	EventPrefix []byte          `json:"event_prefix"`
	Events      int             `json:"events"`
	Items       []requestedItem `json:"items,omitempty"`
}

// requestedItem is an item that the request's events from First to before End make.
type requestedItem struct {
	Name  string      `json:"name"`
	Value lastApplied `json:"value"`
	First int         `json:"first"`
	End   int         `json:"end"`
}

// identifyEvents gives the request's events the IDs by which countMade finds them.
func (r *sentRequest) identifyEvents(events []change.Event) {
	r.Events = len(events)
	r.EventPrefix = make([]byte, 12)
	rand.Read(r.EventPrefix) // never fails
	for i := range events {
		events[i].ID = [16]byte(binary.BigEndian.AppendUint32(bytes.Clone(r.EventPrefix), uint32(i)))
	}
}

// readEnd returns the request's final state and the index of its end. The state is "" before that.
func (r *sentRequest) readEnd(ctx context.Context, t *session) (request.State, uint64, error) {
	for _, kind := range []string{request.KindClose, request.KindEnded} { // only the latter follows an expiry
		for e, err := range modelcall.AcceptedEvents(ctx, t.conn, t.id, &cretov1.EventFilter{Kind: kind, FromIndex: r.ID}, false) {
			if err != nil {
				return "", 0, err
			}
			end, err := decodeEnd(e)
			if err != nil {
				return "", 0, fmt.Errorf("event %d: %w", e.Leaf.Index, err)
			}
			if end.Request == r.ID {
				return end.State, e.Leaf.Index, nil
			}
		}
	}
	return "", 0, nil
}

func decodeEnd(e modelcall.Event) (end request.CloseBody, _ error) {
	body := e.Payload
	if e.Leaf.Kind == request.KindClose {
		event, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return end, err
		}
		body = event.Body
	}
	err := canon.Unmarshal(body, &end)
	return end, err
}

// countMade returns how many events the ledger accepted. They are the first ones, because a refusal ends a request.
func (r *sentRequest) countMade(ctx context.Context, t *session, end uint64) (made int, _ error) {
	filter := &cretov1.EventFilter{Agent: r.Sender[:], FromIndex: r.ID, ToIndex: end}
	for e, err := range modelcall.AcceptedEvents(ctx, t.conn, t.id, filter, false) {
		if err != nil {
			return 0, err
		}
		if bytes.HasPrefix(e.Leaf.ID[:], r.EventPrefix) {
			made++
		}
	}
	return made, nil
}

// record notes the items that the first events have made. One that they made in part counts as interrupted.
func (r *sentRequest) record(state *State, made int) {
	for _, item := range r.Items {
		switch last := state.Applied[item.Name]; {
		case item.End <= made:
			state.Applied[item.Name] = item.Value
		case item.First < made:
			last.Started = true
			state.Applied[item.Name] = last
		}
	}
	if made == r.Events {
		state.Restore = r.Restore
	}
}
