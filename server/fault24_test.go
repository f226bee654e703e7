package server

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// rawCodec sends bytes as they are in place of a message.
type rawCodec struct{}

func (rawCodec) Name() string                  { return "proto" }
func (rawCodec) Marshal(v any) ([]byte, error) { return v.([]byte), nil }
func (rawCodec) Unmarshal([]byte, any) error   { return nil }

// malformed makes the bytes of a message that nobody has defined, or no message at all.
func malformed(r *rand.Rand, tenant nhi.ID) []byte {
	var b []byte
	if r.IntN(2) == 0 {
		b = protowire.AppendTag(b, 1, protowire.BytesType)
		b = protowire.AppendBytes(b, tenant[:])
	}
	for range r.IntN(20) {
		num := protowire.Number(1 + r.IntN(40))
		switch r.IntN(5) {
		case 0:
			b = protowire.AppendTag(b, num, protowire.VarintType)
			b = protowire.AppendVarint(b, r.Uint64())
		case 1:
			b = protowire.AppendTag(b, num, protowire.BytesType)
			inner := make([]byte, r.IntN(64))
			for i := range inner {
				inner[i] = byte(r.Uint32())
			}
			b = protowire.AppendBytes(b, inner)
		case 2: // announces more than there is
			b = protowire.AppendTag(b, num, protowire.BytesType)
			b = protowire.AppendVarint(b, 1<<40)
		case 3: // nested groups
			for range r.IntN(200) {
				b = protowire.AppendTag(b, num, protowire.StartGroupType)
			}
		default:
			b = binary.LittleEndian.AppendUint64(b, r.Uint64())
		}
	}
	return b
}

// sendRaw calls a method with these bytes and returns what the first answer is.
func sendRaw(ctx context.Context, cc *grpc.ClientConn, method string, b []byte) error {
	s, err := cc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method, grpc.ForceCodec(rawCodec{}))
	if err != nil {
		return err
	}
	if err := errors.Join(s.SendMsg(b), s.CloseSend()); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	var answer []byte
	if err := s.RecvMsg(&answer); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// Bytes that no client of ours would send, by callers that are let in: to every method of the API, and to the Raft port under the
// SVID of a voter. Every call is refused or answered, no log grows by it, nobody else notices, and the term stays.
func TestFault24MaliciousBytes(t *testing.T) {
	lane.Volume(t)
	c := startDev(t, DevConfig{})
	src := c.adminSource()
	tr := c.startTraffic(src, 0, 1, 2)
	tr.more(5, 0, 1, 2)
	heap := watchHeap()

	r := rand.New(rand.NewPCG(24, 24))
	calls, kinds := 0, make(map[codes.Code]int)
	for by, cc := range map[string]*grpc.ClientConn{"a token": c.dial(1, c.ReadToken, false), "an admin": c.dial(1, "", true), "nobody": c.dial(1, "", false)} {
		for method, rule := range methods {
			if by == "an admin" && rule.act != noAct {
				continue // it may transfer the leadership, and few bytes ask for it
			}
			for range 6 {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				err := sendRaw(ctx, cc, method, malformed(r, c.Tenant))
				cancel()
				calls++
				code := status.Code(err)
				kinds[code]++
				if rule.act != noAct && err == nil {
					t.Errorf("%s by %s: malformed bytes were taken", method, by)
				}
				if code == codes.Internal || code == codes.Unknown {
					t.Errorf("%s by %s: got %v, want a refusal with its kind", method, by, err)
				}
			}
		}
	}
	tr.more(5, 0, 1, 2)

	term := c.Servers()[0].raft.State().Term
	// A voter's SVID, in the hand of somebody else.
	victim, claimed := c.Servers()[1], c.Servers()[2].ID()
	cert := forge(t, filepath.Join(c.Dir, datadir.CADir), spiffe.SystemPrincipal("dev.creto.internal", spiffe.RoleNode, claimed), time.Now().Add(-time.Minute), time.Now().Add(time.Hour))
	cfg := spiffe.ClientTLS(src, func(spiffe.Principal) error { return nil })
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
	for i := range 60 {
		conn, err := tls.Dial("tcp", victim.PeerAddr(), cfg)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		junk := make([]byte, 1+r.IntN(1<<14))
		for k := range junk {
			junk[k] = byte(r.Uint32())
		}
		// Requests of Raft begin with their kind, then a MessagePack map; then lengths that never end.
		switch junk[0] = byte(i % 5); i % 3 {
		case 0:
			junk = append([]byte{byte(i % 5), 0x85, 0xa2, 'I', 'D', 0xdb, 0xff, 0xff, 0xff, 0xff}, junk...)
		case 1:
			junk = append([]byte{byte(i % 5), 0xdf, 0xff, 0xff, 0xff, 0xff}, junk...)
		}
		_, _ = conn.Write(junk)
		_, err = conn.Read(make([]byte, 1))
		if isTimeout(err) {
			t.Errorf("connection %d is open after malformed bytes", i)
		}
		_ = conn.Close()
	}
	tr.more(20, 0, 1, 2)
	tr.check()
	if len(tr.failed) > 0 {
		t.Errorf("got %d of %d events without acknowledgement, want none: %v", len(tr.failed), len(tr.indices), errors.Join(tr.failed[:min(3, len(tr.failed))]...))
	}
	if got := c.Servers()[0].raft.State().Term; got != term {
		t.Errorf("term: got %d, want %d", got, term)
	}
	const maxGrown = 512 << 20
	if got := heap.grew(); got > maxGrown {
		t.Errorf("the heap grew by %d MiB, want at most %d", got>>20, maxGrown>>20)
	}
	t.Logf("%d malformed calls: %v", calls, kinds)
}
