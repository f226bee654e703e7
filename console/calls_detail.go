package console

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// callPage shows a model call. If the event is no call, or its body cannot be read, the event's page
// has all that there is to show.
func (c *Console) callPage(r *request) error {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		return errNotFound
	}
	reader := report.NewReader(c.cfg.Conn, r.Tenant)
	call, err := reader.Call(r.Context(), id)
	if errors.Is(err, modelcall.ErrNotCall) || errors.Is(err, modelcall.ErrNoBody) {
		return r.redirect(r.Path(fmt.Sprint("/events/", id)))
	} else if err != nil {
		return err
	}
	tools, err := c.toolCalls(r, call)
	if err != nil {
		return err
	}
	return c.render(r, "call", page{Title: fmt.Sprint("Model call ", id), Section: "timeline", Data: struct {
		*report.Call
		Tools       []timeline.Row
		NamesHidden bool
	}{call, tools, reader.NamesHidden}})
}

// toolCalls describes the tool calls of a reply that the agent had checked by policy.
func (c *Console) toolCalls(r *request, call *report.Call) ([]timeline.Row, error) {
	if call.End == nil || len(call.End.ToolCalls) == 0 {
		return nil, nil
	}
	var requests []uint64
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		for _, digest := range call.End.ToolCalls {
			if index, ok := oversight.FindByCall(state.View, call.Leaf.Agent, digest); ok {
				requests = append(requests, index)
			}
		}
		if len(requests) == len(call.End.ToolCalls) {
			return nil
		}
		evicted, err := evictedToolCalls(state, call)
		requests = slices.Compact(slices.Sorted(slices.Values(append(requests, evicted...))))
		return err
	})
	if err != nil {
		return nil, err
	}
	var views []*cretov1.EventView
	for _, index := range requests {
		res, err := cretov1.NewEventServiceClient(c.cfg.Conn).GetEvent(r.Context(), &cretov1.GetEventRequest{Tenant: r.Tenant[:], Index: index, WithoutSignature: true})
		if code := status.Code(err); code == codes.OK {
			views = append(views, res.GetEvent())
		} else if code != codes.PermissionDenied && code != codes.NotFound {
			return nil, err
		}
	}
	return (&timeline.Reader{Conn: c.cfg.Conn, Tenant: r.Tenant, OmitLarge: true}).Describe(r.Context(), views...)
}

func (c *Console) callProof(r *request) error {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		return errNotFound
	}
	return c.downloadCall(r, id)
}

func (c *Console) downloadCall(r *request, id uint64) error {
	evidence, _, err := modelcall.Fetch(r.Context(), c.cfg.Conn, r.Tenant, id, modelcall.FetchOptions{Names: true})
	if errors.Is(err, modelcall.ErrNotCall) {
		return errNotFound
	} else if err != nil {
		return err
	}
	file, err := evidence.Encode()
	if err != nil {
		return err
	}
	return download(r, fmt.Sprint("call-", id, modelcall.Extension), "application/octet-stream", file)
}

// evictedToolCalls finds a reply's tool calls among the agent's next requests, if those are old
// enough to have left the nodes. No row finds them by their IDs then.
func evictedToolCalls(state *approvalapi.State, call *report.Call) (requests []uint64, err error) {
	slot := state.Tenant().Slot
	archive, err := state.Log().ArchiveStatus(slot)
	if err != nil || call.Leaf.Index >= archive.FinishedTo {
		return nil, err
	}
	page, err := state.Log().List(slot, ledger.Query{
		Kind: kind.Request, Agent: call.Leaf.Agent, FromIndex: call.Leaf.Index, ToTime: call.Leaf.Time + int64(time.Hour), Limit: ledger.MaxPage,
	})
	if err != nil {
		return nil, err
	}
	for _, e := range page.Events {
		if a, ok := oversight.GetApproval(state.View, e.Index); ok && slices.Contains(call.End.ToolCalls, a.Call) {
			requests = append(requests, e.Index)
		}
	}
	return requests, nil
}
