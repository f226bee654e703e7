package creto

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/grpcweb"
	"github.com/creto-systems/creto/internal/outproxy"
)

// IsURL reports whether an entry of [Options.Addrs] is a URL instead of a gRPC address.
func IsURL(addr string) bool { return strings.Contains(addr, "://") }

// dialURLs returns a client that calls the HTTP API's listener with gRPC-Web.
func dialURLs(o *Options) (*Client, error) {
	if (o.Cert != "" || o.Source != nil && o.Source.SVID() != nil) && o.Token == "" && o.TokenSource == nil && o.Credentials == nil {
		return nil, errors.New("dial: a URL accepts only tokens; for a client certificate, use the gRPC address, HOST:PORT")
	}
	config, err := clientTLS(o.CAPEM, o.CA, os.Getenv("SSL_CERT_FILE"))
	if err != nil {
		return nil, err
	}
	config.Time = o.Now
	c := newClient(o)
	c.recalls = newClient(o)
	for _, addr := range o.Addrs {
		u, ok := secureURL(addr)
		if !ok || strings.ContainsAny(addr, "?#") { // the URL is left out because it may contain a password
			return nil, errors.New("dial: if one address is a URL, each must have the form https://HOST[:PORT], or http on loopback")
		}
		c.conns = append(c.conns, &grpcweb.Conn{URL: strings.TrimSuffix(strings.TrimRight(u.String(), "/"), "/v1"), Transport: outproxy.New(&http.Transport{
			Proxy: http.ProxyFromEnvironment, DialContext: grpcweb.NewDialer(), TLSClientConfig: config,
			TLSHandshakeTimeout: 5 * time.Second, IdleConnTimeout: time.Minute, MaxIdleConnsPerHost: 64,
		})})
	}
	c.recalls.conns = c.conns
	return c, nil
}

// urlStream is a server stream over a URL. Every such method only reads, so the stream starts again
// if it fails before its first message.
type urlStream struct {
	client   *Client
	ctx      context.Context
	method   string
	request  any
	call     *grpcweb.Call
	node     uint32
	attempts int
	received bool
}

func (s *urlStream) Context() context.Context     { return s.ctx }
func (s *urlStream) Header() (metadata.MD, error) { return metadata.MD{}, nil }
func (s *urlStream) Trailer() metadata.MD         { return nil }
func (s *urlStream) CloseSend() error             { return nil }

func (s *urlStream) SendMsg(request any) (err error) {
	for s.request = request; ; {
		node, conn := s.client.pick()
		s.node = node
		if s.call, err = conn.(*grpcweb.Conn).Start(s.ctx, s.method, request); err == nil || !s.retry(err) {
			return err
		}
	}
}

func (s *urlStream) RecvMsg(reply any) error {
	for s.call != nil {
		err := s.call.Recv(reply)
		if s.received = s.received || err == nil; s.received || !s.retry(err) {
			return err
		}
		if err := s.SendMsg(s.request); err != nil {
			return err
		}
	}
	return status.Error(codes.Internal, "the stream has no request")
}

// retry waits for the next attempt, if there is one.
func (s *urlStream) retry(err error) bool {
	delay, again := retryable(s.ctx, err)
	if s.attempts++; !again || status.Code(err) != codes.Unavailable || s.attempts >= s.client.attempts {
		return false
	}
	s.client.moveOn(s.node)
	return wait(s.ctx, max(delay, backoff(s.attempts))) == nil
}
