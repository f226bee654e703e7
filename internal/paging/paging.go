// Package paging iterates over the results of list RPCs.
package paging

import (
	"context"
	"iter"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// A Request is a message with a cursor field.
type Request interface {
	proto.Message
	GetCursor() string
}

// A Response is one page. Its cursor is empty on the last page.
type Response interface{ GetNextCursor() string }

// An RPC is a list method of a generated client.
type RPC[Req Request, Resp Response] func(context.Context, Req, ...grpc.CallOption) (Resp, error)

// Pages yields the responses to req, starting at its cursor. It ends after the last page or an error.
// It does not modify req.
func Pages[Req Request, Resp Response](ctx context.Context, list RPC[Req, Resp], req Req) iter.Seq2[Resp, error] {
	return func(yield func(Resp, error) bool) {
		for req := req; ; {
			page, err := list(ctx, req)
			if !yield(page, err) || err != nil || page.GetNextCursor() == "" {
				return
			}
			req = proto.CloneOf(req)
			m := req.ProtoReflect()
			m.Set(m.Descriptor().Fields().ByName("cursor"), protoreflect.ValueOfString(page.GetNextCursor()))
		}
	}
}

// Items yields the items of every page. The last argument is the getter of the response's repeated field.
func Items[Req Request, Resp Response, T any](ctx context.Context, list RPC[Req, Resp], req Req, items func(Resp) []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for page, err := range Pages(ctx, list, req) {
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, item := range items(page) {
				if !yield(item, nil) {
					return
				}
			}
		}
	}
}

// All returns the items of every page.
func All[Req Request, Resp Response, T any](ctx context.Context, list RPC[Req, Resp], req Req, items func(Resp) []T) ([]T, error) {
	var all []T
	for page, err := range Pages(ctx, list, req) {
		if err != nil {
			return nil, err
		}
		all = append(all, items(page)...)
	}
	return all, nil
}
