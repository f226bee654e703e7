// Package ports gives tests ports on loopback that stay theirs while their servers are stopped: one by one from a [Pool], or in a row by [Block].
// No port is given twice while it is claimed, in this process or another.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// Ports of nodes that are stopped and started again lie below those that systems give to outgoing connections (32768 and up
// on Linux, 49152 elsewhere): another program's connection cannot take one meanwhile.
const (
	firstPort = 12000
	lastPort  = 19999
	portBlock = 64
)

// Pool has the ports of one cluster. Each block of them is claimed by listening on its first port for as long as the cluster
// is open: no other cluster, of this process or another, gives them to its nodes while these are stopped.
type Pool struct {
	claims    []net.Listener
	next, end int // of the last block: the port to try next, and the first one behind the block
}

// Take returns an address of a claimed block that nobody listens on, and never the same twice.
func (p *Pool) Take() (string, error) {
	for range 1000 {
		if p.next == p.end {
			base := firstPort + portBlock*rand.IntN((lastPort-firstPort+1)/portBlock)
			l, err := listen(base)
			if err != nil {
				continue
			}
			p.claims = append(p.claims, l)
			p.next, p.end = base+1, base+portBlock
		}
		port := p.next
		p.next++
		l, err := listen(port)
		if err != nil {
			continue
		}
		return l.Addr().String(), l.Close()
	}
	return "", fmt.Errorf("find free port: none between %d and %d", firstPort, lastPort)
}

// Close gives all ports back.
func (p *Pool) Close() {
	for _, l := range p.claims {
		_ = l.Close() // nothing was sent over it
	}
	*p = Pool{}
}

// Block returns the first of some sixty ports in a row, which are the test's until it ends.
func Block(t testing.TB) int {
	t.Helper()
	var p Pool
	t.Cleanup(p.Close)
	if _, err := p.Take(); err != nil {
		t.Fatal(err)
	}
	return p.next - 1
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}
