package session

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/zalando/go-keyring"
)

const (
	keyringService = "creto"
	// keyringTimeout leaves a person time to unlock the keyring.
	keyringTimeout = 30 * time.Second
)

// A Keyring stores short secrets. Get returns [keyring.ErrNotFound] for a missing one.
type Keyring interface {
	Get(service, name string) (string, error)
	Set(service, name, secret string) error
	Delete(service, name string) error
}

// SystemKeyring is the macOS Keychain, the Windows Credential Manager or the D-Bus Secret Service.
type SystemKeyring struct{}

// Get implements [Keyring].
func (SystemKeyring) Get(service, name string) (string, error) { return keyring.Get(service, name) }

// Set implements [Keyring].
func (SystemKeyring) Set(service, name, secret string) error {
	return keyring.Set(service, name, secret)
}

// Delete implements [Keyring].
func (SystemKeyring) Delete(service, name string) error { return keyring.Delete(service, name) }

// HasKeyring reports whether this session can have a keyring that the person can unlock. Without a
// session bus, the D-Bus library would start one.
func HasKeyring(goos string, getenv func(string) string) bool {
	return getenv("SSH_CONNECTION") == "" && (goos == "darwin" || goos == "windows" || getenv("DBUS_SESSION_BUS_ADDRESS") != "")
}

// await limits a keyring call, which cannot be cancelled and can hang on a prompt that nobody sees.
func await(ctx context.Context, call func() (string, error)) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, keyringTimeout, errors.New("it did not answer"))
	defer cancel()
	type result struct {
		secret string
		err    error
	}
	done := make(chan result, 1)
	go func() {
		secret, err := call()
		done <- result{secret, err}
	}()
	select {
	case r := <-done:
		return r.secret, r.err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// createKey puts a new key in the keyring and returns its name. The keyring holds a key that
// encrypts the refresh credential, because a credential can exceed Windows' limit of 2,560 bytes,
// and because a rotated one is then stored in one atomic write.
func (s *Store) createKey(ctx context.Context) (string, error) {
	name, key := "login-"+rand.Text(), make([]byte, 32)
	rand.Read(key) // never fails
	_, err := await(ctx, func() (string, error) { return "", s.Keyring.Set(keyringService, name, hex.EncodeToString(key)) })
	if err == nil {
		_, err = s.cipher(ctx, name) // some keyrings accept a secret that they cannot return
	}
	if err != nil {
		return "", fmt.Errorf("store a key in the keyring: %w", err)
	}
	return name, nil
}

// cipher returns the cipher of a key in the keyring, and remembers it to avoid further prompts.
func (s *Store) cipher(ctx context.Context, name string) (cipher.AEAD, error) {
	if aead, ok := s.ciphers.Load(name); ok {
		return aead.(cipher.AEAD), nil
	}
	if s.Keyring == nil {
		return nil, &Refusal{"your login is protected by a keyring that this session does not use", signInAgain}
	}
	text, err := await(ctx, func() (string, error) { return s.Keyring.Get(keyringService, name) })
	if err != nil && !errors.Is(err, keyring.ErrNotFound) {
		return nil, fmt.Errorf("read the keyring: %w; unlock it, or set CRETO_CREDENTIAL_STORE=file and %s", err, signInAgain)
	}
	key, _ := hex.DecodeString(text)
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, &Refusal{"the keyring no longer has the key of your login", signInAgain}
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err == nil {
		s.ciphers.Store(name, aead)
	}
	return aead, err
}

// deleteKey removes a key whose credential is gone. A key that stays behind protects nothing.
func (s *Store) deleteKey(ctx context.Context, name string) {
	if name != "" && s.Keyring != nil {
		_, _ = await(ctx, func() (string, error) { return "", s.Keyring.Delete(keyringService, name) })
	}
}
