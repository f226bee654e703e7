package rest

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A request is recorded in chunks that each fit one signed envelope. The ledger commits the
// envelopes of one call in any order, and order matters to meters such as latest.
const (
	maxChunkBytes = 160 << 10
	eventOverhead = 500 // estimated bytes that signing and encryption add to an event
)

// caller is whoever records usage, once its token is known to hold.
type caller struct {
	text   string
	token  *registry.Token
	tenant nhi.ID
	codes  Codes
}

// begin authenticates a caller that records usage, and reads the body. See readerOf for the API key.
func (h *handler) begin(w http.ResponseWriter, r *http.Request) (c caller, body []byte, end func(), err error) {
	c.text, _, _ = strings.Cut(bearer(r), ":")
	if c.token, err = h.authenticateAgent(r.Context(), c.text); err != nil {
		return c, nil, nil, err
	}
	c.tenant, _, _ = registry.ParseToken(c.text)
	if body, end, err = h.read(w, r); err != nil {
		return c, nil, nil, err
	}
	if c.codes, err = h.Resolver.Codes(r.Context(), c.tenant, c.token); err != nil {
		end()
		return c, nil, nil, err
	}
	return c, body, end, nil
}

var errUnauthorized = errors.New("missing or invalid agent or service token")

// recordContext adds the metadata of a Record call. Declining receipts saves the leader a signature.
func recordContext(ctx context.Context, token string, receipts bool) context.Context {
	if receipts {
		return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token)
	}
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+token, "creto-no-receipt", "1")
}

// record commits usage in order, as the caller, and returns one result per item.
func (h *handler) record(ctx context.Context, c caller, usage []*cretov1.Usage) (results []*cretov1.Result, err error) {
	ctx = recordContext(ctx, c.text, false)
	for len(usage) > 0 {
		n := chunkLength(usage)
		resp, err := h.gateway.Record(ctx, &cretov1.RecordRequest{Tenant: c.tenant[:], Usage: usage[:n]})
		if err != nil {
			return nil, err // a retry finds earlier chunks to be duplicates
		}
		if len(resp.GetResults()) != n {
			return nil, errors.New("the response does not match the request")
		}
		results, usage = append(results, resp.GetResults()...), usage[n:]
	}
	return results, nil
}

func chunkLength(usage []*cretov1.Usage) int {
	size := 0
	for i, u := range usage {
		if size += proto.Size(u) + eventOverhead; size > maxChunkBytes && i > 0 {
			return i
		}
	}
	return len(usage)
}

// maxExternalID is the gateway's limit on the length of an external ID, in bytes.
const maxExternalID = 512

// payerOf finds who is charged for an event.
func (h *handler) payerOf(ctx context.Context, c caller, e *ingest.Event) (Payer, error) {
	payer, err := h.Resolver.Payer(ctx, c.tenant, c.token, e.SubjectSort(), e.Subject)
	if err == nil && len(payer.External) > maxExternalID {
		return Payer{}, errors.New("is longer than 512 bytes")
	}
	return payer, err
}

// usageOf converts an event to the gateway's usage record, and returns warnings for its sender.
func usageOf(c caller, e *ingest.Event, payer Payer) (*cretov1.Usage, []string, error) {
	used, err := c.codes.Usage(e.Type, e.Properties)
	if err != nil {
		return nil, nil, err
	}
	if err := used.check(); err != nil {
		return nil, nil, err
	}
	stored := ingest.Stored{Event: e, Warnings: used.Warnings}
	u := &cretov1.Usage{Id: e.Key(), Quantities: used.Quantities, Dims: used.Dims, TimeNs: e.Time, Intent: e.Intent[:], Addendum: stored.Encode()}
	switch {
	case payer.External != "" && payer.Sort == kind.ExternalSubscription:
		u.External = &cretov1.Usage_ExternalSubscription{ExternalSubscription: payer.External}
	case payer.External != "":
		u.External = &cretov1.Usage_ExternalCustomer{ExternalCustomer: payer.External}
	case !payer.Account.IsZero(): // otherwise the token's
		u.Account = payer.Account[:]
	}
	return u, stored.Warnings, nil
}
