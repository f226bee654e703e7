package messagepeer

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"testing"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/messaging/ratchet"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/test/lane"
)

func encode(t *testing.T, body kind.Body) []byte {
	t.Helper()
	encoded, err := kind.Encode(body)
	check(t, err)
	return encoded
}

func decode[B kind.Body](t *testing.T, encoded []byte) B {
	t.Helper()
	body, err := kind.Decode[B](encoded)
	check(t, err)
	return body
}

func keysBody(b ratchet.Bundle) kind.KeysBody {
	return kind.KeysBody{Generation: 1, Identity: b.Identity, Signed: kind.Prekey(b.Signed)}
}

// testRatchet connects package ratchet directly to Python.
func testRatchet(t *testing.T, py *python, s scenario) {
	own := ratchet.Secrets{Identity: ratchet.NewSecret(), Signed: ratchet.NewPrekeySecret()}
	ownKeys := encode(t, keysBody(own.Public()))
	published := py.call(t, "publish", nil)
	peer := decode[kind.KeysBody](t, published.Keys)
	opened := kind.Opened{SenderKeys: 1, Generation: 1}

	var session *ratchet.Session
	var err error
	if s.pythonInitiates {
		var prekeys []byte
		if s.oneTime {
			own.OneTime = new(ratchet.NewPrekeySecret())
			prekeys = encode(t, kind.PrekeysBody{Identity: own.Identity.Public(), Keys: []kind.Prekey{kind.Prekey(own.OneTime.Public())}})
			opened.Prekeys, opened.Batch = 2, sha256.Sum256(prekeys)
		}
		py.call(t, "initiate", arguments{"session": 3, "detail": canon.MustMarshal(opened), "keys": ownKeys, "prekeys": prekeys})
	} else {
		bundle := ratchet.Bundle{Identity: peer.Identity, Signed: ratchet.Prekey(peer.Signed)}
		if s.oneTime {
			opened.Prekeys, opened.Batch, opened.Position = 2, sha256.Sum256(published.Prekeys), 1
			bundle.OneTime = new(ratchet.Prekey(decode[kind.PrekeysBody](t, published.Prekeys).Keys[1]))
		}
		session, err = ratchet.Initiate(own.Identity, bundle)
		check(t, err)
	}

	converse(t, s, 300, func(n int, fromPython, lost bool) {
		plaintext, associated := bytes.Repeat([]byte{byte(n)}, n), fmt.Appendf(nil, "message %d", n)
		var got []byte
		if fromPython {
			r := py.call(t, "encrypt", arguments{"plaintext": plaintext, "associated": associated})
			switch {
			case lost:
				return
			case session == nil:
				session, got, err = ratchet.Accept(own, peer.Identity, r.Ciphertext, associated)
			default:
				got, err = session.Decrypt(r.Ciphertext, associated, r.Handshake)
			}
			check(t, err)
		} else {
			var detail []byte
			if len(session.Handshake) > 0 {
				detail = canon.MustMarshal(opened)
			}
			ciphertext, err := session.Encrypt(plaintext, associated)
			if check(t, err); lost {
				return
			}
			got = py.call(t, "decrypt", arguments{"ciphertext": ciphertext, "associated": associated, "detail": detail, "keys": ownKeys}).Plaintext
		}
		if !bytes.Equal(got, plaintext) {
			t.Fatalf("message %d decrypts to %x", n, got)
		}
	})
}

// TestVectorEvents checks the part of the vectors that package ratchet treats as opaque bytes.
func TestVectorEvents(t *testing.T) {
	lane.Reads(t, "messaging/ratchet/testdata")
	file, err := os.ReadFile("../../messaging/ratchet/testdata/python.json")
	check(t, err)
	var vectors []struct {
		Event    struct{ Ledger, Tenant, Agent, Link, Account []byte }
		Messages []struct{ ID, Body, Plaintext, Associated []byte }
	}
	check(t, json.Unmarshal(file, &vectors))
	checked := 0
	for i, v := range vectors {
		for j, m := range v.Messages {
			ev := &nhi.Event{
				LedgerID: nhi.Digest(v.Event.Ledger), Tenant: nhi.ID(v.Event.Tenant), Agent: nhi.ID(v.Event.Agent), ID: [16]byte(m.ID),
				Link: nhi.LinkID(v.Event.Link), Account: nhi.ID(v.Event.Account), Body: m.Body,
			}
			if got := kind.AssociatedData(ev); !bytes.Equal(got, m.Associated) {
				t.Errorf("vector %d, message %d: associated data %x, want %x", i, j, got, m.Associated)
			}
			got, err := decode[kind.Plaintext](t, m.Plaintext).Commitment()
			if want := decode[kind.SendBody](t, m.Body).Commitment; err != nil || got != want {
				t.Errorf("vector %d, message %d: commitment %x (%v), want %x", i, j, got, err, want)
			}
			checked++
		}
	}
	if checked != 4 {
		t.Errorf("checked %d messages, want 4", checked)
	}
}
