package mcpgateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/oversight/mcpgate"
)

const (
	// headerDelay is how long a response's headers wait for its first message, which can set the status.
	headerDelay = 100 * time.Millisecond
	// keepAliveInterval is well below the minute after which load balancers close a silent connection.
	keepAliveInterval = 15 * time.Second
	// resumeWindow is how long a response waits for a client whose connection dropped.
	resumeWindow = time.Minute
	// maxBacklog is the size of the earlier events that a stream keeps, in bytes.
	maxBacklog = 32 << 10
)

// stream has the messages for a client that belong to one request, or to none. HTTP responses read
// it as server-sent events, one at a time. The SDK's server transport cannot be used for this, because
// it sends a request's notifications only for its own handlers.
type stream struct {
	id uint64 // in its session
	// call ends the IDs of its events. It is empty if the stream cannot be resumed.
	call    string
	ctx     context.Context // ends when the stream is discarded
	discard context.CancelFunc

	mu      sync.Mutex
	changed chan struct{} // replaced after each change
	events  []event       // the latest ones
	size    int           // of events
	count   int           // of all events so far; they are numbered from 1
	sent    int           // the last event that reader has written
	reader  *http.Request // nil if no client is connected
	dropped bool          // a client was connected, and none is now
}

type event struct {
	data   []byte
	last   bool
	status int // replaces 200 if the headers have not been sent
}

// eventID is a position in a stream. It has the request's ID, so that any node can answer a client that
// resumes a lost stream. Some clients would otherwise wait until their timeout.
type eventID struct {
	stream uint64
	number int
	call   jsonrpc.ID
}

func (s *stream) eventID(number int) string { return fmt.Sprintf("%d_%d_%s", s.id, number, s.call) }

func parseEventID(text string) (id eventID, ok bool) {
	var call []byte
	var value any
	if _, err := fmt.Sscanf(text, "%d_%d_%x", &id.stream, &id.number, &call); err != nil || id.number < 0 {
		return id, false
	}
	d := json.NewDecoder(bytes.NewReader(call))
	d.UseNumber()
	if d.Decode(&value) == nil {
		id.call, _ = jsonrpc.MakeID(value) // checked below
	}
	return id, id.call.IsValid()
}

// newStream returns a stream that a client can resume if call is a valid ID.
func newStream(ctx context.Context, id uint64, call jsonrpc.ID) *stream {
	s := &stream{id: id, changed: make(chan struct{})}
	if call.IsValid() {
		s.call = hex.EncodeToString(mcpgate.Marshal(call.Raw()))
	}
	s.ctx, s.discard = context.WithCancel(ctx)
	return s
}

// update runs f under the lock, and wakes those who wait for a change.
func (s *stream) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.changed)
	s.changed = make(chan struct{})
}

// send adds a message. It waits while a connected client is behind, and otherwise drops old events.
func (s *stream) send(msg jsonrpc.Message, status int) error {
	data, err := jsonrpc.EncodeMessage(msg)
	if err != nil {
		return err
	}
	_, last := msg.(*jsonrpc.Response)
	for {
		s.mu.Lock()
		for s.size > maxBacklog && (s.reader == nil || s.count-len(s.events) < s.sent) {
			s.size -= len(s.events[0].data)
			s.events[0], s.events = event{}, s.events[1:]
		}
		full, changed := s.size > maxBacklog, s.changed
		s.mu.Unlock()
		if !full || last {
			break
		}
		select {
		case <-changed:
		case <-s.ctx.Done():
			return nil
		}
	}
	s.update(func() {
		s.events, s.size, s.count = append(s.events, event{data, last, status}), s.size+len(data), s.count+1
	})
	return nil
}

func (s *stream) connected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reader != nil
}

// next returns the first event that the reader has not written, and its number. Without one, the number
// is 0 and the channel reports a change. The channel is nil if another reader has taken over.
func (s *stream) next(r *http.Request) (event, int, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reader != r {
		return event{}, 0, nil
	}
	if s.sent >= s.count {
		return event{}, 0, s.changed
	}
	removed := s.count - len(s.events)
	n := max(s.sent, removed) + 1
	return s.events[n-removed-1], n, s.changed
}

// readOptions says how one HTTP response reads a stream.
type readOptions struct {
	after int           // the last event that the client has, or -1 for those that were written
	delay time.Duration // of the headers, unless a message comes first
	// prime sends an empty event, so that the client can resume before the first message.
	prime bool
	// ended, if set, is asked before each keep-alive whether the client's token has ended.
	ended func(context.Context) bool
}

// serve writes the stream as the response to r, and reports whether it wrote the last event. It
// replaces an earlier reader, whose connection may have failed unnoticed.
func (s *stream) serve(w http.ResponseWriter, r *http.Request, o readOptions) (complete bool) {
	s.update(func() {
		if s.reader, s.dropped = r, false; o.after >= 0 {
			s.sent = min(o.after, s.count)
		}
	})
	defer s.update(func() {
		if s.reader == r {
			s.reader, s.dropped = nil, true
		}
	})
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-cache, no-transform")
	w.Header().Set("X-Accel-Buffering", "no")
	started := false
	write := func(format string, args ...any) bool {
		started = true
		_, err := fmt.Fprintf(w, format, args...)
		return cmp.Or(err, http.NewResponseController(w).Flush()) == nil
	}
	timer := time.NewTimer(o.delay)
	defer timer.Stop()
	for discarded := false; ; {
		e, n, changed := s.next(r)
		switch {
		case n > 0 && e.status != 0 && !started:
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(e.status)
			return write("%s", e.data)
		case n > 0:
			id := ""
			if s.call != "" && (started || !e.last) {
				id = "id: " + s.eventID(n) + "\n"
			}
			if written := write("event: message\n%sdata: %s\n\n", id, e.data); !written || e.last {
				return written
			}
			s.update(func() {
				if s.reader == r {
					s.sent = n
				}
			})
			continue
		case changed == nil, discarded:
			return false
		}
		select {
		case <-changed:
		case <-s.ctx.Done():
			discarded = true
		case <-r.Context().Done():
			return false
		case <-timer.C:
			text := ": keep-alive\n\n"
			if !started && o.prime {
				text = "id: " + s.eventID(0) + "\ndata: \n\n"
			}
			if started && o.ended != nil && o.ended(r.Context()) || !write("%s", text) {
				return false
			}
			timer.Reset(keepAliveInterval)
		}
	}
}
