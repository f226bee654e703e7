package kind

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The kinds of a person's OAuth connection to an MCP server, from level 5. A node signs them.
const (
	Connect      = "access.connect"
	RotateTokens = "access.rotate_tokens"
	Disconnect   = "access.disconnect"
)

// Limits of a connection, in bytes.
const (
	MaxServerName   = 128
	MaxSealedTokens = 24 << 10
)

// ConnectBody records a person's consent, and replaces their earlier connection to the server. Its
// one addendum has the encrypted grant.
type ConnectBody struct {
	Human  nhi.ID `cbor:"1,keyasint"`
	Server string `cbor:"2,keyasint"`
}

// RotateTokensBody stores the tokens that replace a connection's refresh token. They are encrypted
// with a key in the addendum of the Connect event, so erasing that addendum destroys them. They are
// not an addendum themselves, because an event with one is never removed by archiving.
type RotateTokensBody struct {
	Human      nhi.ID `cbor:"1,keyasint"`
	Server     string `cbor:"2,keyasint"`
	Connection uint64 `cbor:"3,keyasint"` // the index of the Connect event
	Rotation   uint64 `cbor:"4,keyasint"` // 1 for the connection's first
	Sealed     string `cbor:"5,keyasint"`
}

// DisconnectBody ends a connection.
type DisconnectBody struct {
	Human  nhi.ID `cbor:"1,keyasint"`
	Server string `cbor:"2,keyasint"`
}

// Kind implements Body.
func (*ConnectBody) Kind() string { return Connect }

// Kind implements Body.
func (*RotateTokensBody) Kind() string { return RotateTokens }

// Kind implements Body.
func (*DisconnectBody) Kind() string { return Disconnect }

// Check implements Body.
func (b *ConnectBody) Check() error { return checkConnection(b.Human, b.Server) }

// Check implements Body.
func (b *RotateTokensBody) Check() error {
	if b.Sealed == "" || len(b.Sealed) > MaxSealedTokens {
		return fmt.Errorf("the encrypted tokens must be 1 to %d bytes", MaxSealedTokens)
	}
	return checkConnection(b.Human, b.Server)
}

// Check implements Body.
func (b *DisconnectBody) Check() error { return checkConnection(b.Human, b.Server) }

func checkConnection(human nhi.ID, server string) error {
	if human.IsZero() {
		return errors.New("the person is missing")
	}
	if server == "" || len(server) > MaxServerName || !visibleASCII(server) {
		return fmt.Errorf("the server's name must be 1 to %d visible ASCII characters", MaxServerName)
	}
	return nil
}

// DecodeConnection is Decode for the kinds of connections.
func DecodeConnection(kind string, raw []byte) (Body, error) {
	return decodeAny(kind, raw, new(ConnectBody), new(RotateTokensBody), new(DisconnectBody))
}

// decodeAny decodes into the one of bodies that has the kind, and checks it.
func decodeAny(kind string, raw []byte, bodies ...Body) (Body, error) {
	for _, b := range bodies {
		if b.Kind() != kind {
			continue
		}
		if err := canon.UnmarshalMax(raw, b, nhi.MaxPayloadBytes); err != nil {
			return nil, fmt.Errorf("decode %s: %w", kind, err)
		}
		return b, b.Check()
	}
	return nil, fmt.Errorf("unknown kind %q", kind)
}
