package server

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/creto-systems/creto/nhi/spiffe"
)

// standingInterval is how often connections that stand are held against the trust bundle and the clock.
const standingInterval = time.Second

// standing are the connections that other nodes have made to the peer listener. TLS looks at a certificate once, and Raft's
// connections last for months: one of which either end's SVID has ended, or whose CA is trusted no longer, is closed here.
type standing struct {
	source *spiffe.Source

	mu    sync.Mutex
	conns map[net.Conn]*standingConn // guarded by mu; as many as consensus lets in
}

type standingConn struct {
	state *connState
	tls   tls.ConnectionState
}

// listen returns the listener whose connections are followed; TLS on it is to use config.
func (p *standing) listen(l net.Listener) net.Listener { return standingListener{l, p} }

// config returns the configuration c for connections of the listener.
func (p *standing) config(c *tls.Config) *tls.Config {
	out := c.Clone()
	out.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		one := c.Clone()
		one.VerifyConnection = func(cs tls.ConnectionState) error {
			if err := c.VerifyConnection(cs); err != nil {
				return err
			}
			// What is verified later is what was verified now, though the handshake is not over yet.
			cs.HandshakeComplete = true
			p.mu.Lock()
			defer p.mu.Unlock()
			p.conns[hello.Conn] = &standingConn{&connState{raw: hello.Conn}, cs}
			return nil
		}
		return one, nil
	}
	return out
}

// run closes connections that hold no longer, until ctx ends.
func (p *standing) run(ctx context.Context) error {
	tick := time.NewTicker(standingInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		p.mu.Lock()
		all := make([]*standingConn, 0, len(p.conns))
		for _, c := range p.conns {
			all = append(all, c)
		}
		p.mu.Unlock()
		_, ended := p.source.GetCertificate(nil) // what this node showed when it was dialled
		for _, c := range all {
			if ended != nil {
				_ = c.state.raw.Close()
				continue
			}
			_, _ = c.state.principal(p.source, c.tls) // closes it
		}
	}
}

type standingListener struct {
	net.Listener
	of *standing
}

func (l standingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &followedConn{c, l.of}, nil
}

// followedConn is followed no longer once it is closed.
type followedConn struct {
	net.Conn
	of *standing
}

func (c *followedConn) Close() error {
	c.of.mu.Lock()
	delete(c.of.conns, net.Conn(c))
	c.of.mu.Unlock()
	return c.Conn.Close()
}
