package admission

import "google.golang.org/grpc"

// Registrar registers every method as a stream that passes through Wrap, unary ones as streams of one request and one
// answer, which on the wire are the same: a unary interceptor is called with the request, when everything has been read.
type Registrar struct {
	*grpc.Server
	Wrap grpc.StreamServerInterceptor
}

// RegisterService registers a service and what implements it.
func (r Registrar) RegisterService(d *grpc.ServiceDesc, impl any) {
	out := *d
	out.Methods, out.Streams = nil, nil
	add := func(s grpc.StreamDesc) {
		next := s.Handler
		info := &grpc.StreamServerInfo{
			FullMethod: "/" + d.ServiceName + "/" + s.StreamName, IsClientStream: s.ClientStreams, IsServerStream: s.ServerStreams,
		}
		s.Handler = func(srv any, stream grpc.ServerStream) error { return r.Wrap(srv, stream, info, next) }
		out.Streams = append(out.Streams, s)
	}
	for _, m := range d.Methods {
		add(grpc.StreamDesc{StreamName: m.MethodName, Handler: func(srv any, stream grpc.ServerStream) error {
			resp, err := m.Handler(srv, stream.Context(), stream.RecvMsg, fitPage)
			if err != nil {
				return err
			}
			return stream.SendMsg(resp)
		}})
	}
	for _, s := range d.Streams {
		add(s)
	}
	r.Server.RegisterService(&out, impl)
}
