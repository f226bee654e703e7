package kind

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The kinds of leaves about model calls. A call's ID is the index of its reservation.
const (
	CallReserve  = "inference.reserve"         // signed by a gateway for a token
	CallSettle   = "inference.settle"          // signed by the same gateway for the same token
	CallResolve  = "inference.resolve"         // signed by an administrator of the call's account
	CallResolved = "system.inference.resolved" // the usage of a resolved call, attributed to its agent
)

// MaxCallTimeout is the longest time that a gateway can give a provider for one call.
const MaxCallTimeout = 24 * time.Hour

// MoneyScale is the number of decimal places of a money meter.
const MoneyScale = 9

// MoneyMeterPrefix begins the name of every money meter.
const MoneyMeterPrefix = "cost_"

// MoneyMeter returns the meter that counts spending in an ISO 4217 currency, such as cost_usd.
func MoneyMeter(currency string) string { return MoneyMeterPrefix + strings.ToLower(currency) }

// MoneyCurrency returns the currency of a name that has the form of a money meter.
func MoneyCurrency(meter string) (code string, ok bool) {
	lower, ok := strings.CutPrefix(meter, MoneyMeterPrefix)
	if code = strings.ToUpper(lower); !ok || !currency(code) || MoneyMeter(code) != meter {
		return "", false
	}
	return code, true
}

// CallReserveBody is the body of `inference.reserve`: one attempt to call one deployment.
type CallReserveBody struct {
	Deployment string `cbor:"1,keyasint"`
	// Revision identifies the deployment's configuration. An overrun disables one model of one
	// revision.
	Revision  [8]byte    `cbor:"2,keyasint"`
	Provider  string     `cbor:"3,keyasint,omitempty"`
	Model     string     `cbor:"4,keyasint"` // as the price book names it
	Region    string     `cbor:"5,keyasint,omitempty"`
	Local     bool       `cbor:"6,keyasint,omitempty"` // the organization runs the model itself
	DataClass DataClass  `cbor:"7,keyasint"`
	Book      nhi.Digest `cbor:"8,keyasint"`
	Currency  string     `cbor:"9,keyasint"`
	MaxCost   uint64     `cbor:"10,keyasint,omitempty"` // at MoneyScale
	// Bounds has the largest possible quantity of each meter.
	Bounds map[string]uint64 `cbor:"11,keyasint,omitempty"`
	// Estimated means that MaxCost includes an allowance or a provider's count, which a call can
	// exceed. Such a call is outside the budget guarantee.
	Estimated bool    `cbor:"12,keyasint,omitempty"`
	Timeout   int64   `cbor:"13,keyasint"` // ns; an open call counts as unresolved after it
	Replica   [8]byte `cbor:"14,keyasint"` // the gateway's data directory

	// The following fields require level.CodingAgents.

	// EstimateReason says why an Estimated call has no proven bound.
	EstimateReason string `cbor:"15,keyasint,omitempty"`
	// Session and Subagent are the IDs that the caller sent. Nothing verifies them.
	Session  string `cbor:"16,keyasint,omitempty"`
	Subagent string `cbor:"17,keyasint,omitempty"`

	// Spare is not zero if the gateway reserves for a call that has not arrived. It counts the agent's
	// spares at that gateway, including this one, and requires level.SpareCalls.
	Spare uint16 `cbor:"18,keyasint,omitempty"`

	// HostedTools names the tools that the provider can run during the call. It requires
	// level.HostedTools.
	HostedTools []string `cbor:"19,keyasint,omitempty"`
}

const maxHostedTools = 64

// Limits of spare reservations.
const (
	// SpareLifetime is how long after its commit a gateway may use a spare.
	SpareLifetime = time.Minute
	// SpareRoom is how many times an agent's spares must fit in every budget and quota.
	SpareRoom = 10
)

// CallState is what a reader knows about an accepted reservation.
type CallState struct {
	Spare      bool
	RequestID  string          // the provider's, which the gateway reports while the call runs
	Unresolved bool            // the gateway has reported that, or has stopped renewing the call
	End        *CallSettleBody // a settlement or resolution, or nil
}

// IsCall reports whether the reservation counts as a model call. A spare does not until it shows a
// sign of use, and never if its gateway returned it. An unresolved one counts, because it may have
// been used.
func (s CallState) IsCall() bool {
	if s.End != nil {
		return !s.End.Unused
	}
	return !s.Spare || s.Unresolved || s.RequestID != ""
}

