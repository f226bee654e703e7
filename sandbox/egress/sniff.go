package egress

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"regexp"
	"slices"
	"strings"
)

type protocol int

const (
	protocolUndecided protocol = iota
	protocolTLS
	protocolHTTP
	protocolOther
)

var methodSyntax = regexp.MustCompile(`^[A-Z][A-Z_-]{0,15}$`)

// classify names the protocol that starts with these bytes, of which there is at least one.
func classify(start []byte) protocol {
	const tlsRecord = "\x16\x03" // a handshake, and the major version
	method, rest, spaced := bytes.Cut(start[:min(len(start), 32)], []byte(" "))
	switch {
	case bytes.HasPrefix(start, []byte(tlsRecord)):
		return protocolTLS
	case string(start) == tlsRecord[:1]:
		return protocolUndecided
	case !methodSyntax.Match(method):
		return protocolOther
	case spaced && string(method) == "CONNECT":
		return protocolHTTP
	}
	for _, target := range []string{"/", "*", "http://", "https://"} {
		if bytes.HasPrefix(rest, []byte(target)) {
			return protocolHTTP
		}
		if strings.HasPrefix(target, string(rest)) {
			return protocolUndecided
		}
	}
	return protocolOther
}

// sniff waits until it knows the protocol, and consumes nothing. With an error, the protocol is protocolOther.
func sniff(r *bufio.Reader) (protocol, error) {
	for n := 1; ; n++ {
		start, err := r.Peek(n)
		if err != nil {
			return protocolOther, err
		}
		if p := classify(start); p != protocolUndecided {
			return p, nil
		}
	}
}

// checkHello checks that a ClientHello names the host and hides no other. It consumes nothing.
func checkHello(r *bufio.Reader, host string) *refusal {
	const extensionECH = 0xfe0d
	var hello *tls.ClientHelloInfo
	_ = tls.Server(&peekConn{r: r}, &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		hello = h
		return nil, errors.ErrUnsupported // ends the handshake
	}}).Handshake()
	switch {
	case hello == nil || len(hello.ServerName) != len(host) || !strings.EqualFold(hello.ServerName, host):
		return deny(ruleServerName, "the TLS server name (SNI) must be %s", host)
	case slices.Contains(hello.Extensions, extensionECH):
		return deny(ruleECH, "Encrypted Client Hello can hide the server's name; turn it off in the client")
	}
	return nil
}

// peekConn lets crypto/tls parse what is in a buffer. It discards what the handshake writes.
type peekConn struct {
	net.Conn // nil: a handshake without a context only reads and writes
	r        *bufio.Reader
	offset   int
}

func (c *peekConn) Read(p []byte) (int, error) {
	if _, err := c.r.Peek(c.offset + 1); err != nil {
		return 0, err
	}
	all, _ := c.r.Peek(c.r.Buffered())
	n := copy(p, all[c.offset:])
	c.offset += n
	return n, nil
}

func (c *peekConn) Write(p []byte) (int, error) { return len(p), nil }
