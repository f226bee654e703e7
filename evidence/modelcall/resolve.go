//go:build !js

package modelcall

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrAboveHold means that a resolution costs more than the call reserved.
var ErrAboveHold = errors.New("more than the call reserved")

// ErrNotReported means that the provider reported no usage before a call became unresolved.
var ErrNotReported = errors.New("no reported usage")

// Resolution says what an open call used. Without Reserved, Usage or Reported, the call was not billed.
type Resolution struct {
	Reserved bool              // charge the whole hold
	Usage    []verify.Quantity // priced with the call's book
	Reported bool              // add the provider's reported usage of the meters that Usage lacks
	// Dims selects among the model's prices. The model and provider are always the call's. The
	// prompt size follows from Usage unless it is given.
	Dims   map[string]string
	Reason string
	// Force allows resolving a call that is still running, or charging more than it reserved.
	Force bool
}

// Resolve returns the body of the inference.resolve event that ends an open call.
func Resolve(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, call *cretov1.OpenCall, r Resolution) (*kind.CallSettleBody, error) {
	if !call.GetUnresolved() && !r.Force {
		deadline := time.Unix(0, call.GetDeadlineNs()).UTC().Format(time.RFC3339)
		return nil, fmt.Errorf("call %d is %w: its gateway has until %s to settle it", call.GetId(), ErrRunning, deadline)
	}
	var book *price.Book
	if len(r.Usage) > 0 || r.Reported && len(call.GetReported()) > 0 {
		var hash nhi.Digest
		copy(hash[:], call.GetBookSha256())
		var err error
		if book, err = pricebook.FetchBook(ctx, conn, tenant, hash); err != nil {
			return nil, err
		}
	}
	return r.body(call, book)
}

func (r Resolution) body(call *cretov1.OpenCall, book *price.Book) (*kind.CallSettleBody, error) {
	b := &kind.CallSettleBody{Call: call.GetId(), RequestID: call.GetRequestId(), Reason: r.Reason}
	amount, err := price.Parse(call.GetMaxCost())
	if err != nil {
		return nil, fmt.Errorf("maximum cost of call %d: %w", b.Call, err)
	}
	held, err := money.Units(amount)
	if err != nil {
		return nil, fmt.Errorf("maximum cost of call %d: %w", b.Call, err)
	}
	if r.Reported {
		if len(call.GetReported()) == 0 {
			return nil, fmt.Errorf("call %d has %w", call.GetId(), ErrNotReported)
		}
		r.Usage = append(kind.CallQuantities(call.GetReported(), call.GetCurrency(), 0), r.Usage...) // a later meter wins
	}
	switch {
	case r.Reserved:
		b.Quantities, b.Cost, b.Dims = heldTokens(call.GetBounds()), held, callDims(call, nil, nil)
	case len(r.Usage) > 0:
		b.Quantities = make(map[string]uint64)
		for _, q := range r.Usage {
			b.Quantities[q.Meter] = q.N
		}
		if err := checkPriced(r.Dims, book); err != nil {
			return nil, err
		}
		b.Dims = callDims(call, b.Quantities, r.Dims)
		if err := b.Check(); err != nil {
			return nil, err
		}
		if b.Cost, err = money.Cost(book, b.Quantities, b.Dims); err != nil {
			return nil, fmt.Errorf("price call %d with book %q: %w (token meters are %s, %s and others)", b.Call, book.ID, err, kind.TokensInput, kind.TokensOutput)
		}
		if b.Cost > held && !r.Force {
			currency := call.GetCurrency()
			return nil, fmt.Errorf("this usage costs %s, which is %w (%s)", money.Format(b.Cost, currency), ErrAboveHold, money.Format(held, currency))
		}
	}
	return b, b.Check()
}

// promptMeters count toward the prompt size that selects long-context prices.
var promptMeters = []string{
	kind.TokensInput, kind.TokensAudioInput, kind.TokensImageInput, kind.TokensVideoInput,
	kind.TokensCacheRead, kind.TokensCacheReadAudio, kind.TokensCacheReadImage,
	kind.TokensCacheWrite, kind.TokensCacheWriteHour, kind.TokensCacheWrite12Hours,
}

// TokenTotals returns a call's prompt tokens, including cached ones, and its generated tokens.
func TokenTotals(quantities map[string]uint64) (input, output uint64) {
	for meter, n := range quantities {
		n = min(n, 1<<48) // above every real count, and cannot overflow
		if slices.Contains(promptMeters, meter) {
			input += n
		} else if strings.HasPrefix(meter, "llm_tokens_") {
			output += n
		}
	}
	return input, output
}

// checkPriced refuses a dimension that selects no price, because a resolution is permanent.
func checkPriced(dims map[string]string, book *price.Book) error {
	for _, name := range slices.Sorted(maps.Keys(dims)) {
		selects := func(c price.Charge) bool { return len(c.Where[name]) > 0 || slices.Contains(c.GroupBy, name) }
		if !slices.Contains(dimension.Standard[kind.TokensInput], name) && !slices.ContainsFunc(book.Charges, selects) {
			return fmt.Errorf("dimension %.64q selects no price in book %q; leave it out", name, book.ID)
		}
	}
	return nil
}

func callDims(call *cretov1.OpenCall, quantities map[string]uint64, given map[string]string) map[string]string {
	c := genai.Call{Provider: call.GetProvider(), Model: call.GetModel()}
	c.LongestPrompt, _ = TokenTotals(quantities)
	dims := map[string]string{kind.DimSession: call.GetSession(), kind.DimSubagent: call.GetSubagent()}
	for _, d := range c.Dims() {
		dims[d.Name] = d.Value
	}
	for name, value := range given {
		if name != kind.DimModel && name != kind.DimProvider {
			dims[name] = value
		}
	}
	maps.DeleteFunc(dims, func(_, value string) bool { return value == "" })
	return dims
}
