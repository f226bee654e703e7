package gateway

import (
	"hash"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
)

// keepAliveInterval is the longest silence in a stream. Load balancers commonly allow 30 or 60
// seconds. Tests lower it.
var keepAliveInterval = 15 * time.Second

// callerStream writes a stream to the caller, for all attempts of a request. It never fails, so that
// the provider's stream is read to its usage even after the caller has left.
type callerStream struct {
	x       *exchange
	control *http.ResponseController

	// mu guards the rest and the response while keep-alives are on.
	mu       sync.Mutex
	timer    *time.Timer // nil while keep-alives are off
	digest   hash.Hash   // includes keep-alives, as a response that the caller saves does
	started  bool        // the caller has the status
	written  time.Time
	extended time.Time // when the write deadline was last set
	gone     bool
}

func newCallerStream(x *exchange) *callerStream {
	return &callerStream{x: x, control: http.NewResponseController(x.w), digest: x.hash(), written: x.start}
}

// hasStarted reports whether it is too late for a status. Keep-alives must be off, and s can be nil.
func (s *callerStream) hasStarted() bool { return s != nil && s.started }

// start sends the status and the provider's headers, unless a keep-alive came first. It returns the
// writer for whole events.
func (s *callerStream) start(status int, provider http.Header) io.Writer {
	events := s.x.route.WrapStream(provider, s)
	if !s.started {
		s.started, s.written = true, time.Now()
		s.x.writeHeader(status, provider)
	}
	return events
}

// startKeepAlives fills each silence until stopKeepAlives. Meanwhile, only Write and flush may use
// the response.
func (s *callerStream) startKeepAlives() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timer = time.AfterFunc(keepAliveInterval-time.Since(s.written), s.keepAlive)
}

func (s *callerStream) stopKeepAlives() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
}

func (s *callerStream) keepAlive() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer == nil || s.gone {
		return
	}
	if time.Since(s.written) >= keepAliveInterval {
		contentType, event := s.x.errorAPI().KeepAlive(s.x.r.UserAgent())
		s.start(http.StatusOK, http.Header{"Content-Type": {contentType}})
		s.write(event)
		s.gone = s.gone || s.control.Flush() != nil
	}
	s.timer.Reset(keepAliveInterval - time.Since(s.written))
}

// Write sends one whole event.
func (s *callerStream) Write(event []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.write(event)
	return len(event), nil
}

func (s *callerStream) write(event []byte) {
	s.digest.Write(event)
	if s.gone {
		return
	}
	s.written = time.Now()
	if s.written.Sub(s.extended) > time.Second {
		s.extended = s.written
		_ = s.control.SetWriteDeadline(s.written.Add(writeTimeout))
	}
	_, err := s.x.w.Write(event)
	s.gone = err != nil
}

func (s *callerStream) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gone = s.gone || s.control.Flush() != nil
}

// fail ends a stream that has started with an error event.
func (s *callerStream) fail(e *wire.Error) {
	_ = s.x.request.WriteErrorEvent(s.x.route.WrapStream(http.Header{}, s), e) // s does not fail
	if s.x.api == wire.Responses && isCodex(s.x.r.UserAgent()) {               // it ignores the error event
		_ = wire.WriteFailedResponse(s, e)
	}
}
