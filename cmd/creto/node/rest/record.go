package rest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// caller is whoever records usage, once its token is known to hold.
type caller struct {
	text   string
	token  *registry.Token
	tenant nhi.ID
	codes  Codes
}

// begin lets a caller in who records usage, and reads the body.
func (h *handler) begin(w http.ResponseWriter, r *http.Request) (c caller, body []byte, end func(), err error) {
	c.text = bearer(r)
	if c.token, err = h.authenticateAgent(r.Context(), c.text); err != nil {
		return c, nil, nil, err
	}
	c.tenant, _, _ = registry.ParseToken(c.text)
	if body, end, err = h.read(w, r); err != nil {
		return c, nil, nil, err
	}
	if c.codes, err = h.Resolver.Codes(r.Context(), c.tenant); err != nil {
		end()
		return c, nil, nil, err
	}
	return c, body, end, nil
}

var errUnauthorized = errors.New("missing or invalid agent or service token")

// record hands usage to the node's own service, in the name of the caller.
func (h *handler) record(ctx context.Context, c caller, usage []*cretov1.Usage) ([]*cretov1.Result, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+c.text)
	resp, err := h.gateway.Record(ctx, &cretov1.RecordRequest{Tenant: c.tenant[:], Usage: usage})
	if err != nil {
		return nil, err
	}
	if len(resp.GetResults()) != len(usage) {
		return nil, errors.New("the response does not match the request")
	}
	return resp.GetResults(), nil
}

// usageOf makes the ledger's usage of an event in somebody else's form. raw is the event as it was sent, names what it is called by, in its
// own world.
func usageOf(c caller, raw json.RawMessage, payer Payer, code string, properties map[string]any, at int64, names ...string) (*cretov1.Usage, error) {
	used, err := c.codes.Usage(code, properties)
	if err != nil {
		return nil, err
	}
	if err := used.check(); err != nil {
		return nil, err
	}
	intent, err := intentOf(raw)
	if err != nil {
		return nil, err
	}
	u := &cretov1.Usage{Id: nameOf(names...), Quantities: used.Quantities, Dims: used.Dims, TimeNs: at, Intent: intent[:]}
	switch {
	case payer.External != "" && payer.Sort == kind.ExternalSubscription:
		u.External = &cretov1.Usage_ExternalSubscription{ExternalSubscription: payer.External}
	case payer.External != "":
		u.External = &cretov1.Usage_ExternalCustomer{ExternalCustomer: payer.External}
	case !payer.Account.IsZero(): // otherwise the token's
		u.Account = payer.Account[:]
	}
	return u, nil
}

// nameOf is one name of fixed length for several: no two lists of names give the same.
func nameOf(names ...string) string {
	h := sha256.New()
	for _, n := range names {
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(n))))
		h.Write([]byte(n))
	}
	return hex.EncodeToString(h.Sum(nil))
}

// intentOf is the digest of a JSON value, whatever the order of its keys and the space between them.
func intentOf(raw json.RawMessage) (nhi.Digest, error) {
	var v any
	if err := decode(raw, &v); err != nil {
		return nhi.Digest{}, err
	}
	b, err := json.Marshal(v) // maps by their keys in order, numbers as they were written
	return sha256.Sum256(b), err
}

// decode reads exactly one JSON value, numbers as they are written.
func decode(raw []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err := d.Decode(v); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("unexpected data after the JSON value")
	}
	return nil
}
