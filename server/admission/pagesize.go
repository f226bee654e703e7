package admission

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/creto-systems/creto/nhi/rpcarg"
)

// maxPageBytes is the largest message that gRPC clients accept by default.
const maxPageBytes = 4 << 20

// fitPage repeats a paged read with half its page size until the encoded response fits in a message.
func fitPage(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	paged, ok := req.(interface {
		proto.Message
		GetPageSize() uint32
	})
	for {
		resp, err := handler(ctx, req)
		if err != nil || !ok || paged.GetPageSize() == 1 || proto.Size(resp.(proto.Message)) <= maxPageBytes {
			return resp, err
		}
		m, half := paged.ProtoReflect(), uint32(rpcarg.PageSize(paged.GetPageSize())/2)
		m.Set(m.Descriptor().Fields().ByName("page_size"), protoreflect.ValueOfUint32(half))
	}
}
