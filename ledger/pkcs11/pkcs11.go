//go:build pkcs11 && cgo

package pkcs11

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/miekg/pkcs11"

	"github.com/creto-systems/creto/internal/secretfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/ledger/keyring"
)

const (
	nonceSize = 12
	tagBits   = 128
	maxPIN    = 256
	maxSlots  = 64
)

// KEK is an AES key of a token. Safe for concurrent use: calls are one at a time.
type KEK struct {
	cfg Config
	id  keyring.ID

	mu      sync.Mutex
	ctx     *pkcs11.Ctx
	session pkcs11.SessionHandle // guarded by mu, while open
	key     pkcs11.ObjectHandle  // guarded by mu, while open
	open    bool
}

// Open loads the module, opens a session with the token, logs in and finds the key.
func Open(cfg Config) (*KEK, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	k := &KEK{cfg: cfg, ctx: pkcs11.New(cfg.Module)}
	if k.ctx == nil {
		return nil, fmt.Errorf("load pkcs11 module %s: it cannot be opened", cfg.Module)
	}
	// One process initialises a module once; another KEK of it may have done so. Nobody finalises it: that would end the others.
	if err := k.ctx.Initialize(); err != nil && !errors.Is(err, pkcs11.Error(pkcs11.CKR_CRYPTOKI_ALREADY_INITIALIZED)) {
		return nil, fmt.Errorf("initialise pkcs11 module %s: %w", cfg.Module, err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.login(); err != nil {
		return nil, fmt.Errorf("open token %q: %w", cfg.Token, err)
	}
	return k, nil
}

// login opens a session if none is open.
func (k *KEK) login() error {
	if k.open {
		return nil
	}
	slot, err := k.slot()
	if err != nil {
		return err
	}
	pin, err := readPIN(k.cfg.PINFile)
	if err != nil {
		return err
	}
	s, err := k.ctx.OpenSession(slot, pkcs11.CKF_SERIAL_SESSION)
	if err != nil {
		return fmt.Errorf("open session: %w", err)
	}
	err = k.ctx.Login(s, pkcs11.CKU_USER, pin)
	if err != nil && !errors.Is(err, pkcs11.Error(pkcs11.CKR_USER_ALREADY_LOGGED_IN)) {
		return errors.Join(fmt.Errorf("log in: %w", err), k.ctx.CloseSession(s))
	}
	key, id, err := k.find(s)
	if err != nil {
		return errors.Join(err, k.ctx.CloseSession(s))
	}
	want := keyring.NewID("pkcs11", k.cfg.Token, k.cfg.Key, string(id))
	if k.id != (keyring.ID{}) && k.id != want {
		return errors.Join(fmt.Errorf("key %q is another one than before", k.cfg.Key), k.ctx.CloseSession(s))
	}
	k.session, k.key, k.id, k.open = s, key, want, true
	return nil
}

func (k *KEK) slot() (uint, error) {
	slots, err := k.ctx.GetSlotList(true)
	if err != nil {
		return 0, fmt.Errorf("list slots: %w", err)
	}
	found, n := uint(0), 0
	for _, s := range slots[:min(len(slots), maxSlots)] {
		info, err := k.ctx.GetTokenInfo(s)
		if err == nil && info.Label == k.cfg.Token {
			found, n = s, n+1
		}
	}
	if n != 1 {
		return 0, fmt.Errorf("%d tokens have the label", n)
	}
	return found, nil
}

// find returns the one AES key of the label, and its CKA_ID.
func (k *KEK) find(s pkcs11.SessionHandle) (pkcs11.ObjectHandle, []byte, error) {
	err := k.ctx.FindObjectsInit(s, []*pkcs11.Attribute{
		pkcs11.NewAttribute(pkcs11.CKA_CLASS, pkcs11.CKO_SECRET_KEY), pkcs11.NewAttribute(pkcs11.CKA_KEY_TYPE, pkcs11.CKK_AES),
		pkcs11.NewAttribute(pkcs11.CKA_LABEL, k.cfg.Key),
	})
	if err != nil {
		return 0, nil, fmt.Errorf("find key: %w", err)
	}
	found, _, err := k.ctx.FindObjects(s, 2)
	if err := errors.Join(err, k.ctx.FindObjectsFinal(s)); err != nil {
		return 0, nil, fmt.Errorf("find key: %w", err)
	}
	if len(found) != 1 {
		return 0, nil, fmt.Errorf("find key: %d AES keys have the label %q", len(found), k.cfg.Key)
	}
	at, err := k.ctx.GetAttributeValue(s, found[0], []*pkcs11.Attribute{
		pkcs11.NewAttribute(pkcs11.CKA_ID, nil), pkcs11.NewAttribute(pkcs11.CKA_EXTRACTABLE, nil),
	})
	if err != nil {
		return 0, nil, fmt.Errorf("read key's attributes: %w", err)
	}
	if len(at[1].Value) != 1 || at[1].Value[0] != 0 {
		return 0, nil, fmt.Errorf("key %q can be extracted from the token: make it with CKA_EXTRACTABLE false", k.cfg.Key)
	}
	return found[0], at[0].Value, nil
}

// ID is derived from the labels of token and key and from the key's CKA_ID.
func (k *KEK) ID() keyring.ID { return k.id }

// Wrap returns ledger.WrapHeader ‖ nonce ‖ AES-256-GCM.
func (k *KEK) Wrap(key, additional []byte) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var err error
	for range 2 { // the session may have ended
		if err = k.login(); err != nil {
			break
		}
		var sealed []byte
		if sealed, err = k.seal(key, additional); err == nil {
			return append(keyring.WrapHeader(k.id), sealed...), nil
		}
		k.drop()
	}
	return nil, fmt.Errorf("wrap record key: %w: %w", keyring.ErrUnavailable, err)
}

func (k *KEK) seal(plain, additional []byte) ([]byte, error) {
	nonce := make([]byte, nonceSize)
	if _, err := io.ReadFull(rand.Reader, nonce); err != nil {
		return nil, err
	}
	p := pkcs11.NewGCMParams(nonce, additional, tagBits)
	defer p.Free()
	if err := k.ctx.EncryptInit(k.session, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_GCM, p)}, k.key); err != nil {
		return nil, err
	}
	ct, err := k.ctx.Encrypt(k.session, plain)
	if err != nil {
		return nil, err
	}
	// Some modules draw the nonce themselves.
	iv := p.IV()
	if len(iv) != nonceSize {
		return nil, fmt.Errorf("token used a nonce of %d bytes", len(iv))
	}
	return append(bytes.Clone(iv), ct...), nil
}

