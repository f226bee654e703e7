package console

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/evidence/timeline"
)

// ProofPath returns the download of the row's evidence, within the tenant's pages.
func (r activityRow) ProofPath() string {
	path := fmt.Sprintf("/events/%d/", r.Index)
	if r.Call != 0 {
		return fmt.Sprint(path, "evidence?call=", r.Call)
	}
	var requests []uint64
	for _, part := range slices.Concat(r.Text, slices.Concat(r.Notes...)) {
		switch {
		case part.Link == timeline.LinkSandbox && part.Index == r.Index:
			return fmt.Sprint(path, "evidence?sandbox=", r.Index)
		case part.Link == timeline.LinkRequest && part.Index == r.Index:
			return fmt.Sprint(path, "evidence?request=", r.Index)
		case part.Link == timeline.LinkRequest:
			requests = append(requests, part.Index)
		}
	}
	// A request's evidence has its accepted votes, comments and reviews.
	if len(requests) == 1 && r.Category == timeline.Approval && r.Status == timeline.Done {
		return fmt.Sprint(path, "evidence?request=", requests[0])
	}
	return path + "proof"
}

// eventEvidence downloads the evidence of the call, request or sandbox that the query names. If that
// has none, or the person may not read all of it, it downloads the event's proof.
func (c *Console) eventEvidence(r *request) error {
	var fetch func(*request, uint64) error
	var id string
	switch q := r.Form; {
	case q.Has("call"):
		fetch, id = c.downloadCall, q.Get("call")
	case q.Has("sandbox"):
		fetch, id = c.downloadSandbox, q.Get("sandbox")
	case q.Has("request"):
		fetch, id = c.downloadApproval, q.Get("request")
	default:
		return c.eventProof(r)
	}
	index, err := strconv.ParseUint(id, 10, 63)
	if err != nil {
		return errNotFound
	}
	err = fetch(r, index)
	if slices.Contains([]codes.Code{codes.PermissionDenied, codes.NotFound, codes.OutOfRange}, status.Code(err)) ||
		errors.Is(err, sandbox.ErrBatchRun) || errors.Is(err, sandbox.ErrNotBound) || errors.As(err, new(*pricebook.NotStoredError)) {
		return c.eventProof(r)
	}
	return err
}

func (c *Console) downloadRun(r *request, id uint64) error {
	file, err := run.Download(r.Context(), c.cfg.Conn, r.Tenant, id, run.FetchOptions{NoWait: true})
	switch {
	case errors.Is(err, run.ErrNotRun), errors.Is(err, run.ErrRunning), errors.Is(err, run.ErrIncomplete), errors.Is(err, sandbox.ErrNotBound):
		return failure(http.StatusConflict, "There is no evidence file: %s.", err)
	case err != nil && r.Context().Err() != nil:
		return failure(http.StatusGatewayTimeout, "The download took too long. Use creto sandbox evidence --run %d --timeout 10m.", id)
	case err != nil:
		return err
	}
	return download(r, fmt.Sprint("run-", id, run.Extension), "application/octet-stream", file)
}

func (c *Console) downloadSandbox(r *request, id uint64) error {
	evidence, err := sandbox.Fetch(r.Context(), c.cfg.Conn, r.Tenant, id, sandbox.FetchOptions{})
	if err != nil {
		return err
	}
	file, err := evidence.Encode()
	if err != nil {
		return err
	}
	return download(r, fmt.Sprint("sandbox-", id, sandbox.Extension), "application/octet-stream", file)
}
