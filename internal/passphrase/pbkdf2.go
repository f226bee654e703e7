package passphrase

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"hash/crc32"
)

// A PBKDF2 file is one PEM block of
//
//	version (1) ‖ iterations (4) ‖ salt (32) ‖ nonce (12) ‖ ciphertext ‖ tag (16) ‖ CRC-32 (4)
//
// The first three fields are the additional data. The CRC tells damage from a wrong passphrase.
const (
	pemType      = "CRETO ENCRYPTED FILE"
	pbkdf2Header = "-----BEGIN " + pemType + "-----"

	version    = 1
	saltOffset = 1 + 4
	headerSize = saltOffset + 32
	minSize    = headerSize + 12 + 16 + crc32.Size

	iterations    = 600_000
	minIterations = 1000       // NIST SP 800-132
	maxIterations = 10_000_000 // bounds the cost of a file that somebody else wrote
)

func encryptPBKDF2(plain []byte, passphrase string, iterations uint32) ([]byte, error) {
	header := make([]byte, headerSize)
	header[0] = version
	binary.BigEndian.PutUint32(header[1:], iterations)
	rand.Read(header[saltOffset:]) // never fails
	aead, err := deriveCipher(header, passphrase)
	if err != nil {
		return nil, err
	}
	b := aead.Seal(bytes.Clone(header), nil, plain, header)
	b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
	return pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: b}), nil
}

// parsePBKDF2 returns the function that decrypts a file.
func parsePBKDF2(file []byte) (func(passphrase string) ([]byte, error), error) {
	// Decode would skip a damaged block and return the next.
	block, rest := pem.Decode(file)
	if block == nil || block.Type != pemType || len(block.Headers) > 0 || len(rest) > 0 ||
		bytes.Count(file, []byte("-----BEGIN")) != 1 || len(block.Bytes) < minSize {
		return nil, ErrDamaged
	}
	end := len(block.Bytes) - crc32.Size
	b, sum := block.Bytes[:end], binary.BigEndian.Uint32(block.Bytes[end:])
	switch n := binary.BigEndian.Uint32(b[1:]); {
	case crc32.ChecksumIEEE(b) != sum:
		return nil, fmt.Errorf("%w: its checksum does not match", ErrDamaged)
	case b[0] != version:
		return nil, fmt.Errorf("encrypted file of version %d needs a newer version of Creto", b[0])
	case n < minIterations || n > maxIterations:
		return nil, fmt.Errorf("%w: it asks for %d iterations, want %d to %d", ErrDamaged, n, minIterations, maxIterations)
	}
	header, sealed := b[:headerSize], b[headerSize:]
	return func(passphrase string) ([]byte, error) {
		aead, err := deriveCipher(header, passphrase)
		if err != nil {
			return nil, err
		}
		plain, err := aead.Open(nil, nil, sealed, header)
		if err != nil {
			return nil, ErrWrong
		}
		return plain, nil
	}, nil
}

// deriveCipher returns AES-256-GCM under the key that PBKDF2-HMAC-SHA-256 derives for a header.
func deriveCipher(header []byte, passphrase string) (cipher.AEAD, error) {
	key, err := pbkdf2.Key(sha256.New, passphrase, header[saltOffset:], int(binary.BigEndian.Uint32(header[1:])), 32)
	if err != nil {
		return nil, err
	}
	defer clear(key)
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