func (k *KEK) unseal(sealed, additional []byte) ([]byte, error) {
	p := pkcs11.NewGCMParams(sealed[:nonceSize], additional, tagBits)
	defer p.Free()
	if err := k.ctx.DecryptInit(k.session, []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_GCM, p)}, k.key); err != nil {
		return nil, err
	}
	return k.ctx.Decrypt(k.session, sealed[nonceSize:])
}

// Unwrap is the inverse of Wrap.
func (k *KEK) Unwrap(wrapped, additional []byte) ([]byte, error) {
	id, sealed, ok := keyring.WrappedBy(wrapped)
	if !ok || id != k.id || len(sealed) < nonceSize+tagBits/8 {
		return nil, keyring.ErrUnwrap
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.login(); err != nil {
		return nil, fmt.Errorf("unwrap record key: %w: %w", keyring.ErrUnavailable, err)
	}
	plain, err := k.unseal(sealed, additional)
	if err == nil {
		return plain, nil
	}
	// The session may have ended: once more, in another one.
	k.drop()
	if lerr := k.login(); lerr != nil {
		return nil, fmt.Errorf("unwrap record key: %w: %w", keyring.ErrUnavailable, errors.Join(err, lerr))
	}
	if plain, err = k.unseal(sealed, additional); err == nil {
		return plain, nil
	}
	// Modules do not agree on what they say about a tag that does not hold. If the key still opens what it seals, the ciphertext is
	// at fault.
	k.drop()
	if k.works() {
		return nil, keyring.ErrUnwrap
	}
	return nil, fmt.Errorf("unwrap record key: %w: %w", keyring.ErrUnavailable, err)
}

func (k *KEK) works() bool {
	if err := k.login(); err != nil {
		return false
	}
	probe := bytes.Repeat([]byte{1}, 32)
	sealed, err := k.seal(probe, nil)
	if err != nil {
		k.drop()
		return false
	}
	got, err := k.unseal(sealed, nil)
	if err != nil {
		k.drop()
	}
	return err == nil && bytes.Equal(got, probe)
}

// drop ends the session; the next call opens another.
func (k *KEK) drop() {
	if k.open {
		k.open = false
		_ = k.ctx.CloseSession(k.session) // it may be gone already
	}
}

// Close ends the session.
func (k *KEK) Close() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.drop()
	return nil
}

// readPIN reads the PIN, which others must not be able to read.
func readPIN(path string) (string, error) {
	b, err := secretfile.ReadPrefix(path, maxPIN+1, secretfile.Owner)
	if err != nil {
		return "", fmt.Errorf("read pin: %w", err)
	}
	if len(b) <= maxPIN { // a longer file was read only in part
		b = storedtext.Decode(b)
	}
	b = bytes.TrimRight(b, "\r\n")
	if len(b) == 0 || len(b) > maxPIN {
		return "", fmt.Errorf("pin in %s is empty or too long", path)
	}
	return string(b), nil
}
