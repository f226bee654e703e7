package outproxy

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"
)

// refusal matches gRPC's dump of a proxy's response. An error page can repeat the credentials.
var refusal = regexp.MustCompile(`failed to do connect handshake, .*?(\d{3})`)

// grpcProxy returns the proxy that gRPC chooses for an address, or nil.
func grpcProxy(address string) *url.URL {
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}}) // gRPC reports the error
	return proxy
}

// ExplainCalls applies [Explain] to a connection's unary calls.
func ExplainCalls() grpc.DialOption {
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		return Explain(cc, invoke(ctx, method, req, reply, cc, opts...))
	})
}

// Explain names the proxy in a call's error if cc has no connection through it. It keeps the code.
func Explain(cc *grpc.ClientConn, err error) error {
	st := status.Convert(err)
	if st.Code() != codes.Unavailable && st.Code() != codes.DeadlineExceeded {
		return err
	}
	address := strings.TrimPrefix(cc.Target(), "passthrough:///")
	proxy := grpcProxy(address)
	if proxy == nil || cc.GetState() == connectivity.Ready || len(st.Details()) > 0 { // only nodes send details
		return err
	}
	cause := st.Message()
	if m := refusal.FindStringSubmatch(cause); m != nil {
		cause = "CONNECT was refused with status " + m[1]
	}
	return status.Errorf(st.Code(), "%s: cannot reach %s %s", cause, address, route(proxy, "https"))
}

// PreferDirect bypasses the proxy if this machine can connect to the address by itself.
func PreferDirect(ctx context.Context, address string) grpc.DialOption {
	if grpcProxy(address) != nil {
		conn, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp", address)
		if err != nil {
			return ExplainCalls()
		}
		conn.Close()
	}
	return grpc.WithNoProxy()
}
