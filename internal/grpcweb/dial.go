package grpcweb

import (
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"
)

// NewDialer returns a dial function for a host name that may resolve to several nodes. Each
// connection starts at the next address, and an address that does not answer costs a second.
func NewDialer() func(ctx context.Context, network, address string) (net.Conn, error) {
	var turn atomic.Uint32
	turn.Store(rand.Uint32N(1 << 16)) //nolint:gosec // spread, not a secret
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		host, port, _ := net.SplitHostPort(address) // the lookup refuses an empty host
		ips, err := net.DefaultResolver.LookupHost(ctx, host)
		slices.Sort(ips) // name servers rotate their answers
		first := turn.Add(1)
		for i := range ips {
			dialer := net.Dialer{Timeout: time.Second}
			if i == len(ips)-1 {
				dialer.Timeout = 10 * time.Second
			}
			ip := ips[(first+uint32(i))%uint32(len(ips))]
			if conn, err = dialer.DialContext(ctx, network, net.JoinHostPort(ip, port)); err == nil {
				break
			}
		}
		return conn, err
	}
}
