package mailbox

import (
	"bytes"
	"encoding/binary"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/creto-systems/creto/messaging/ratchet"
	"github.com/creto-systems/creto/nhi"
)

// AroundCommit passes each commit of the store to fn.
func (m *Mailbox) AroundCommit(fn func(commit func() error) error) {
	m.store.commit = func(tx *bbolt.Tx) error { return fn(tx.Commit) }
}

// Contents is what a thief learns from a store and its key.
type Contents struct {
	Sealed, Plain [][]byte // all rows but the header

	Sessions map[uint64]*ratchet.Session // nil for a drained session
	Sending  map[nhi.ID]uint64           // session by peer
	Signed   []ratchet.Secrets
	OneTime  []*ratchet.PrekeySecret
}

// Contents reads the whole store.
func (m *Mailbox) Contents(tb testing.TB) *Contents {
	tb.Helper()
	if err := m.store.acquire(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	defer m.store.release()
	c := &Contents{Sessions: make(map[uint64]*ratchet.Session), Sending: make(map[nhi.ID]uint64)}
	if err := m.store.view(func(t *txn) {
		t.fail(t.tx.ForEach(func(bucket []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(key, sealed []byte) error {
				if !bytes.Equal(key, keyHeader) {
					c.Sealed, c.Plain = append(c.Sealed, bytes.Clone(sealed)), append(c.Plain, t.unseal(string(bucket), key, sealed))
				}
				return nil
			})
		}))
		each(t, bucketSessions, func(key []byte, s session) bool {
			c.Sessions[binary.BigEndian.Uint64(key)] = s.Ratchet
			return true
		})
		each(t, bucketPeers, func(key []byte, p peer) bool {
			c.Sending[nhi.ID(key)] = p.Session
			return true
		})
		each(t, bucketPrekeys, func(_ []byte, batch []oneTimePrekey) bool {
			for _, p := range batch {
				if p.Secret != nil {
					c.OneTime = append(c.OneTime, p.Secret)
				}
			}
			return true
		})
		own, _ := get[identity](t, bucketMeta, keyIdentity)
		for _, s := range own.Signed {
			c.Signed = append(c.Signed, ratchet.Secrets{Identity: s.Identity, Signed: s.Secret})
		}
	}); err != nil {
		tb.Fatal(err)
	}
	return c
}
