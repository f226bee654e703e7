//go:build pkcs11 && cgo

package pkcs11_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	p11 "github.com/miekg/pkcs11"

	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/pkcs11"
	"github.com/creto-systems/creto/test/lane"
)

const pin = "1234"

// softhsm makes a token with SoftHSM and returns its configuration, for a key that makeKey makes.
func softhsm(t *testing.T) pkcs11.Config {
	t.Helper()
	var module string
	for _, p := range []string{"/usr/lib/softhsm/libsofthsm2.so", "/usr/lib64/pkcs11/libsofthsm2.so", "/opt/homebrew/lib/softhsm/libsofthsm2.so"} {
		if _, err := os.Stat(p); err == nil {
			module = p
		}
	}
	tool, err := exec.LookPath("softhsm2-util")
	if err != nil || module == "" {
		lane.Missing(t, "SoftHSM is not installed (Debian: softhsm2)")
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "tokens"), 0o700); err != nil {
		t.Fatal(err)
	}
	conf := filepath.Join(dir, "softhsm2.conf")
	if err := os.WriteFile(conf, fmt.Appendf(nil, "directories.tokendir = %s\nobjectstore.backend = file\nlog.level = ERROR\n", filepath.Join(dir, "tokens")), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SOFTHSM2_CONF", conf)
	cmd := exec.CommandContext(t.Context(), tool, "--init-token", "--free", "--label", "creto", "--pin", pin, "--so-pin", "5678")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("init token: %v\n%s", err, out)
	}
	pinFile := filepath.Join(dir, "pin")
	if err := os.WriteFile(pinFile, []byte(pin+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return pkcs11.Config{Module: module, Token: "creto", Key: "kek", PINFile: pinFile}
}

// token is a session of the tests' own.
type token struct {
	ctx *p11.Ctx
	s   p11.SessionHandle
}

func login(t *testing.T, cfg pkcs11.Config) *token {
	t.Helper()
	ctx := p11.New(cfg.Module)
	if err := ctx.Initialize(); err != nil && !errors.Is(err, p11.Error(p11.CKR_CRYPTOKI_ALREADY_INITIALIZED)) {
		t.Fatal(err)
	}
	slots, err := ctx.GetSlotList(true)
	if err != nil {
		t.Fatal(err)
	}
	for _, slot := range slots {
		if info, err := ctx.GetTokenInfo(slot); err != nil || info.Label != cfg.Token {
			continue
		}
		s, err := ctx.OpenSession(slot, p11.CKF_SERIAL_SESSION|p11.CKF_RW_SESSION)
		if err != nil {
			t.Fatal(err)
		}
		if err := ctx.Login(s, p11.CKU_USER, pin); err != nil && !errors.Is(err, p11.Error(p11.CKR_USER_ALREADY_LOGGED_IN)) {
			t.Fatal(err)
		}
		return &token{ctx, s}
	}
	t.Fatal("no token")
	return nil
}

func (k *token) makeKey(t *testing.T, label string, id byte, extractable bool) p11.ObjectHandle {
	t.Helper()
	h, err := k.ctx.GenerateKey(k.s, []*p11.Mechanism{p11.NewMechanism(p11.CKM_AES_KEY_GEN, nil)}, []*p11.Attribute{
		p11.NewAttribute(p11.CKA_LABEL, label), p11.NewAttribute(p11.CKA_ID, []byte{id}), p11.NewAttribute(p11.CKA_VALUE_LEN, 32),
		p11.NewAttribute(p11.CKA_TOKEN, true), p11.NewAttribute(p11.CKA_ENCRYPT, true), p11.NewAttribute(p11.CKA_DECRYPT, true),
		p11.NewAttribute(p11.CKA_SENSITIVE, true), p11.NewAttribute(p11.CKA_EXTRACTABLE, extractable),
	})
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestKEK(t *testing.T) {
	lane.System(t)
	cfg := softhsm(t)
	if _, err := pkcs11.Open(cfg); err == nil {
		t.Error("a key that is not there: got no error")
	}
	tok := login(t, cfg)
	tok.makeKey(t, "kek", 1, false)
	tok.makeKey(t, "next", 2, false)
	tok.makeKey(t, "soft", 3, true)
	tok.makeKey(t, "twice", 4, false)
	tok.makeKey(t, "twice", 5, false)
	for _, key := range []string{"soft", "twice"} {
		c := cfg
		c.Key = key
		if _, err := pkcs11.Open(c); err == nil {
			t.Errorf("key %q: got no error", key)
		}
	}
	k, err := pkcs11.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	next := cfg
	next.Key = "next"
	other, err := pkcs11.Open(next)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if k.ID() == other.ID() {
		t.Error("two keys have one id")
	}
	key, ctx := bytes.Repeat([]byte{7}, 32), []byte("ledger, tenant, digest")
	w, err := k.Wrap(key, ctx)
	if err != nil {
		t.Fatal(err)
	}
	if id, _, ok := keyring.WrappedBy(w); !ok || id != k.ID() || len(w) > 256 || bytes.Contains(w, key) {
		t.Errorf("wrapped: got %d bytes by %s", len(w), id)
	}
	if got, err := k.Unwrap(w, ctx); err != nil || !bytes.Equal(got, key) {
		t.Errorf("unwrap: got %x, %v", got, err)
	}
	if again, err := k.Wrap(key, ctx); err != nil || bytes.Equal(again, w) {
		t.Errorf("a nonce came twice: %v", err)
	}
	if _, err := other.Unwrap(w, ctx); !errors.Is(err, keyring.ErrUnwrap) {
		t.Errorf("unwrap under another key: got %v, want ErrUnwrap", err)
	}
	if _, err := k.Unwrap(w, []byte("another tenant")); !errors.Is(err, keyring.ErrUnwrap) {
		t.Errorf("unwrap in another context: got %v, want ErrUnwrap", err)
	}
	for _, i := range []int{0, 5, 10, 25, len(w) - 1} {
		bad := bytes.Clone(w)
		bad[i] ^= 1
		if _, err := k.Unwrap(bad, ctx); !errors.Is(err, keyring.ErrUnwrap) {
			t.Errorf("byte %d changed: got %v, want ErrUnwrap", i, err)
		}
	}
	// A ring of both rotates like any other.
	ring, err := keyring.New(func() (keyring.ID, bool) { return other.ID(), true }, k, other)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := ring.Unwrap(w, ctx); err != nil || !bytes.Equal(got, key) {
		t.Errorf("ring: got %x, %v", got, err)
	}
	// Sessions end; the token is not lost for it.
	slots, err := tok.ctx.GetSlotList(true)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range slots {
		if err := tok.ctx.CloseAllSessions(s); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := k.Unwrap(w, ctx); err != nil || !bytes.Equal(got, key) {
		t.Errorf("unwrap in another session: got %x, %v", got, err)
	}
	// A key that is gone is not a ciphertext that is wrong.
	tok = login(t, cfg)
	err = tok.ctx.FindObjectsInit(tok.s, []*p11.Attribute{p11.NewAttribute(p11.CKA_LABEL, "kek")})
	if err != nil {
		t.Fatal(err)
	}
	hs, _, err := tok.ctx.FindObjects(tok.s, 1)
	if err := errors.Join(err, tok.ctx.FindObjectsFinal(tok.s)); err != nil || len(hs) != 1 {
		t.Fatal(err)
	}
	if err := tok.ctx.DestroyObject(tok.s, hs[0]); err != nil {
		t.Fatal(err)
	}
	if _, err := k.Unwrap(w, ctx); !errors.Is(err, keyring.ErrUnavailable) {
		t.Errorf("unwrap without the key: got %v, want ErrUnavailable", err)
	}
}
