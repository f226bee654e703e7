package egress

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/creto-systems/creto/oversight/toolcheck"
	"github.com/creto-systems/creto/sandbox/egress/effect"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
)

// A writeRecord is the ledger's record of a run's request that can change something, and that needed
// no approval. A sample only counts such requests, because its content can never be erased.
// The methods of a nil writeRecord do nothing.
type writeRecord struct {
	session   *Session
	execution *toolcheck.Execution
	transport http.RoundTripper
	status    int // of the response, or 0 if there was none
}

// recordWrite returns once the ledger has the method and path of a run's allowed write. It returns nil
// for other requests, and for those that have a record of their own: model calls, pushes and approvals.
func (s *Session) recordWrite(req *http.Request, q question, g *grant) (*writeRecord, *refusal) {
	if !s.isRun() || q.effect == effect.Read || q.host == InferenceHost || g.approved || gitwire.MayPush(req, q.path) {
		return nil, nil
	}
	arguments, _ := json.Marshal(g.rules.context(q)) // strings, integers and booleans
	execution, err := s.hooks.Actions.Authorize(req.Context(), toolcheck.Call{Operation: q.action, Resource: q.host, Arguments: arguments})
	if err != nil {
		return nil, deny(ruleUnrecorded, "%s was not sent, because the ledger did not record it: %v", q, err)
	}
	return &writeRecord{session: s, execution: execution}, nil
}

// observe returns a transport that notes the status of the response.
func (w *writeRecord) observe(transport http.RoundTripper) http.RoundTripper {
	if w == nil {
		return transport
	}
	w.transport = transport
	return w
}

func (w *writeRecord) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := w.transport.RoundTrip(req)
	if err == nil {
		w.status = resp.StatusCode
	}
	return resp, err
}

// report records the host's answer. After a server error or without an answer, the write may have
// happened, so the ledger marks its outcome as unknown.
func (w *writeRecord) report() {
	if w == nil {
		return
	}
	actions := w.session.hooks.Actions
	if w.status == 0 || w.status >= http.StatusInternalServerError {
		actions.Forget(w.execution)
		return
	}
	err := actions.Report(context.WithoutCancel(w.session.ctx), w.execution, w.status < http.StatusBadRequest)
	if err != nil && actions.Logf != nil {
		actions.Logf("report an egress request: %v", err)
	}
}
