package membudget

import (
	"bytes"
	"io"
	"net/http"
)

// Busy is the message of a refusal.
const Busy = "this caller's requests in progress use its whole share of the server's memory; retry when some have ended"

// smallBody is the largest body that Serve does not charge.
const smallBody = 32 << 10

// BodySize returns the most bytes that reading a body of up to limit bytes can take.
func BodySize(r *http.Request, limit int64) int64 {
	if r.ContentLength < 0 {
		return limit
	}
	return min(r.ContentLength, limit)
}

// Reserve charges n bytes for a body that has not been read, and waits for them if needed. It returns
// nil if the request must be refused. The server's ReadTimeout limits how long a slow sender holds them.
func (p *Pool) Reserve(r *http.Request, caller string, n int64) *Ticket {
	if t := p.Admit(caller); t != nil {
		if t.wait(r.Context(), n, n) {
			return t
		}
		t.Close()
	}
	_, _ = io.CopyN(io.Discard, r.Body, n) // a client that is still sending would miss the refusal
	return nil
}

// Serve runs next with a body of up to limit bytes charged to the caller. If it returns false, it
// has set Retry-After, and the request must be refused. Small bodies always pass, because callers
// may share a name; the listener must limit its connections.
func (p *Pool) Serve(w http.ResponseWriter, r *http.Request, caller string, limit int64, next http.Handler) bool {
	size := BodySize(r, limit)
	if size > smallBody {
		r = r.WithContext(r.Context()) // a copy, because the server inspects the original's body
		r.Body = http.MaxBytesReader(w, r.Body, limit)
	}
	if size > smallBody && r.ContentLength < 0 {
		head, _ := io.ReadAll(io.LimitReader(r.Body, smallBody+1)) // the next read repeats an error
		if r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(head), r.Body)); len(head) <= smallBody {
			size = 0
		}
	}
	if size > smallBody {
		t := p.Reserve(r, caller, size)
		if t == nil {
			w.Header().Set("Retry-After", "1")
			return false
		}
		defer t.Close()
	}
	next.ServeHTTP(w, r)
	return true
}

// JSONValues returns the most values that JSON text can have. Decoded, three bytes can take 150.
func JSONValues(text []byte) int64 {
	n, inString := int64(1), false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && (c == '{' || c == '[' || c == ','):
			n++
		}
	}
	return n
}
