package ratchet

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"testing"
)

// vector is a session that the Python peer started. The second and third messages are stored.
type vector struct {
	Initiator, Identity []byte
	Prekeys             []struct{ DH, KEM []byte } // signed, then one-time
	Messages            []struct{ Plaintext, Associated, Ciphertext []byte }
}

func readVectors(t testing.TB) (vectors []vector) {
	t.Helper()
	file, err := os.ReadFile("testdata/python.json")
	check(t, err)
	if check(t, json.Unmarshal(file, &vectors)); len(vectors) != 2 {
		t.Fatalf("got %d vectors, want 2", len(vectors))
	}
	return vectors
}

func (v vector) accept(message, associated []byte) (*Session, []byte, error) {
	prekey := func(i int) PrekeySecret {
		return PrekeySecret{DH: Secret(v.Prekeys[i].DH), KEM: [64]byte(v.Prekeys[i].KEM)}
	}
	own := Secrets{Identity: Secret(v.Identity), Signed: prekey(0)}
	if len(v.Prekeys) > 1 {
		own.OneTime = new(prekey(1))
	}
	return Accept(own, [keySize]byte(v.Initiator), message, associated)
}

// knows reports whether the vector has this message, with or without its handshake.
func (v vector) knows(ciphertext, plaintext, associated []byte) bool {
	for _, m := range v.Messages {
		if bytes.HasSuffix(m.Ciphertext, ciphertext) && bytes.Equal(m.Plaintext, plaintext) && bytes.Equal(m.Associated, associated) {
			return true
		}
	}
	return false
}

func TestPythonVectors(t *testing.T) {
	for i, v := range readVectors(t) {
		first, second := v.Messages[0], v.Messages[1]
		s, got, err := v.accept(first.Ciphertext, first.Associated)
		if err != nil || !bytes.Equal(got, first.Plaintext) {
			t.Fatalf("vector %d, first message: got %x (%v), want %x", i, got, err, first.Plaintext)
		}
		if got, err = s.Decrypt(second.Ciphertext, second.Associated, true); err != nil || !bytes.Equal(got, second.Plaintext) {
			t.Fatalf("vector %d, second message: got %x (%v), want %x", i, got, err, second.Plaintext)
		}
	}
}

func FuzzAccept(f *testing.F) {
	vectors := readVectors(f)
	for i, v := range vectors {
		for _, m := range v.Messages {
			f.Add(uint8(i), m.Ciphertext, m.Associated)
			f.Add(uint8(i), m.Ciphertext[:HandshakeSize], m.Associated)
		}
	}
	f.Fuzz(func(t *testing.T, i uint8, message, associated []byte) {
		v := vectors[int(i)%len(vectors)]
		s, plaintext, err := v.accept(message, associated)
		if err == nil && !v.knows(message, plaintext, associated) || err != nil && (s != nil || plaintext != nil) {
			t.Fatalf("got plaintext %x and error %v", plaintext, err)
		}
	})
}

func FuzzDecrypt(f *testing.F) {
	v := readVectors(f)[0]
	started, _, err := v.accept(v.Messages[0].Ciphertext, v.Messages[0].Associated)
	check(f, err)
	for _, m := range v.Messages {
		f.Add(m.Ciphertext, m.Associated, true)
		f.Add(m.Ciphertext[HandshakeSize:], m.Associated, false)
	}
	f.Fuzz(func(t *testing.T, message, associated []byte, handshake bool) {
		s := *started
		plaintext, err := s.Decrypt(message, associated, handshake)
		if err == nil && !v.knows(message, plaintext, associated) {
			t.Fatalf("decrypted a forged message to %x", plaintext)
		}
		if changed := !reflect.DeepEqual(s, *started); changed != (err == nil) {
			t.Fatalf("session changed: %t; error: %v", changed, err)
		}
	})
}
