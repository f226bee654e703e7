package gitwire

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// The first byte of a side-band packet.
const (
	bandData     = "\x01"
	bandProgress = "\x02"
	bandError    = "\x03"
)

const maxReport = 1 << 20 // bytes of the server's response that Outcome reads

// A Reply is the response to a push: messages for git's user, and then a rejection or the server's
// response, which is written to it as to any http.ResponseWriter.
type Reply struct {
	http.ResponseWriter
	*Push
	started bool // by a message
	status  int  // the server's
	body    []byte
}

// Say shows a message at once, if the client can show any. An empty one only tests the connection.
func (r *Reply) Say(message string) {
	for line := range strings.Lines(message) {
		r.send(bandProgress, fmt.Sprintf("creto: %.4000s\n", strings.TrimSuffix(line, "\n")))
	}
	r.send(bandData, "")
}

// KeepAlive returns the result of some work, and calls Say at intervals until then.
func (r *Reply) KeepAlive(interval time.Duration, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	for tick := time.Tick(interval); ; {
		select {
		case err := <-done:
			return err
		case <-tick:
			r.Say("")
		}
	}
}

func (r *Reply) send(band, payload string) {
	if !r.sideband {
		return
	}
	control := http.NewResponseController(r.ResponseWriter)
	_ = control.EnableFullDuplex() // the pack is still to be read
	r.Header().Set("Content-Type", "application/x-git-receive-pack-result")
	r.started = true
	_, _ = io.WriteString(r.ResponseWriter, packet(band+payload)) // a failure cancels the request's context
	_ = control.Flush()
}

// Reject ends the response with a message, and marks each ref as rejected for a short reason. Without
// a reason, it says nothing about the refs. It returns false if the client cannot show messages.
func (r *Reply) Reject(reason, message string) bool {
	if !r.sideband {
		return false
	}
	r.Say(message)
	if reason == "" || len(r.Updates) == 0 {
		r.send(bandError, "creto: the push was not confirmed\n")
		return true
	}
	r.send(bandData, packet("unpack ok\n"))
	for _, u := range r.Updates {
		r.send(bandData, packet("ng "+u.Ref+" "+reason+"\n"))
	}
	r.send(bandData, flush)
	_, _ = io.WriteString(r.ResponseWriter, flush)
	return true
}

// WriteHeader implements http.ResponseWriter.
func (r *Reply) WriteHeader(status int) {
	if r.status = status; !r.started {
		r.Header().Del("Content-Length") // so that git waits until the handler has recorded the outcome
		r.ResponseWriter.WriteHeader(status)
	} else if status > http.StatusOK {
		r.Reject("", fmt.Sprintf("the git server answered with HTTP status %d", status))
	}
}

// Write implements http.ResponseWriter.
func (r *Reply) Write(p []byte) (int, error) {
	if r.started && r.status != http.StatusOK {
		return len(p), nil
	}
	r.body = append(r.body, p[:min(len(p), maxReport-len(r.body))]...)
	return r.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController flush the response.
func (r *Reply) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// Outcome returns the refs that the server says it has updated, and whether it has refused them all.
// With neither, the outcome is unknown.
func (r *Reply) Outcome() (updated []string, refused bool) {
	if r.status != http.StatusOK {
		return nil, slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusRequestEntityTooLarge}, r.status)
	}
	lines, _, _ := packets(string(r.body))
	if r.sideband {
		var report strings.Builder
		for _, line := range lines {
			if data, ok := strings.CutPrefix(line, bandData); ok {
				report.WriteString(data)
			}
		}
		lines, _, _ = packets(report.String())
	}
	refused = true
	for _, u := range r.Updates {
		if slices.Contains(lines, "ok "+u.Ref+"\n") || slices.Contains(lines, "ok "+u.Ref) {
			updated = append(updated, u.Ref)
		}
		refused = refused && slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, "ng "+u.Ref+" ") })
	}
	return updated, refused
}
