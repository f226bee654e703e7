package passphrase

import (
	"bytes"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"hash/crc32"
	"strings"
	"testing"
)

// vector is "a secret" under "correct horse", written with Python's hashlib and cryptography.
const vector = `-----BEGIN CRETO ENCRYPTED FILE-----
AQAAA+gAAQIDBAUGBwgJCgsMDQ4PEBESExQVFhcYGRobHB0eHwABAgMEBQYHCAkK
C5j66p4iTXXXZI9aKKkjklutDijUEr+FXP9WNwo=
-----END CRETO ENCRYPTED FILE-----
`

func answer(s string) func() (string, error) { return func() (string, error) { return s, nil } }

// edited returns the vector with other bytes, and with a new checksum if fixSum is set.
func edited(fixSum bool, edit func(b []byte)) string {
	block, _ := pem.Decode([]byte(vector))
	b, end := block.Bytes, len(block.Bytes)-crc32.Size
	if edit(b); fixSum {
		binary.BigEndian.PutUint32(b[end:], crc32.ChecksumIEEE(b[:end]))
	}
	return string(pem.EncodeToMemory(block))
}

func TestDecryptPBKDF2(t *testing.T) {
	rounds := func(n uint32) string {
		return edited(true, func(b []byte) { binary.BigEndian.PutUint32(b[1:], n) })
	}
	for _, tt := range []struct {
		name, file, passphrase string
		want                   error
	}{
		{"vector", vector, "correct horse", nil},
		{"CRLF", strings.ReplaceAll(vector, "\n", "\r\n"), "correct horse", nil},
		{"wrong passphrase", vector, "battery staple", ErrWrong},
		{"empty passphrase", vector, "", ErrEmpty},
		{"flipped bit", edited(false, func(b []byte) { b[headerSize+14] ^= 1 }), "correct horse", ErrDamaged},
		{"forged ciphertext", edited(true, func(b []byte) { b[headerSize+14] ^= 1 }), "correct horse", ErrWrong},
		{"too few iterations", rounds(minIterations - 1), "correct horse", ErrDamaged},
		{"too many iterations", rounds(maxIterations + 1), "correct horse", ErrDamaged},
		{"truncated", vector[:100], "correct horse", ErrDamaged},
		{"trailing text", vector + "x", "correct horse", ErrDamaged},
		{"after a damaged block", vector[:60] + "\n" + vector, "correct horse", ErrDamaged},
		{"other file", "{}", "correct horse", ErrNotEncrypted},
	} {
		got, err := Decrypt([]byte(tt.file), answer(tt.passphrase))
		if !errors.Is(err, tt.want) || err == nil && string(got) != "a secret" {
			t.Errorf("%s: got %q, %v, want the error %v", tt.name, got, err, tt.want)
		}
	}
	_, err := Decrypt([]byte(edited(true, func(b []byte) { b[0]++ })), nil)
	if err == nil || !strings.Contains(err.Error(), "needs a newer version") {
		t.Errorf("version 2: got %v, want advice to upgrade", err)
	}
}

func TestConvert(t *testing.T) {
	old, err := Encrypt([]byte("a secret"), "pw", 4)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Convert(old, answer("other")); !errors.Is(err, ErrWrong) {
		t.Errorf("another passphrase: got %v, want %v", err, ErrWrong)
	}
	file, err := Convert(old, answer("pw"))
	if err != nil || !bytes.HasPrefix(file, []byte(pbkdf2Header)) {
		t.Fatalf("got %q, %v, want a PBKDF2 file", file, err)
	}
	if got, err := Decrypt(file, answer("pw")); err != nil || string(got) != "a secret" {
		t.Errorf("got %q, %v, want the content", got, err)
	}
}

func FuzzParsePBKDF2(f *testing.F) {
	block, _ := pem.Decode([]byte(vector))
	f.Add([]byte(vector))
	f.Add(block.Bytes[:len(block.Bytes)-crc32.Size])
	f.Fuzz(func(t *testing.T, b []byte) {
		summed := binary.BigEndian.AppendUint32(bytes.Clone(b), crc32.ChecksumIEEE(b))
		for _, file := range [][]byte{b, pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: summed})} {
			open, err := parsePBKDF2(file)
			if err != nil {
				continue
			}
			block, _ := pem.Decode(file)
			if n := binary.BigEndian.Uint32(block.Bytes[1:]); n > maxIterations {
				t.Fatalf("accepted %d iterations", n)
			} else if n > 2*minIterations {
				continue
			}
			if _, err := open("battery staple"); !errors.Is(err, ErrWrong) {
				t.Fatalf("got %v, want %v", err, ErrWrong)
			}
		}
	})
}
