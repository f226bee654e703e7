//go:build !js

package container

import (
	"bytes"
	"context"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Fetcher downloads the leaves of one tenant.
type Fetcher struct {
	Conn      grpc.ClientConnInterface
	Tenant    nhi.ID
	Witnessed bool // use checkpoints that the witnesses have cosigned
}

// Proof returns a leaf's event proof file. It waits for a checkpoint that covers the leaf.
func (f Fetcher) Proof(ctx context.Context, index uint64) ([]byte, error) {
	r, err := cretov1.NewLedgerServiceClient(f.Conn).GetProof(ctx, &cretov1.GetProofRequest{Tenant: f.Tenant[:], Index: index, Wait: true, Witnessed: f.Witnessed})
	return r.GetFile(), err
}

// Event returns a leaf with the data that its proof omits.
func (f Fetcher) Event(ctx context.Context, index uint64, withAddenda bool) (*cretov1.EventView, error) {
	r, err := cretov1.NewEventServiceClient(f.Conn).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: f.Tenant[:], Index: index, WithAddenda: withAddenda, WithMasked: true})
	return r.GetEvent(), err
}

// MaskedCopy returns what a node gave in place of the addendum with a digest, or nil.
func MaskedCopy(view *cretov1.EventView, digest nhi.Digest) []byte {
	for _, m := range view.GetMaskedAddenda() {
		if bytes.Equal(m.GetDigest(), digest[:]) {
			return m.GetData()
		}
	}
	return nil
}
