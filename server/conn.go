package server

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/admission"
)

// principalRecheck is how long the verification of a connection's SVID counts, at most.
const principalRecheck = time.Minute

// connState is whose connection this is.
type connState struct {
	raw      net.Conn
	verified atomic.Pointer[verifiedPeer]
}

// verifiedPeer is whom a connection's SVID named when it was last verified.
type verifiedPeer struct {
	principal spiffe.Principal // zero: no SVID
	bundle    *spiffe.Bundle
	until     time.Time
}

// principal verifies the SVID of a connection against the bundle of this moment, at times again. A connection whose SVID no
// longer holds is closed: the client makes a new one, with the SVID that it has by then.
func (c *connState) principal(source *spiffe.Source, state tlsState) (spiffe.Principal, error) {
	now, bundle := time.Now(), source.Bundle()
	if v := c.verified.Load(); v != nil && v.bundle == bundle && now.Before(v.until) {
		return v.principal, nil
	}
	p, err := source.PeerPrincipal(state)
	if errors.Is(err, spiffe.ErrNoPeer) {
		p, err = spiffe.Principal{}, nil
	}
	if err != nil {
		_ = c.raw.Close()
		return spiffe.Principal{}, &Error{Kind: KindUnauthenticated, Message: "the client certificate is no longer valid", Hint: "reconnect with a new certificate", Cause: err}
	}
	until := now.Add(principalRecheck)
	for _, cert := range state.PeerCertificates {
		if cert.NotAfter.Before(until) {
			until = cert.NotAfter
		}
	}
	c.verified.Store(&verifiedPeer{p, bundle, until})
	return p, nil
}

// connInfo is what calls find of their connection.
type connInfo struct {
	credentials.TLSInfo
	state    *connState
	admitted *admission.Conn
}

// connOf returns the connection of a call, or nil on the admin socket.
func connOf(ctx context.Context) *connInfo {
	if p, ok := peer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(*connInfo); ok {
			return info
		}
	}
	return nil
}

// serverCreds gives every connection its state, and tells the listener which ones show an SVID of the cluster's own.
type serverCreds struct {
	credentials.TransportCredentials
}

func (s serverCreds) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := s.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	t, isTLS := info.(credentials.TLSInfo)
	admitted, isAdmitted := raw.(*admission.Conn)
	if !isTLS || !isAdmitted {
		return nil, nil, errors.Join(errors.New("connection is not one of TLS that the listener has let in"), conn.Close())
	}
	if p, err := spiffe.PeerPrincipal(t.State); err == nil && p.System {
		admitted.Keep()
	}
	return conn, &connInfo{TLSInfo: t, state: &connState{raw: raw}, admitted: admitted}, nil
}

func (s serverCreds) Clone() credentials.TransportCredentials {
	return serverCreds{s.TransportCredentials.Clone()}
}
