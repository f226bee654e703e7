package invoicing

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrDropsPersonalData reports a customer update by a caller who cannot read, and so cannot copy,
// the personal data that invoices need.
var ErrDropsPersonalData = errors.New("the update would drop its name, addresses and tax ID, which you are not allowed to read")

// CheckNoPersonalData is for a caller who updates a customer but cannot read addenda. It returns
// ErrDropsPersonalData unless the customer's current event, at index, is known to have none.
func CheckNoPersonalData(ctx context.Context, cl grpc.ClientConnInterface, tenant []byte, index uint64, customer string) error {
	r, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: index})
	switch code := status.Code(err); {
	case code == codes.NotFound, code == codes.OutOfRange, err == nil && r.GetEvent().GetAddendaState() != "present":
		return nil
	case err != nil && code != codes.PermissionDenied:
		return err
	}
	return fmt.Errorf("customer %s: %w", customer, ErrDropsPersonalData)
}

// ExternalDigests returns the sorted union of known and the digests of external customer IDs.
func ExternalDigests(tenant nhi.ID, texts []string, known ...nhi.Digest) []nhi.Digest {
	for _, t := range texts {
		known = append(known, kind.External(tenant, kind.ExternalCustomer, t))
	}
	slices.SortFunc(known, func(a, b nhi.Digest) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(known)
}
