package run

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/mask/mark"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
)

// A requestWatcher tells the user about a run's approval requests, which the program may not show.
type requestWatcher struct {
	*Runner
	sandbox    *creto.Sandbox
	seen, last uint64   // how many requests were read, and the last one's ID
	asked      []uint64 // the requests that needed approval
	console    string   // the URL of the tenant's pages, if known
	delivers   bool     // the node sends the run's pushes after the program has ended
}

// watch announces pending requests until ctx ends, and then prints a summary.
func (w *requestWatcher) watch(ctx context.Context) {
	for ctxtime.Sleep(ctx, time.Second) == nil {
		_ = w.poll(ctx, true) // the next poll tries again
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	failure := w.poll(ctx, false)
	for _, id := range w.asked {
		d, err := w.describe(ctx, id)
		if failure = cmp.Or(failure, err); err == nil && d.GetClaimIndex() == 0 {
			w.reportUnused(ctx, d)
		}
	}
	if failure != nil {
		w.Progress(Event{Text: "warning: cannot check the run's approval requests", Err: failure})
	}
	if w.console != "" {
		w.infof("creto: see %s/sandboxes/%d", w.console, w.sandbox.ID())
	}
}

// reportUnused names a request whose action did not run. It withdraws one that is still open, as those
// of the MCP gateway can be.
func (w *requestWatcher) reportUnused(ctx context.Context, d *cretov1.ApprovalDetail) {
	tenant, request, outcome := w.Sandboxes.Tenant(), d.GetApproval(), d.GetOutcome()
	if outcome == "pending" || outcome == "approved" {
		cancel := &cretov1.CancelApprovalRequest{Tenant: tenant[:], RequestId: request.GetRequestId()}
		if _, err := cretov1.NewApprovalServiceClient(w.Client).CancelApproval(ctx, cancel); err == nil { // otherwise it expires unused
			outcome = "cancelled"
		}
	}
	if d.GetOutcome() == "approved" {
		outcome = "approved, but the program did not repeat the call"
	}
	w.infof("creto: request %d (%s) did not run: %s", request.GetRequestId(), request.GetOperation(), outcome)
	if request.GetOperation() == kind.ActionPush && !w.delivers {
		w.infof("warning: that push did not arrive; with --wait, a push outlives the program, and its commits are kept on a branch")
	}
}

// poll reads the run's new requests.
func (w *requestWatcher) poll(ctx context.Context, announce bool) error {
	info, err := w.sandbox.Info(ctx)
	run, tenant := info.GetSession().GetRun(), w.Sandboxes.Tenant()
	if err != nil || w.seen >= run.GetRequests() {
		return err
	}
	req := &cretov1.ListEventsRequest{
		Tenant: tenant[:], Consistency: cretov1.Consistency_CONSISTENCY_LINEARIZABLE,
		Filter: &cretov1.EventFilter{Kind: "approval.request", Outcome: "accepted", Agent: info.GetAgent(), FromIndex: max(w.last, info.GetClaim()) + 1},
	}
	for e, err := range paging.Items(ctx, cretov1.NewEventServiceClient(w.Client).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil || w.seen == run.GetRequests() { // later requests can have a newer token
			return err
		}
		leaf, err := verify.DecodeLeaf(e.GetLeaf())
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(run.GetTokenDigests(), func(token []byte) bool { return slices.Equal(token, leaf.Token[:]) }) {
			continue
		}
		d, err := w.describe(ctx, e.GetIndex())
		if err != nil {
			return err
		}
		w.seen, w.last = w.seen+1, e.GetIndex()
		w.console, _, _ = strings.Cut(d.GetConsoleUrl(), "/approvals/")
		if !d.GetApproval().GetAllowed() {
			w.asked = append(w.asked, w.last)
		}
		if announce && d.GetCredentials() > 0 {
			line := fmt.Sprintf("creto: request %d (%s) has a credential. %s", w.last, d.GetApproval().GetOperation(), mark.Advice)
			w.Progress(Event{Text: line, Urgent: true})
		}
		if announce && d.GetOutcome() == "pending" {
			var reasons []string
			for _, rule := range d.GetRules() {
				reasons = append(reasons, cmp.Or(rule.GetReason(), rule.GetId()))
			}
			var push runspec.Push
			if d.GetApproval().GetOperation() == kind.ActionPush && json.Unmarshal([]byte(d.GetAction().GetParameters()), &push) == nil {
				reasons = append(reasons, push.Warning())
			}
			line := fmt.Sprintf("creto: request %d (%s) waits for approval: %s %s",
				w.last, d.GetApproval().GetOperation(), strings.Join(reasons, " "), d.GetShortUrl())
			w.Progress(Event{Text: line, Urgent: true})
		}
	}
	return nil
}

func (w *requestWatcher) describe(ctx context.Context, id uint64) (*cretov1.ApprovalDetail, error) {
	tenant := w.Sandboxes.Tenant()
	r, err := cretov1.NewApprovalServiceClient(w.Client).DescribeApproval(ctx, &cretov1.DescribeApprovalRequest{Tenant: tenant[:], RequestId: id})
	return r.GetDetail(), err
}
