//go:build pkcs11 && cgo

package server

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	p11 "github.com/miekg/pkcs11"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// TestRestoreWithPKCS11: the key never leaves the token; the new nodes get its label and the PIN.
func TestRestoreWithPKCS11(t *testing.T) {
	lane.System(t)
	const module, pin = "/usr/lib/softhsm/libsofthsm2.so", "1234"
	tool, err := exec.LookPath("softhsm2-util")
	if _, serr := os.Stat(module); err != nil || serr != nil {
		lane.Missing(t, "SoftHSM is not installed (Debian: softhsm2)")
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "tokens"), 0o700); err != nil {
		t.Fatal(err)
	}
	conf := filepath.Join(dir, "softhsm2.conf")
	text := fmt.Sprintf("directories.tokendir = %s\nobjectstore.backend = file\nlog.level = ERROR\n", filepath.Join(dir, "tokens"))
	for path, content := range map[string]string{conf: text, filepath.Join(dir, "pin"): pin + "\n"} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("SOFTHSM2_CONF", conf)
	if out, err := exec.CommandContext(t.Context(), tool, "--init-token", "--free", "--label", "creto", "--pin", pin, "--so-pin", "5678").CombinedOutput(); err != nil {
		t.Fatalf("init token: %v\n%s", err, out)
	}
	makeTokenKey(t, module, pin)
	restoresWith(t, dir, []datadir.KEKConfig{{PKCS11: &datadir.PKCS11KEKConfig{Module: module, Token: "creto", Key: "kek", PINFile: "pin"}}})
}

// makeTokenKey makes the AES key "kek" in the token "creto".
func makeTokenKey(t *testing.T, module, pin string) {
	t.Helper()
	ctx := p11.New(module)
	if err := ctx.Initialize(); err != nil {
		t.Fatal(err)
	}
	slots, err := ctx.GetSlotList(true)
	if err != nil {
		t.Fatal(err)
	}
	for _, slot := range slots {
		if info, err := ctx.GetTokenInfo(slot); err != nil || info.Label != "creto" {
			continue
		}
		s, err := ctx.OpenSession(slot, p11.CKF_SERIAL_SESSION|p11.CKF_RW_SESSION)
		if err == nil {
			err = ctx.Login(s, p11.CKU_USER, pin)
		}
		if err == nil {
			_, err = ctx.GenerateKey(s, []*p11.Mechanism{p11.NewMechanism(p11.CKM_AES_KEY_GEN, nil)}, []*p11.Attribute{
				p11.NewAttribute(p11.CKA_LABEL, "kek"), p11.NewAttribute(p11.CKA_ID, []byte{1}), p11.NewAttribute(p11.CKA_VALUE_LEN, 32),
				p11.NewAttribute(p11.CKA_TOKEN, true), p11.NewAttribute(p11.CKA_ENCRYPT, true), p11.NewAttribute(p11.CKA_DECRYPT, true),
				p11.NewAttribute(p11.CKA_SENSITIVE, true), p11.NewAttribute(p11.CKA_EXTRACTABLE, false),
			})
		}
		if err == nil {
			err = ctx.Logout(s)
		}
		if err == nil {
			err = ctx.CloseSession(s)
		}
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatal("no token")
}
