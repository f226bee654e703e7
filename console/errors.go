package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// pageError is an error whose message is meant for the person.
type pageError struct {
	Status  int
	Message string
}

func (e *pageError) Error() string { return e.Message }

func failure(status int, format string, args ...any) *pageError {
	return &pageError{status, fmt.Sprintf(format, args...)}
}

var (
	errNotFound    = failure(http.StatusNotFound, "This page does not exist, or it belongs to a tenant that you are not signed in to.")
	errForbidden   = failure(http.StatusForbidden, "Your roles do not allow this. Ask a tenant admin for access.")
	errUnavailable = failure(http.StatusServiceUnavailable, "The cluster did not answer. You are still signed in; try again in a moment.")
	errArchive     = failure(http.StatusServiceUnavailable,
		"This needs older events from the archive, which cannot be read now. The cluster is working. Ask an operator to run creto doctor.")
	errLost     = failure(http.StatusGone, "This needs older events that the archive has lost. An admin has accepted the loss. Other periods are not affected.")
	errInternal = failure(http.StatusInternalServerError, "The console could not complete the request. The node's log has the details.")
	// errPanicked is errInternal for a fault that is already logged.
	errPanicked = failure(errInternal.Status, "%s", errInternal.Message)

	errSignedOut = errors.New("not signed in")
	// errResponded ends a handler whose response is already written.
	errResponded = errors.New("response already written")
)

var errorTitles = map[int]string{
	http.StatusForbidden:           "Permission denied",
	http.StatusNotFound:            "Page not found",
	http.StatusServiceUnavailable:  "Cluster unavailable",
	http.StatusInternalServerError: "Something went wrong",
}

// explain returns what to tell the person about an error.
func explain(err error) *pageError {
	if e, ok := errors.AsType[*pageError](err); ok {
		return e
	}
	if errors.Is(err, ledger.ErrLost) || status.Code(err) == codes.DataLoss {
		return errLost
	}
	if isArchiveError(err) {
		return errArchive
	}
	if step, ok := errors.AsType[*change.StepError](err); ok {
		return explainStep(step)
	}
	if e := explainRefusal(err); e != nil {
		return e
	}
	if refusal, ok := errors.AsType[*approvalapi.Refusal](err); ok && status.Code(err) != codes.NotFound {
		return failure(http.StatusConflict, "%s", sentence(refusal.Hint))
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return errUnavailable
	}
	switch st := status.Convert(err); st.Code() {
	case codes.NotFound:
		return errNotFound
	case codes.PermissionDenied, codes.Unauthenticated:
		return errForbidden
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Aborted:
		return errUnavailable
	case codes.ResourceExhausted:
		return failure(http.StatusTooManyRequests, "%s", sentence(st.Message()))
	case codes.InvalidArgument, codes.OutOfRange, codes.FailedPrecondition, codes.AlreadyExists:
		return failure(http.StatusBadRequest, "%s", sentence(st.Message()))
	}
	return errInternal
}

// isArchiveError reports whether the ledger, or a call to the API, could not read the archive.
func isArchiveError(err error) bool {
	code := status.Code(err)
	return errors.Is(err, ledger.ErrArchive) || (code == codes.Unavailable || code == codes.DataLoss) && strings.Contains(err.Error(), ledger.ErrArchive.Error())
}

// datedLists are the pages that need no archive for a recent "from".
var datedLists = []string{"activity", "denials", "events", "sessions", "timeline"}

// recentURL returns the requested list from yesterday on, or "" for another page.
func (r *request) recentURL() string {
	if r.session == nil || r.Method != http.MethodGet || !slices.Contains(datedLists, path.Base(r.URL.Path)) {
		return ""
	}
	q := r.URL.Query()
	for _, key := range []string{"to", "day", "before", "cursor", "format"} {
		q.Del(key)
	}
	q.Set("from", time.Unix(0, r.Now).UTC().AddDate(0, 0, -1).Format(time.DateOnly))
	return r.URL.Path + "?" + q.Encode()
}

// asInputError shows the person a library's own error. Errors of the API keep their meaning.
func asInputError(err error) error {
	if _, fromAPI := status.FromError(err); fromAPI || explain(err) != errInternal {
		return err
	}
	return failure(http.StatusBadRequest, "%s", sentence(err.Error()))
}

// sentence capitalizes an error message and ends it with a period.
func sentence(s string) string {
	if s == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(s)
	return string(unicode.ToUpper(first)) + strings.TrimSuffix(s[size:], ".") + "."
}

// fail answers with an error page, or with the message alone if a script asked.
func (c *Console) fail(r *request, err error) {
	if errors.Is(err, errResponded) {
		return
	}
	if errors.Is(err, errSignedOut) {
		_ = r.redirect(Prefix + "signin?next=" + url.QueryEscape(r.returnPath())) // never fails
		return
	}
	e := explain(err)
	if e == errInternal {
		c.cfg.Logger.Error("console request failed", "route", r.Pattern, "error", err)
	}
	if e.Status == http.StatusServiceUnavailable {
		r.w.Header().Set("Retry-After", "2")
	}
	if e == errNeedsPasskey { // console.js adds this link to the message
		r.w.Header().Set("Creto-Add-Passkey", r.Path("/account?next="+url.QueryEscape(r.returnPath())))
	}
	title, ok := errorTitles[e.Status]
	if !ok {
		title = "Request refused"
	}
	data := struct{ Message, Recent string }{Message: e.Message}
	if e == errArchive {
		title, data.Recent = "Archive unavailable", r.recentURL()
	} else if e == errLost {
		title, data.Recent = "Events lost", r.recentURL()
	}
	if r.scripted() {
		http.Error(r.w, e.Message, e.Status)
		return
	}
	if err := c.render(r, "error", page{Title: title, Status: e.Status, Data: data}); err != nil {
		c.cfg.Logger.Error("console error page failed", "route", r.Pattern, "error", err)
		http.Error(r.w, e.Message, e.Status)
	}
}

// returnPath is the page to open after signing in.
func (r *request) returnPath() string {
	if r.Method == http.MethodGet && !r.scripted() {
		return r.URL.RequestURI()
	}
	if from, err := url.Parse(r.Referer()); err == nil && strings.HasPrefix(from.Path, Prefix) {
		return from.RequestURI()
	}
	return Prefix
}
