package rest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// problem is a refusal as RFC 9457 has it, with what our other interfaces say as well.
type problem struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail,omitempty"`
	Kind   string `json:"kind,omitempty"` // one word for programs
	Hint   string `json:"hint,omitempty"` // what the caller can do
	After  int64  `json:"retry_after_ms,omitempty"`
	// Refusal describes the budget or quota that refused a reservation.
	Refusal json.RawMessage `json:"refusal,omitempty"`
	// Erasable is set when a request for approval is invalid. Without it, the SDKs of release 0.8 send
	// the request again in the form that older nodes log permanently.
	Erasable bool `json:"erasable_supported,omitempty"`
}

// kinds are the words of refusals that the node's services have not made themselves, which say theirs.
var kinds = map[int]string{
	http.StatusBadRequest: "invalid", http.StatusRequestEntityTooLarge: "invalid", http.StatusUnauthorized: "unauthenticated", http.StatusForbidden: "denied",
	http.StatusNotFound: "not_found", http.StatusMethodNotAllowed: "not_found", http.StatusConflict: "conflict", http.StatusTooManyRequests: "exhausted",
	http.StatusServiceUnavailable: "unavailable", http.StatusInternalServerError: "internal", http.StatusUnsupportedMediaType: "invalid",
}

func newProblem(code int, detail, hint string) *problem {
	return &problem{Type: "about:blank", Title: http.StatusText(code), Status: code, Detail: detail, Kind: kinds[code], Hint: hint}
}

// hintToken is for whoever shows no token that counts.
const hintToken = "send the header Authorization: Bearer TOKEN; create a token with creto token create"

func unauthorized() *problem {
	return newProblem(http.StatusUnauthorized, "missing or invalid token", hintToken)
}

// errBusy says that too many bodies are being read.
var errBusy = status.Error(codes.Unavailable, "too many requests are being read")

// problemOf says of an error of this node's services what they said, and of any other that the request is at fault.
func problemOf(err error) *problem {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return newProblem(http.StatusRequestEntityTooLarge, fmt.Sprintf("the body is larger than %d bytes", tooLarge.Limit), "split it into smaller requests")
	}
	if errors.Is(err, errEncoding) {
		return newProblem(http.StatusUnsupportedMediaType, err.Error(), "send the body uncompressed or with gzip")
	}
	st, ok := status.FromError(err)
	if !ok {
		return newProblem(http.StatusBadRequest, err.Error(), "")
	}
	// What the protobuf library says about JSON begins with its name and, so that nobody compares it, a space of one kind or another.
	detail := strings.TrimPrefix(strings.ReplaceAll(st.Message(), "\u00a0", " "), "proto: ")
	p := newProblem(runtime.HTTPStatusFromCode(st.Code()), detail, "")
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *errdetails.ErrorInfo:
			p.Kind, p.Hint = d.GetReason(), d.GetMetadata()["hint"]
		case *cretov1.LimitRefusal:
			p.Refusal, _ = answerJSON.Marshal(d) // a decoded message always encodes
		case *errdetails.RetryInfo:
			p.After = d.GetRetryDelay().AsDuration().Milliseconds()
		}
	}
	return p
}

// WriteError answers with the problem that a gRPC status describes.
func WriteError(w http.ResponseWriter, err error) { problemOf(err).write(w) }

func (p *problem) write(w http.ResponseWriter) { p.writeAs(w, p) }

// writeAs answers with a body that has more members than the problem itself.
func (p *problem) writeAs(w http.ResponseWriter, body any) {
	if p.Title == "" {
		p.Title = "Refused"
	}
	if p.After > 0 { // in whole seconds, rounded up
		w.Header().Set("Retry-After", strconv.FormatInt((p.After+int64(time.Second/time.Millisecond)-1)/1000, 10))
	}
	if p.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	respond(w, p.Status, "application/problem+json", body)
}

// respond writes an answer. Whoever does not take it is gone.
func respond(w http.ResponseWriter, code int, contentType string, body any) {
	b, err := json.Marshal(body)
	if err != nil {
		code, b = http.StatusInternalServerError, []byte("{}")
	}
	respondEncoded(w, code, contentType, b)
}

func respondEncoded(w http.ResponseWriter, code int, contentType string, b []byte) {
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(code)
	_, _ = w.Write(append(b, '\n'))
}
