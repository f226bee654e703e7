package server

import (
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/server/admission"
)

// PoolBuffers gives the process buffers of more sizes for its messages. Call it once, before the first connection.
//
// The library clears a buffer whole before it uses it, and its own pool has nothing between 32 KiB and a megabyte.
func PoolBuffers() {
	experimental.SetDefaultBufferPool(mem.NewTieredBufferPool(
		256, 4<<10, 16<<10, 32<<10, 64<<10, 128<<10, 256<<10, 512<<10, 1<<20, 2<<20, 4<<20))
}

// codec keeps what is wrong with a request for the one who reads it: the library would call bytes that are no message an internal
// error of this node, and say so itself.
type codec struct{ encoding.CodecV2 }

func requestCodec() codec { return codec{encoding.GetCodecV2(protocodec.Name)} }

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	d, ok := v.(*decoded)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	if m, ok := d.message.(proto.Message); ok && !admission.Parts(buf.ReadOnlyData(), m.ProtoReflect().Descriptor()) {
		d.err = &Error{Kind: KindInvalid, Message: "the request has too many fields or list elements", Hint: "split it into smaller requests"}
		return nil
	}
	d.err = c.CodecV2.Unmarshal(mem.BufferSlice{buf}, d.message)
	return nil
}

// decoded is a request on its way from the codec to its reader.
type decoded struct {
	message any
	err     error
}

// typedStream refuses what is no message of its method's type as invalid.
type typedStream struct{ grpc.ServerStream }

func (s typedStream) RecvMsg(m any) error {
	d := decoded{message: m}
	if err := s.ServerStream.RecvMsg(&d); err != nil {
		return err
	}
	if e, ok := errors.AsType[*Error](d.err); ok {
		return e
	}
	if d.err != nil {
		return &Error{Kind: KindInvalid, Message: "the request does not match the method's message type", Cause: d.err}
	}
	return nil
}
