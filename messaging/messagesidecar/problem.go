package messagesidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

// problem is an error response. JSON names and codes are a contract.
type problem struct {
	Code        string `json:"code"`
	Text        string `json:"error"`
	Hint        string `json:"hint,omitempty"`
	Peer        string `json:"peer,omitempty"`        // whose keys were rejected
	Fingerprint string `json:"fingerprint,omitempty"` // of those keys
	Detail      []byte `json:"detail,omitempty"`      // the ledger's CBOR detail of quota_exhausted
}

func (p *problem) Error() string { return p.Text }

const (
	hintFull  = "retry after the recipient has acknowledged messages"
	hintUseID = "pass the recipient's ID instead: ask the recipient or the operator for it"

	hintForeignKeys = "usually the mailbox is in use on another machine, or its store was lost; use that store if it exists. Otherwise run " +
		"`creto message init --reset`, which ends all sessions, locks out the other store and makes pending messages unreadable"
)

// problems has each code's status and hint. Other codes are refusals by the ledger, with status 403.
// Clients repeat a call only after status 503.
var problems = map[string]struct {
	status int
	hint   string
}{
	"invalid":        {http.StatusBadRequest, ""},
	"self":           {http.StatusBadRequest, ""},
	"ttl":            {http.StatusBadRequest, ""},
	"ambiguous_name": {http.StatusBadRequest, hintUseID},
	"too_large":      {http.StatusRequestEntityTooLarge, "split the content, or send a reference to it"},

	"names_unavailable": {http.StatusForbidden, hintUseID},

	"unknown_name": {http.StatusNotFound, "check the name, or pass the recipient's ID: ask the recipient or the operator for it"},
	"no_mailbox":   {http.StatusNotFound, "the recipient must run `creto message init` or `creto enforce --messages` first"},
	"no_message":   {http.StatusNotFound, ""},
	"not_found":    {http.StatusNotFound, ""},

	"idempotency_key_reused": {http.StatusConflict, "use a new key for a different message"},
	"content_mismatch":       {http.StatusConflict, "pass exactly the bytes that were sent"},
	"key_changed":            {http.StatusConflict, ""},
	"stale_keys":             {http.StatusConflict, ""},
	"foreign_keys":           {http.StatusConflict, hintForeignKeys},

	"quota_exhausted":   {http.StatusTooManyRequests, ""},
	"mailbox_full":      {http.StatusTooManyRequests, hintFull},
	"mailbox_bytes":     {http.StatusTooManyRequests, hintFull},
	"sender_limit":      {http.StatusTooManyRequests, hintFull},
	"sender_bytes":      {http.StatusTooManyRequests, hintFull},
	"too_many_sessions": {http.StatusTooManyRequests, hintFull},
	"no_prekey":         {http.StatusTooManyRequests, "retry after the recipient has refilled its prekeys"},

	"store":           {http.StatusInternalServerError, ""},
	"internal":        {http.StatusInternalServerError, ""},
	"disabled":        {http.StatusNotImplemented, "restart `creto enforce` with --messages"},
	"unsupported":     {http.StatusNotImplemented, ""},
	"unproved":        {http.StatusBadGateway, ""},
	"unauthenticated": {http.StatusBadGateway, "renew the agent's credentials and restart the sidecar"},

	"unavailable": {http.StatusServiceUnavailable, "try again"},
	"busy":        {http.StatusServiceUnavailable, "try again"},
	"pending":     {http.StatusServiceUnavailable, "repeat the call with the same idempotency key"},
}

func newProblem(code, format string, args ...any) *problem {
	return &problem{Code: code, Text: fmt.Sprintf(format, args...), Hint: problems[code].hint}
}

func invalid(format string, args ...any) error { return newProblem("invalid", format, args...) }

func writeProblem(w http.ResponseWriter, p *problem) {
	writeJSON(w, cmp.Or(problems[p.Code].status, http.StatusForbidden), p)
}

func (h *Handler) problemOf(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	p := &problem{Code: codeOf(err)}
	p.Text, p.Hint = h.c.Explain(err)
	p.Hint = cmp.Or(problems[p.Code].hint, p.Hint)
	if e, ok := errors.AsType[*mailbox.KeyError](err); ok {
		p.Peer, p.Fingerprint = e.Peer.String(), e.Fingerprint
	}
	if e, ok := errors.AsType[*creto.RefusedError](err); ok && p.Code == "quota_exhausted" {
		p.Detail = e.Result.Detail
	}
	return p
}

func codeOf(err error) string {
	if errors.Is(err, mailbox.ErrPending) { // whatever its cause
		return string(mailbox.ErrPending)
	}
	if code := mailbox.Code(err); code != "" {
		return code
	}
	if e, ok := errors.AsType[*creto.RefusedError](err); ok {
		if e.Result.State == creto.StateStale {
			return "unavailable"
		}
		return "refused"
	}
	if creto.Unavailable(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return "unavailable"
	}
	switch status.Code(err) {
	case codes.Canceled, codes.Aborted:
		return "unavailable"
	case codes.InvalidArgument:
		return "invalid"
	case codes.NotFound, codes.OutOfRange:
		return "not_found"
	case codes.PermissionDenied:
		return "denied"
	case codes.Unauthenticated:
		return "unauthenticated"
	case codes.FailedPrecondition:
		return "unsupported"
	}
	return "internal"
}
