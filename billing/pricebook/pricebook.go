//go:build !js

package pricebook

import (
	"context"
	"crypto/sha256"
	"fmt"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NotStoredError means that the cluster does not have the text of a price book.
type NotStoredError struct{ Hash nhi.Digest }

func (e *NotStoredError) Error() string {
	return fmt.Sprintf("the cluster does not store the prices of book %x: publish its file again, or pass the file", e.Hash)
}

// FetchBook downloads a stored price book and checks it against its hash. It returns a
// *NotStoredError if the cluster does not have the book's text.
func FetchBook(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, hash nhi.Digest) (*price.Book, error) {
	r, err := cretov1.NewInvoiceServiceClient(conn).GetBookText(ctx, &cretov1.GetBookTextRequest{Tenant: tenant[:], Sha256: hash[:]})
	if creto.NotFound(err) {
		return nil, &NotStoredError{Hash: hash}
	}
	if err != nil {
		return nil, err
	}
	if sha256.Sum256([]byte(r.GetText())) != hash {
		return nil, fmt.Errorf("the server returned a text that does not match price book %x", hash)
	}
	return price.ParseBook([]byte(r.GetText()))
}
