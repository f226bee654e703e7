package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
)

// addressHeader is the metadata key under which nodes tell one another their gRPC address. It is believed only under the
// SVID of the node it is about.
const addressHeader = "creto-node-grpc"

// maxPeers bounds the address book.
const maxPeers = 64

// book knows which node is reached where. What nodes say about themselves is kept in a file, so that a restarted node finds
// those that have joined since its configuration was written.
type book struct {
	path string

	mu   sync.Mutex
	grpc map[nhi.ID]string // guarded by mu
	peer map[nhi.ID]string // guarded by mu; overrides of Raft addresses
}

func openBook(path string, peers []datadir.PeerConfig) (*book, error) {
	b := &book{path: path, grpc: make(map[nhi.ID]string), peer: make(map[nhi.ID]string)}
	raw, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("load addresses: %w", err)
	default:
		// It is a cache: one that cannot be read is learned again.
		var known map[nhi.ID]string
		if json.Unmarshal(raw, &known) == nil && len(known) <= maxPeers {
			for id, a := range known {
				b.grpc[id] = a
			}
		}
	}
	for _, p := range peers {
		if p.GRPC != "" {
			b.grpc[p.ID] = p.GRPC
		}
		if p.Peer != "" {
			b.peer[p.ID] = p.Peer
		}
	}
	return b, nil
}

// address returns the gRPC address of a node, empty if it is not known.
func (b *book) address(id nhi.ID) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.grpc[id]
}

// nodes are all nodes whose gRPC address is known, ascending.
func (b *book) nodes() []nhi.ID {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.SortedFunc(maps.Keys(b.grpc), func(x, y nhi.ID) int { return bytes.Compare(x[:], y[:]) })
}

// resolve returns the Raft address of a node that the configuration overrides, otherwise the given one.
func (b *book) resolve(id, address string) string {
	n, err := nhi.ParseID(id)
	if err != nil {
		return address
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if a := b.peer[n]; a != "" {
		return a
	}
	return address
}

// learn keeps what a node has said about itself.
func (b *book) learn(id nhi.ID, address string) error {
	if _, _, err := net.SplitHostPort(address); err != nil || len(address) > 255 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.grpc[id] == address || b.grpc[id] == "" && len(b.grpc) >= maxPeers {
		return nil
	}
	b.grpc[id] = address
	raw, err := json.Marshal(b.grpc)
	if err != nil {
		return fmt.Errorf("keep addresses: %w", err)
	}
	return datadir.ReplaceFile(b.path, raw, 0o600)
}

// known returns all gRPC addresses.
func (b *book) known() map[nhi.ID]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := make(map[nhi.ID]string, len(b.grpc))
	for id, a := range b.grpc {
		out[id] = a
	}
	return out
}

// conns are the gRPC connections to other nodes, one each, made when first used.
type conns struct {
	source      *spiffe.Source
	trustDomain string
	own         string // this node's gRPC address, told with every call
	book        *book

	mu      sync.Mutex
	byID    map[nhi.ID]conn // guarded by mu
	retired []retired       // guarded by mu; oldest first
	closed  bool            // guarded by mu
}

type conn struct {
	*grpc.ClientConn
	address string
	svid    *spiffe.SVID // shown when it was made
}

// retired is a connection that gets no new calls and stays until those under way have ended.
type retired struct {
	*grpc.ClientConn
	since time.Time
}

// retireAfter is how long calls of a retired connection may still take: longer than any of them does.
const retireAfter = 2 * callTimeout

// peerWindow is the flow-control window for responses from other nodes, and the largest that gRPC would
// grow to by itself. A static window spares each small call the ping that estimates the bandwidth.
const peerWindow = 16 << 20

var errNoAddress = errors.New("node's gRPC address is not known")

// to returns the connection to a node. A node whose address has changed gets a new one, and every node does when this node's
// SVID has: what was made with the one before is refused once nobody vouches for it any more, and calls under way must not be
// what finds that out.
func (c *conns) to(id nhi.ID) (*grpc.ClientConn, error) {
	address := c.book.address(id)
	if address == "" {
		return nil, fmt.Errorf("%w: %s", errNoAddress, id)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errors.New("connections are closed")
	}
	c.release(time.Now())
	old, ok := c.byID[id]
	svid := c.source.SVID()
	if ok && old.address == address && old.svid == svid {
		return old.ClientConn, nil
	}
	want := spiffe.SystemPrincipal(c.trustDomain, spiffe.RoleNode, id)
	tls := spiffe.ClientTLS(c.source, func(p spiffe.Principal) error {
		if p != want {
			return fmt.Errorf("%w: %s instead of node %s", spiffe.ErrNotAuthorized, p, id)
		}
		return nil
	})
	own := c.own
	cc, err := grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(credentials.NewTLS(tls)),
		grpc.WithNoProxy(), // HTTPS_PROXY is for providers and other outside services
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithStaticStreamWindowSize(peerWindow), grpc.WithStaticConnWindowSize(peerWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 20 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: 2 * time.Second,
		}),
		grpc.WithUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			return invoke(metadata.AppendToOutgoingContext(ctx, addressHeader, own), method, req, reply, cc, opts...)
		}))
	if err != nil {
		return nil, fmt.Errorf("connect to node %s: %w", id, err)
	}
	switch {
	case ok && old.address == address:
		c.retired = append(c.retired, retired{old.ClientConn, time.Now()})
	case ok:
		_ = old.Close() // calls under way on the old address fail and are repeated
	}
	c.byID[id] = conn{cc, address, svid}
	return cc, nil
}

// release closes connections that have been retired for long enough, and all but the newest few: an SVID lasts longer.
func (c *conns) release(now time.Time) {
	for len(c.retired) > 0 && (now.Sub(c.retired[0].since) > retireAfter || len(c.retired) > maxPeers) {
		_ = c.retired[0].Close()
		c.retired = c.retired[1:]
	}
}

func (c *conns) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	var errs []error
	for _, cc := range c.byID {
		errs = append(errs, cc.Close())
	}
	for _, cc := range c.retired {
		errs = append(errs, cc.Close())
	}
	c.retired = nil
	clear(c.byID)
	return errors.Join(errs...)
}
