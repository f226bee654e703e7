package guest

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const (
	dnsTTL      = 5 // seconds
	maxDNSQuery = 1232
)

var errRefused = errors.New("the node refused the name")

// dnsServer answers A queries with lookup. Other types have no records.
type dnsServer struct {
	lookup func(name string) (netip.Addr, error)
}

func (d *dnsServer) serveUDP(conn net.PacketConn) {
	slots := make(chan struct{}, maxLookups)
	for {
		query := make([]byte, maxDNSQuery)
		n, from, err := conn.ReadFrom(query)
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil {
			continue
		}
		slots <- struct{}{}
		go func() {
			if answer := d.answer(query[:n]); answer != nil {
				_, _ = conn.WriteTo(answer, from)
			}
			<-slots
		}()
	}
}

func (d *dnsServer) serveTCP(l net.Listener) {
	acceptLoop(l, make(chan struct{}, maxLookups), func(conn net.Conn) {
		for {
			_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
			var length [2]byte
			if _, err := io.ReadFull(conn, length[:]); err != nil {
				return
			}
			query := make([]byte, binary.BigEndian.Uint16(length[:]))
			if _, err := io.ReadFull(conn, query); err != nil {
				return
			}
			answer := d.answer(query)
			if answer == nil {
				return
			}
			_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(answer))), answer...))
		}
	})
}

// answer returns the response to a query, or nil if it is malformed.
func (d *dnsServer) answer(query []byte) []byte {
	var parser dnsmessage.Parser
	header, err := parser.Start(query)
	if err != nil || header.Response {
		return nil
	}
	question, err := parser.Question()
	if err != nil {
		return nil
	}
	response := dnsmessage.Message{
		Header: dnsmessage.Header{
			ID: header.ID, OpCode: header.OpCode, Response: true, Authoritative: true,
			RecursionDesired: header.RecursionDesired, RecursionAvailable: true,
		},
		Questions: []dnsmessage.Question{question},
	}
	switch {
	case header.OpCode != 0 || question.Class != dnsmessage.ClassINET:
		response.RCode = dnsmessage.RCodeNotImplemented
	case question.Type == dnsmessage.TypeA:
		addr, err := d.address(question.Name.String())
		if errors.Is(err, errRefused) {
			response.RCode = dnsmessage.RCodeNameError
		} else if err != nil {
			response.RCode = dnsmessage.RCodeServerFailure
		} else {
			response.Answers = []dnsmessage.Resource{{
				Header: dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class, TTL: dnsTTL},
				Body:   &dnsmessage.AResource{A: addr.As4()},
			}}
		}
	}
	packed, _ := response.Pack() // nil for a name that cannot be encoded again
	return packed
}

func (d *dnsServer) address(name string) (netip.Addr, error) {
	// Only ASCII is folded: Unicode case mapping would turn other names into allowed ones.
	name = strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			r += 'a' - 'A'
		}
		return r
	}, strings.TrimSuffix(name, "."))
	if name == "localhost" {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil
	}
	return d.lookup(name)
}