// CallGrant is the detail of an accepted `inference.reserve`. It is omitted if it is zero.
type CallGrant struct {
	// Counted means that a quota counts the tokens of a call that costs nothing.
	Counted bool `cbor:"1,keyasint,omitempty"`
	// Until is when a token, delegation, period or price ends within a spare's lifetime.
	Until int64 `cbor:"2,keyasint,omitempty"`
}

// DecodeCallGrant parses the detail of an accepted `inference.reserve`, which can be empty.
func DecodeCallGrant(detail []byte) (g CallGrant, err error) {
	if len(detail) > 0 {
		err = canon.UnmarshalMax(detail, &g, maxDetail)
	}
	return g, err
}

// Encode returns the canonical body.
func (b CallReserveBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// AcceptedCallSession returns the Session of a reservation that the ledger has accepted. It is much
// cheaper than decoding the body again.
func AcceptedCallSession(body []byte) string {
	const sessionKey = 16
	r := canon.NewReader(body)
	// The body is valid, so no read fails.
	for pairs, _ := r.Map(); pairs > 0; pairs-- {
		if key, _ := r.Uint(); key == sessionKey {
			session, _ := r.Text()
			return string(session)
		}
		_, _ = r.Item(canon.Limits{})
	}
	return ""
}

// DecodeCallReserveBody parses and checks the body of `inference.reserve`.
func DecodeCallReserveBody(body []byte) (*CallReserveBody, error) {
	var b CallReserveBody
	return &b, decode(body, &b, b.Check, "call reservation")
}

// Check validates the body. Its error does not depend on map order.
func (b *CallReserveBody) Check() error {
	switch {
	case b.Deployment == "" || b.Model == "":
		return invalid("deployment or model", "is empty")
	case slices.ContainsFunc([]string{b.Deployment, b.Provider, b.Model, b.Region}, func(s string) bool { return !text(s, MaxDimSize) }):
		return invalid("deployment, provider, model or region", "is not one line of at most 128 bytes")
	case !b.DataClass.valid():
		return invalid("data class", "is unknown")
	case b.Book == nhi.Digest{} || !currency(b.Currency):
		return invalid("price book or currency", "is missing")
	case b.Timeout <= 0 || b.Timeout > int64(MaxCallTimeout):
		return invalid("timeout", "is not between 0 and 24 hours")
	case !text(b.EstimateReason, MaxCallReason):
		return invalid("estimate reason", "is not one line of at most 256 bytes")
	case b.EstimateReason != "" && !b.Estimated:
		return invalid("estimate reason", "requires an estimated call")
	case len(b.HostedTools) > maxHostedTools || slices.ContainsFunc(b.HostedTools, func(s string) bool { return !text(s, MaxDimSize) }):
		return invalid("hosted tools", "are not at most 64 lines of at most 128 bytes")
	case b.Spare > 0 && b.Estimated:
		return invalid("spare", "is not allowed for an estimated call")
	case !text(b.Session, MaxDimSize) || !text(b.Subagent, MaxDimSize):
		return invalid("session or sub-agent", "is not one line of at most 128 bytes")
	}
	return checkCallUsage(b.Bounds, nil, b.MaxCost)
}

// Shrink lowers MaxCost and Bounds to the hold that a settlement states, and reports whether
// anything changed. It modifies the map of Bounds.
func (b *CallReserveBody) Shrink(s *CallSettleBody) (changed bool) {
	if s.HoldCost > 0 && s.HoldCost < b.MaxCost {
		b.MaxCost, changed = s.HoldCost, true
	}
	for meter, n := range s.HoldBounds {
		if n < b.Bounds[meter] {
			b.Bounds[meter], changed = n, true
		}
	}
	return changed
}

// CallSettleBody is the body of `inference.settle`, `inference.resolve` and
// `system.inference.resolved`: what a call used. Without quantities, the call was not billed.
type CallSettleBody struct {
	Call       uint64            `cbor:"1,keyasint"`
	Quantities map[string]uint64 `cbor:"2,keyasint,omitempty"` // without the money meter
	Dims       map[string]string `cbor:"3,keyasint,omitempty"`
	// Cost is the price of the quantities in the reservation's book, rounded up to MoneyScale.
	Cost      uint64 `cbor:"4,keyasint,omitempty"`
	RequestID string `cbor:"5,keyasint,omitempty"` // the provider's
	// Prompt and Response are SHA-256(salt ‖ body). Only the caller gets the salt.
	Prompt   nhi.Digest `cbor:"6,keyasint,omitzero"`
	Response nhi.Digest `cbor:"7,keyasint,omitzero"`
	// Unresolved means that the gateway does not know the usage. The call stays open and held.
	Unresolved bool `cbor:"8,keyasint,omitempty"`
	// Reason says why the call is unresolved, was not billed or was resolved by hand.
	Reason string `cbor:"9,keyasint,omitempty"`

	// The following fields require level.CodingAgents.

	// Counts are remembered for the call's agent, so that any gateway can bound its next call.
	Counts []TokenCount `cbor:"10,keyasint,omitempty"`
	// HoldCost and HoldBounds shrink the hold of an Unresolved call. A hold never grows. A HoldCost
	// of zero and a meter that HoldBounds omits leave that part of the hold unchanged.
	HoldCost   uint64            `cbor:"11,keyasint,omitempty"`
	HoldBounds map[string]uint64 `cbor:"12,keyasint,omitempty"`
	// OutputLimit is the output limit that the gateway set or lowered, if the reply reached it.
	OutputLimit uint64 `cbor:"13,keyasint,omitempty"`
	// Reserved is the commit time of the reservation, or zero. After a restore or a recovery, Call
	// alone can name another call.
	Reserved int64 `cbor:"14,keyasint,omitempty"`
	// ToolCalls has the digests of the IDs of the tool calls in the response, as approval requests
	// name them. Conversation is set for a client whose requests cannot name those IDs.
	ToolCalls    []nhi.Digest `cbor:"15,keyasint,omitempty"`
	Conversation nhi.Digest   `cbor:"16,keyasint,omitzero"`

	// Items divides the usage of a call that was billed for several models. Quantities and Cost are
	// then the sums of the items, and Dims are those of the first. It requires level.ItemizedCalls.
	Items []CallItem `cbor:"17,keyasint,omitempty"`
	// Reported is the usage that the provider had reported for an Unresolved call. It is not charged,
	// and requires level.CallLeases.
	Reported map[string]uint64 `cbor:"18,keyasint,omitempty"`

	// The following fields are for spare reservations, and require level.SpareCalls.

	Sent   int64 `cbor:"19,keyasint,omitempty"` // when the gateway sent the call, by its own clock
	Unused bool  `cbor:"20,keyasint,omitempty"` // no call used the spare
}

// CallItem is the part of a call's usage that one model's prices apply to.
type CallItem struct {
	Quantities map[string]uint64 `cbor:"1,keyasint"`
	Dims       map[string]string `cbor:"2,keyasint"`
	Cost       uint64            `cbor:"3,keyasint,omitempty"`
}

// MaxCallItems is the most Items of a CallSettleBody.
const MaxCallItems = 8

// MaxToolCalls is the most ToolCalls of a CallSettleBody.
const MaxToolCalls = 128

// TokenCount is a provider's count of the tokens in part of a conversation.
type TokenCount struct {
	Key    [16]byte `cbor:"1,keyasint"` // a keyed digest of the content
	Tokens uint64   `cbor:"2,keyasint"`
}

// MaxTokenCounts is the most Counts of a CallSettleBody.
const MaxTokenCounts = 32

// Dimensions of a call's settlement.
const (
	DimSession        = "session"         // the caller's session ID
	DimSubagent       = "subagent"        // the caller's sub-agent ID
	DimRepository     = "repository"      // the host and path of the repository that the caller names
	DimRequestedModel = "requested_model" // the reserved model, if another model served the call
)

// MaxCallReason is the most bytes of a CallSettleBody's Reason.
const MaxCallReason = 256

// Encode returns the canonical body.
func (b CallSettleBody) Encode() ([]byte, error) { return encode(b, b.Check) }

// DecodeCallSettleBody parses and checks the body of a leaf that settles or resolves a call.
func DecodeCallSettleBody(body []byte) (*CallSettleBody, error) {
	var b CallSettleBody
	return &b, decode(body, &b, b.Check, "call settlement")
}

// Check validates the body. Its error does not depend on map order.
func (b *CallSettleBody) Check() error {
	switch {
	case b.Call == 0:
		return invalid("call", "is zero")
	case !text(b.RequestID, MaxDimSize):
		return invalid("request ID", "is not one line of at most 128 bytes")
	case !text(b.Reason, MaxCallReason):
		return invalid("reason", "is not one line of at most 256 bytes")
	case b.Unresolved && (b.Cost > 0 || len(b.Quantities) > 0):
		return invalid("usage", "is not allowed for an unresolved call")
	case b.Unused && (b.Unresolved || b.Sent != 0 || len(b.Quantities) > 0 || len(b.ToolCalls) > 0):
		return invalid("usage", "is not allowed for an unused spare")
	case b.Cost > 0 && len(b.Quantities) == 0:
		return invalid("cost", "requires quantities")
	case len(b.Counts) > MaxTokenCounts:
		return invalid("token counts", "are more than 32")
	case len(b.ToolCalls) > MaxToolCalls:
		return invalid("tool calls", "are more than 128")
	case b.OutputLimit > MaxAmount || slices.ContainsFunc(b.Counts, func(c TokenCount) bool { return c.Tokens > MaxAmount }):
		return invalid("output limit or token count", "is out of range")
	case !b.Unresolved && (b.HoldCost > 0 || len(b.HoldBounds) > 0):
		return invalid("hold", "requires an unresolved call")
	case !b.Unresolved && len(b.Reported) > 0:
		return invalid("reported usage", "requires an unresolved call")
	}
	if err := checkCallUsage(b.Reported, nil, 0); err != nil {
		return err
	}
	if err := checkCallUsage(b.HoldBounds, nil, b.HoldCost); err != nil {
		return err
	}
	if err := checkCallUsage(b.Quantities, b.Dims, b.Cost); err != nil || len(b.Items) == 0 {
		return err
	}
	return b.checkItems()
}

func (b *CallSettleBody) checkItems() error {
	if len(b.Items) < 2 || len(b.Items) > MaxCallItems {
		return invalid("items", "are not between 2 and 8")
	}
	sums, cost := map[string]uint64{}, uint64(0)
	for _, item := range b.Items {
		if len(item.Quantities) == 0 || item.Dims[DimModel] == "" {
			return invalid("items", "require quantities and a model")
		}
		if err := checkCallUsage(item.Quantities, item.Dims, item.Cost); err != nil {
			return err
		}
		// A sum stops above MaxAmount, where it cannot overflow or equal a valid total.
		for meter, n := range item.Quantities {
			sums[meter] = min(sums[meter]+n, MaxAmount+1)
		}
		cost = min(cost+item.Cost, MaxAmount+1)
	}
	if cost != b.Cost || !maps.Equal(sums, b.Quantities) || !maps.Equal(b.Items[0].Dims, b.Dims) {
		return invalid("items", "do not add up to the call's usage")
	}
	return nil
}

func checkCallUsage(quantities map[string]uint64, dims map[string]string, cost uint64) error {
	if cost > MaxAmount || len(quantities) >= MaxQuantities {
		return invalid("usage", "is out of range")
	}
	for meter := range quantities { // the error is the same in any order
		if strings.HasPrefix(meter, MoneyMeterPrefix) {
			return invalid("quantities", "must not include money")
		}
	}
	if len(quantities) == 0 {
		quantities = map[string]uint64{TokensInput: 0} // checkUsage requires one
	}
	return checkUsage(quantities, dims)
}

// CallQuantities returns the quantities and the cost of a call as a leaf has them: ascending by
// meter and without zeros.
func CallQuantities(quantities map[string]uint64, currency string, cost uint64) []verify.Quantity {
	out := append((&ExternalUsageBody{Quantities: quantities}).Sorted(), verify.Quantity{Meter: MoneyMeter(currency), N: cost})
	slices.SortFunc(out, func(a, b verify.Quantity) int { return strings.Compare(a.Meter, b.Meter) })
	return slices.DeleteFunc(out, func(q verify.Quantity) bool { return q.N == 0 })
}

// IsCallUsage reports whether leaves of a kind have the quantities of a model call.
func IsCallUsage(kind string) bool { return kind == CallSettle || kind == CallResolved }

// ReadCallUsage returns the body in the payload of a leaf for which [IsCallUsage] is true.
func ReadCallUsage(leaf *verify.Leaf, payload []byte) (*CallSettleBody, error) {
	if leaf.Kind == CallSettle {
		ev, err := nhi.DecodeEvent(payload)
		if err != nil {
			return nil, fmt.Errorf("read event %d: %w", leaf.Index, err)
		}
		payload = ev.Body
	}
	b, err := DecodeCallSettleBody(payload)
	if err != nil {
		return nil, fmt.Errorf("read event %d: %w", leaf.Index, err)
	}
	return b, nil
}

// CallOverrun is the detail of an accepted `inference.settle` that exceeds its reservation.
type CallOverrun struct {
	MaxCost  uint64 `cbor:"1,keyasint"`
	Disabled bool   `cbor:"2,keyasint,omitempty"` // the deployment no longer serves the model
}

// DecodeCallOverrun parses the detail of an accepted `inference.settle`.
func DecodeCallOverrun(detail []byte) (*CallOverrun, error) {
	var o CallOverrun
	if err := canon.UnmarshalMax(detail, &o, maxDetail); err != nil {
		return nil, err
	}
	return &o, nil
}
