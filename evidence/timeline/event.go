package timeline

import (
	"fmt"
	"time"

	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	message "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	oversight "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// event is a log entry. Its body and detail are empty if the reader may not read them.
type event struct {
	*verify.Leaf
	body, detail []byte
	suspect      bool
	refusal      *refusal.Refusal // nil if the event was accepted
	meters       limits.Catalog   // nil if no words are needed

	// At most one of these is set, by kind.
	reserve *meter.CallReserveBody
	settle  *meter.CallSettleBody
	request *oversight.RequestBody
	usage   *meter.UsageBody
	about   uint64 // the request of a claim or a report
}

func parseEvent(view *cretov1.EventView) (*event, error) {
	leaf, err := verify.DecodeLeaf(view.GetLeaf())
	if err != nil {
		return nil, fmt.Errorf("read event %d: %w", view.GetIndex(), err)
	}
	e := &event{Leaf: leaf, body: view.GetPayload(), suspect: view.GetSuspect()}
	if signed, err := nhi.DecodeEvent(e.body); err == nil { // the ledger's own events have no envelope
		e.body = signed.Body
	}
	_, e.detail, _ = creto.OpenDetail(leaf.Outcome.Code, view.GetDetail())
	e.refusal = refusal.Decode(leaf.Kind, leaf.Outcome.Code, e.detail)
	// A refused event can have any body. One that does not decode gets a plain row.
	switch leaf.Kind {
	case meter.CallReserve:
		e.reserve = orNil(meter.DecodeCallReserveBody(e.body))
	case meter.CallSettle, meter.CallResolved:
		e.settle = orNil(meter.DecodeCallSettleBody(e.body))
	case meter.Usage:
		e.usage = orNil(meter.DecodeUsageBody(e.body))
	case oversight.Request:
		e.request = orNil(oversight.DecodeRequestBody(e.body))
	case oversight.Claim:
		if b, err := oversight.DecodeClaimBody(e.body); err == nil {
			e.about = b.Request
		}
	case oversight.Report:
		if b, err := oversight.DecodeReportBody(e.body); err == nil {
			e.about = b.Request
		}
	}
	return e, nil
}

func orNil[T any](v *T, err error) *T {
	if err != nil {
		return nil
	}
	return v
}

func (e *event) accepted() bool { return e.refusal == nil }

func (e *event) refusedFor(reason oversight.Reason) bool {
	return e.refusal != nil && e.refusal.Oversight != nil && e.refusal.Oversight.Reason == reason
}

// opened returns the result of an accepted request, or nil.
func (e *event) opened() *oversight.Opened {
	if e.Kind != oversight.Request || !e.accepted() {
		return nil
	}
	return orNil(oversight.DecodeOpened(e.detail))
}

// endsVoidRequest reports whether the event is an expiry or a lapse that a policy change caused.
func (e *event) endsVoidRequest() bool {
	if e.Kind != oversight.Expired && e.Kind != oversight.Lapsed {
		return false
	}
	b, err := oversight.DecodeResolution(e.body)
	return err == nil && b.Voided()
}

// hiddenRequest reports whether the event is a request whose body was withheld or pruned.
func (e *event) hiddenRequest() bool { return e.Kind == oversight.Request && len(e.body) == 0 }

func (e *event) spare() bool { return e.reserve != nil && e.reserve.Spare > 0 }

// continues reports whether the event has no row of its own: it is a secondary step of an action, or
// a refused spare.
func (e *event) continues() bool {
	if !e.accepted() {
		return e.Kind == oversight.Request && e.refusedFor(oversight.ReasonDuplicate) || kinds.RefusedSpare(e.Leaf, e.body)
	}
	switch e.Kind {
	case meter.CallSettle, meter.CallResolved:
		// Without bodies, a settlement cannot be matched with its reservation. It stands for the call.
		return e.settle != nil || len(e.Quantities) == 0
	case oversight.Confirm, // each confirmed event has a row
		oversight.Claim, oversight.Report, oversight.Cancel, oversight.Void,
		oversight.Granted, oversight.Denied, oversight.Escalated, oversight.Expired, oversight.Lapsed, oversight.Unknown, oversight.Closed,
		meter.CallProgress, meter.BookStore,
		message.Prekeys, message.Open, // they prepare a message
		sandbox.Allocated, sandbox.Bind, sandbox.Sample, sandbox.Token, sandbox.Usage, sandbox.Report:
		return true
	}
	return false
}

func (e *event) dim(name string) string {
	if e.settle != nil {
		return e.settle.Dims[name]
	}
	if e.usage != nil {
		for _, d := range e.usage.Dims {
			if d.Name == name {
				return d.Value
			}
		}
	}
	return ""
}

// countedOperation returns the operation whose call an MCP gate counted with this event, or "".
func (e *event) countedOperation() string {
	if u := e.usage; u == nil || len(u.Quantities) != 1 || u.Quantities[0].Meter != "tool_calls" || u.Quantities[0].N != 1 || e.dim("server") == "" {
		return ""
	}
	return toolcheck.Operation("mcp."+e.dim("server")+".", e.dim("tool"))
}

// actor returns who acted. It is zero for the ledger's own events. A node signs for a person who
// acts in the console or a channel, and only an accepted event proves who that was.
func (e *event) actor() nhi.ID {
	if e.Assurance == verify.AssuranceSystem {
		return nhi.ID{}
	}
	if body, err := oversight.DecodeBody(e.Kind, e.body); err == nil && e.accepted() {
		if act, ok := body.(oversight.Act); ok && act.Actor().Assurance != 0 {
			return act.Actor().Human
		}
		switch b := body.(type) {
		case *oversight.SessionBody:
			return b.Human
		case *oversight.EnrollBody:
			return b.Human
		case *oversight.BudgetRequestBody:
			return b.Human
		}
	}
	return e.Agent
}

func (e *event) time() time.Time { return time.Unix(0, e.Time).UTC() }
