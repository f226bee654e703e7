package signin

import (
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	// maxClientTokens is how many tokens of one MCP client are valid at once. Several processes can
	// share a sign-in, so a refresh does not end the previous token.
	maxClientTokens = 8

	timerClient = "signin.client" // Ref is the row's key
)

// Client is the sign-in of an MCP client, which is for one server.
type Client struct {
	Login     nhi.Digest   `cbor:"1,keyasint"`
	Server    string       `cbor:"2,keyasint"`
	Since     int64        `cbor:"3,keyasint"` // ns
	Refreshed int64        `cbor:"4,keyasint"` // ns, of the latest token
	Tokens    []nhi.Digest `cbor:"5,keyasint"` // the latest ones, oldest first
}

func clientPrefix(human nhi.ID) []byte { return append([]byte("c"), human[:]...) }

func clientKey(human nhi.ID, login nhi.Digest) []byte {
	return append(clientPrefix(human), login[:]...)
}

// Clients returns the MCP clients that are signed in as a person.
func Clients(v ledger.View, human nhi.ID) (clients []*Client) {
	var keys [][]byte
	v.Scan(TableSignIn, clientPrefix(human), nil, false, func(key, _ []byte) bool {
		keys = append(keys, slices.Clone(key))
		return true
	})
	for _, key := range keys {
		clients = append(clients, getRow[Client](v, key))
	}
	return clients
}

// recordClient adds to d what lists a new token under its MCP client.
func recordClient(v ledger.View, at ledger.Stamp, b *kind.TokenBody, d *ledger.Decision) {
	key := clientKey(b.Human, b.Login)
	c := getRow[Client](v, key)
	if c.Since == 0 {
		c.Login, c.Server, c.Since = b.Login, b.Server, at.Time
		d.Timers = append(d.Timers, ledger.Timer{Due: at.Time + int64(endedLoginRetention), Name: timerClient, Ref: key})
	}
	if len(c.Tokens) == maxClientTokens {
		d.Writes, c.Tokens = append(d.Writes, endShortTokens(v, at, c.Tokens[:1])...), c.Tokens[1:]
	}
	c.Refreshed, c.Tokens = at.Time, append(c.Tokens, b.Token)
	d.Writes = append(d.Writes, setRow(key, c))
}

// endClient returns the writes that end the tokens of a login, if it is an MCP client's.
func endClient(v ledger.View, at ledger.Stamp, human nhi.ID, login nhi.Digest) []ledger.Write {
	key := clientKey(human, login)
	c := getRow[Client](v, key)
	if c.Since == 0 {
		return nil
	}
	return append(endShortTokens(v, at, c.Tokens), ledger.Write{Table: TableSignIn, Key: key, Delete: true})
}

func endShortTokens(v ledger.View, at ledger.Stamp, tokens []nhi.Digest) (writes []ledger.Write) {
	for _, id := range tokens {
		writes = append(writes, ledger.RegistryWrites(registry.EndShortToken(ledger.RegistryEnv(v, at.Time), id)...)...)
	}
	return writes
}

// expireClient forgets a client once its last refresh credential has expired.
func expireClient(v ledger.View, t ledger.Timer, at ledger.Stamp) ledger.Decision {
	if t.Due = getRow[Client](v, t.Ref).Refreshed + int64(endedLoginRetention); t.Due > at.Time {
		return ledger.Decision{Timers: []ledger.Timer{t}}
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: TableSignIn, Key: t.Ref, Delete: true}}}
}
