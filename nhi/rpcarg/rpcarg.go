// Package rpcarg validates the arguments of RPCs. Its errors have the gRPC code InvalidArgument.
package rpcarg

import (
	"cmp"
	"encoding/hex"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
)

// Page sizes of list RPCs.
const (
	DefaultPageSize = 100
	MaxPageSize     = 1000
)

// ErrCursor is the error for a malformed page cursor.
var ErrCursor = status.Error(codes.InvalidArgument, "invalid cursor: use the one returned with the previous page")

// ID parses a required ID field.
func ID(field string, b []byte) (nhi.ID, error) {
	if len(b) != len(nhi.ID{}) {
		return nhi.ID{}, status.Errorf(codes.InvalidArgument, "%s has %d bytes, want %d", field, len(b), len(nhi.ID{}))
	}
	return nhi.ID(b), nil
}

// OptionalID is like ID, but returns the zero ID for an empty field.
func OptionalID(field string, b []byte) (nhi.ID, error) {
	if len(b) == 0 {
		return nhi.ID{}, nil
	}
	return ID(field, b)
}

// PageSize applies the default and the maximum to a requested page size.
func PageSize(requested uint32) int { return int(min(cmp.Or(requested, DefaultPageSize), MaxPageSize)) }

// HexCursor decodes a cursor of at most maxBytes bytes. It returns nil for the first page.
func HexCursor(cursor string, maxBytes int) ([]byte, error) {
	if cursor == "" {
		return nil, nil
	}
	key, err := hex.DecodeString(cursor)
	if err != nil || len(key) > maxBytes {
		return nil, ErrCursor
	}
	return key, nil
}
