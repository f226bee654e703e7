// Package mcprelay carries connections between the MCP gateways of nodes over MCPRelayService. Nodes
// know only each other's gRPC addresses, where they also authenticate each other.
package mcprelay

import (
	"bytes"
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const chunkSize = 32 << 10

// Service implements cretov1.MCPRelayServiceServer.
type Service struct {
	cretov1.UnsafeMCPRelayServiceServer
	// Ready reports whether the node accepts a connection.
	Ready func() bool
	// Serve uses a connection. ctx ends soon after either side closes it.
	Serve func(ctx context.Context, conn net.Conn)
}

// RelayMCP accepts a connection with an empty first message.
func (s *Service) RelayMCP(stream cretov1.MCPRelayService_RelayMCPServer) error {
	if !s.Ready() {
		return status.Error(codes.Unavailable, "this node's MCP gateway is not serving")
	}
	if err := stream.Send(&cretov1.RelayMCPResponse{}); err != nil {
		return err
	}
	near, far := net.Pipe()
	go s.Serve(stream.Context(), near)
	pump(far, stream.Recv, func(data []byte) error { return stream.Send(&cretov1.RelayMCPResponse{Data: data}) })
	return nil
}

// Dial returns a connection to a node's gateway. ctx limits only the wait for the node to accept it.
func Dial(ctx context.Context, node grpc.ClientConnInterface) (net.Conn, error) {
	open, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	stream, err := cretov1.NewMCPRelayServiceClient(node).RelayMCP(open)
	if err == nil {
		_, err = stream.Recv()
	}
	if err != nil {
		cancel()
		return nil, err
	}
	near, far := net.Pipe()
	go func() {
		defer cancel()
		pump(far, stream.Recv, func(data []byte) error { return stream.Send(&cretov1.RelayMCPRequest{Data: data}) })
	}()
	return near, nil
}

// pump copies between a connection and a stream until either ends. The caller must then end the stream.
func pump[M interface{ GetData() []byte }](conn net.Conn, receive func() (M, error), send func([]byte) error) {
	defer conn.Close()
	go func() {
		defer conn.Close()
		for {
			msg, err := receive()
			if err == nil {
				_, err = conn.Write(msg.GetData())
			}
			if err != nil {
				return
			}
		}
	}()
	buffer := make([]byte, chunkSize)
	for {
		n, err := conn.Read(buffer)
		if err != nil || send(bytes.Clone(buffer[:n])) != nil {
			return
		}
	}
}
