package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"github.com/grpc-ecosystem/grpc-gateway/v2/utilities"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	eventStream  = "text/event-stream" // what an EventSource accepts
	heartbeat    = 15 * time.Second    // proxies close what is silent for long
	patience     = 30 * time.Second    // for a message to be taken
	reconnection = time.Second         // for a browser, after a stream has ended
)

var watchJSON = protojson.MarshalOptions{UseProtoNames: true}

// watch serves GET /v1/tenants/{tenant}/watch. To a caller that accepts server-sent events it answers for as long as they are taken: the id of each is the
// index of its leaf, which a browser sends back after a break. Everybody else gets what every stream answers here, JSON by line.
func (h *handler) watch(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet || !strings.Contains(r.Header.Get("Accept"), eventStream) {
		h.translated(w, r)
		return
	}
	// A page has no credentials of its own here, only the token that it was given: whoever serves the page changes nothing.
	w.Header().Set("Access-Control-Allow-Origin", "*")
	req, token, err := watchRequest(r)
	if err != nil {
		refusalOf(err).write(w)
		return
	}
	ctx, cancel := context.WithCancel(metadata.AppendToOutgoingContext(r.Context(), "authorization", "Bearer "+token))
	defer cancel()
	stream, err := cretov1.NewWatchServiceClient(h.Conn).Watch(ctx, req)
	if err == nil {
		var accepted metadata.MD
		if accepted, err = stream.Header(); err == nil && accepted == nil {
			_, err = stream.Recv() // says why not
		}
	}
	if err != nil {
		problemOf(err).write(w)
		return
	}
	messages, end := make(chan *cretov1.WatchResponse), error(nil)
	go func() {
		defer close(messages)
		for {
			m, err := stream.Recv()
			if err != nil {
				end = err
				return
			}
			select {
			case messages <- m:
			case <-ctx.Done():
				end = ctx.Err()
				return
			}
		}
	}()
	defer func() { // ends before the request does
		cancel()
		for range messages {
		}
	}()
	s := newFeed(w)
	s.retry(reconnection)
	beat := time.NewTicker(heartbeat)
	defer beat.Stop()
	for s.err == nil {
		select {
		case m, more := <-messages:
			if !more {
				s.refusal(end)
				return
			}
			s.change(m)
		case <-beat.C:
			s.comment()
		}
	}
}

// watchRequest reads a request of a page. An EventSource can set no header, so its token may stand in the query.
func watchRequest(r *http.Request) (req *cretov1.WatchRequest, token string, err error) {
	query := r.URL.Query()
	if token = bearer(r); token == "" {
		token = query.Get("access_token")
	}
	query.Del("access_token")
	r.URL.RawQuery = query.Encode()
	tenant, err := rewrite(r, token)
	if err != nil {
		return nil, "", err
	}
	req = &cretov1.WatchRequest{}
	if err := runtime.PopulateQueryParameters(req, r.URL.Query(), utilities.NewDoubleArray(nil)); err != nil {
		return nil, "", err
	}
	req.Tenant = tenant[:]
	if last := r.Header.Get("Last-Event-ID"); last != "" { // sent by itself, so it stands above what the page asked for at first
		n, err := strconv.ParseUint(last, 10, 53)
		if err != nil {
			return nil, "", errors.New("Last-Event-ID is not a valid index")
		}
		n++
		req.FromIndex = &n
	}
	return req, token, nil
}

// feed writes server-sent events. After the first error it writes nothing.
type feed struct {
	w   http.ResponseWriter
	rc  *http.ResponseController
	err error
}

func newFeed(w http.ResponseWriter) *feed {
	s := &feed{w: w, rc: http.NewResponseController(w)}
	w.Header().Set("Content-Type", eventStream)
	w.Header().Set("X-Accel-Buffering", "no") // nginx would keep back what it has not got much of
	// The bound for a request to come whole would end it while it is answered.
	s.err = s.rc.SetReadDeadline(time.Time{})
	return s
}

func (s *feed) write(text string) {
	if s.err != nil {
		return
	}
	if s.err = s.rc.SetWriteDeadline(time.Now().Add(patience)); s.err != nil {
		return
	}
	if _, s.err = s.w.Write([]byte(text)); s.err == nil {
		s.err = s.rc.Flush()
	}
}

func (s *feed) retry(after time.Duration) {
	s.write(fmt.Sprintf("retry: %d\n\n", after.Milliseconds()))
}

func (s *feed) comment() { s.write(":\n\n") }

// change writes a message. One that only says how far the log has come moves the caller's position, and is no event to a page.
func (s *feed) change(m *cretov1.WatchResponse) {
	id := fmt.Sprintf("id: %d\n", m.GetIndex())
	if m.GetKind() == "" && len(m.GetCounters()) == 0 {
		s.write(id + "\n")
		return
	}
	b, err := watchJSON.Marshal(m)
	if err != nil {
		s.err = err
		return
	}
	s.write(id + "data: " + string(b) + "\n\n")
}

// refusal says why the stream ends, as an event "end". A browser asks again, and gets the same as an answer if it lasts.
func (s *feed) refusal(err error) {
	b, merr := json.Marshal(problemOf(err))
	if merr != nil {
		return
	}
	s.write("event: end\ndata: " + string(b) + "\n\n")
}
