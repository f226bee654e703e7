package doctor

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Node is what was learned about one node.
type Node struct {
	ID   string // empty if the node did not respond and no member has its address
	Addr string // of its gRPC API; empty if unknown
	Dir  string // its directory, if it is on this machine

	Status *cretov1.StatusResponse // nil if Err is set
	// ClockOffset is how far the node's clock is at least ahead of this machine's, or behind it.
	ClockOffset time.Duration
	FromSetup   bool // `creto setup` wrote its node.yaml

	Err error // why there is no status
	// Certificate is the unverified certificate of a node without a status, if it presented one.
	Certificate *x509.Certificate
	Listening   bool // the node has no status but accepts TCP connections
}

// ErrCredentials means that a status was not requested, because the caller's credentials cannot be
// loaded.
var ErrCredentials = errors.New("cannot load the credentials")

// SetupHeader is the gRPC header of a status that is "true" if `creto setup` wrote the node.yaml.
const SetupHeader = "creto-from-setup"

// StatusFunc requests the status of the node at addr.
type StatusFunc func(ctx context.Context, addr string, opts ...grpc.CallOption) (*cretov1.StatusResponse, error)

// Survey queries the nodes at addrs and every other member that they name. It returns one entry
// per node, sorted by address. The timeout applies to each node.
func Survey(ctx context.Context, addrs []string, timeout time.Duration, status StatusFunc) []Node {
	var seeds []Node
	for _, addr := range addrs {
		seeds = append(seeds, Node{Addr: addr})
	}
	queryAll(ctx, seeds, timeout, status)

	var nodes, members []Node
	has := func(list []Node, id string) bool {
		return slices.ContainsFunc(list, func(n Node) bool { return n.ID == id })
	}
	for _, n := range seeds { // two addresses can lead to one node
		if n.Status != nil && !has(nodes, n.ID) {
			nodes = append(nodes, n)
		}
	}
	for _, n := range nodes {
		for _, m := range n.Status.GetMembers() {
			if !has(nodes, m.GetNodeId()) && !has(members, m.GetNodeId()) {
				members = append(members, Node{ID: m.GetNodeId(), Addr: addressOf(nodes, m.GetNodeId())})
			}
		}
	}
	for _, n := range seeds {
		if n.Status != nil {
			continue
		}
		if i := slices.IndexFunc(members, func(m Node) bool { return m.Addr == n.Addr }); i >= 0 {
			n.ID = members[i].ID
			members = slices.Delete(members, i, i+1)
		}
		nodes = append(nodes, n)
	}
	queryAll(ctx, members, timeout, status)
	nodes = append(nodes, members...)
	slices.SortStableFunc(nodes, func(a, b Node) int { return cmp.Compare(a.Addr, b.Addr) })
	return nodes
}

// addressOf returns a member's gRPC address from the first node that knows it.
func addressOf(nodes []Node, id string) string {
	for _, n := range nodes {
		if addr := member(n.Status, id).GetGrpcAddr(); addr != "" {
			return addr
		}
	}
	return ""
}

func member(st *cretov1.StatusResponse, id string) *cretov1.Member {
	for _, m := range st.GetMembers() {
		if m.GetNodeId() == id {
			return m
		}
	}
	return nil
}

func queryAll(ctx context.Context, nodes []Node, timeout time.Duration, status StatusFunc) {
	var wg sync.WaitGroup
	for i := range nodes {
		wg.Go(func() { nodes[i].query(ctx, timeout, status) })
	}
	wg.Wait()
}

func (n *Node) query(ctx context.Context, timeout time.Duration, status StatusFunc) {
	if n.Addr == "" {
		n.Err = errors.New("no responding node knows its gRPC address")
		return
	}
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	sent := time.Now()
	var header metadata.MD
	st, err := status(call, n.Addr, grpc.Header(&header))
	received := time.Now()
	if err == nil && n.ID != "" && st.GetNodeId() != n.ID {
		err = errors.New("node " + st.GetNodeId() + " responds at its address")
	}
	if err != nil {
		n.Err = err
		n.probe(ctx, min(timeout, probeTimeout))
		return
	}
	n.ID, n.Status, n.FromSetup = st.GetNodeId(), st, slices.Contains(header.Get(SetupHeader), "true")
	if ns := st.GetSystemTimeNs(); ns != 0 { // the node read its clock between sent and received
		at := time.Unix(0, ns)
		n.ClockOffset = max(0, at.Sub(received)) + min(0, at.Sub(sent))
	}
}

const probeTimeout = 3 * time.Second

// probe finds out how far a connection gets. It abandons the handshake when the node's certificate
// arrives, so it sends no credentials and trusts nothing.
func (n *Node) probe(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", n.Addr)
	if err != nil {
		n.Err = err
		return
	}
	defer conn.Close()
	n.Listening = true
	_ = tls.Client(conn, &tls.Config{ // always fails
		InsecureSkipVerify: true, NextProtos: []string{"h2"},
		VerifyConnection: func(cs tls.ConnectionState) error {
			n.Certificate = cs.PeerCertificates[0]
			return errors.New("certificate received")
		},
	}).HandshakeContext(ctx)
}
