package certs

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const domain = "example.org"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newCA(t *testing.T) *spiffe.CA {
	ca, err := spiffe.NewCA(rand.Reader, domain, time.Now())
	must(t, err)
	return ca
}

func newSVID(t *testing.T, ca *spiffe.CA, ttl time.Duration) *spiffe.SVID {
	svid, err := ca.NewSVID(spiffe.Order{Principal: spiffe.SystemPrincipal(domain, spiffe.RoleNode, nhi.ID{1}), TTL: ttl}, time.Now())
	must(t, err)
	return svid
}

// newNode writes the files of a node that holds the CA.
func newNode(t *testing.T, ca *spiffe.CA) Config {
	dir := t.TempDir()
	c := Config{TrustDomain: domain, CADir: filepath.Join(dir, "ca"), TTL: time.Hour, Files: spiffe.Files{
		Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), Bundle: filepath.Join(dir, "bundle.pem"),
	}}
	bundle, err := ca.Bundle()
	must(t, errors.Join(err, SaveCA(c.CADir, ca), newSVID(t, ca, c.TTL).Save(c.Files), bundle.Save(c.Files.Bundle)))
	return c
}

// run calls f until the test ends.
func run(t *testing.T, f func(context.Context) error) {
	done := make(chan error)
	go func() { done <- f(t.Context()) }()
	t.Cleanup(func() { <-done })
}

func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestOpenExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newNode(t, newCA(t))
		advance(2 * time.Hour)
		withoutCA := c
		withoutCA.CADir = ""
		_, err := Open(withoutCA)
		if e, ok := errors.AsType[*spiffe.ExpiredError](err); !ok || e.File != c.Files.Cert {
			t.Errorf("without the CA: got %v, want an error that names the file", err)
		}
		_, err = Open(c)
		must(t, err)
		_, err = Open(withoutCA) // the renewal is on disk
		must(t, err)

		advance(spiffe.CALife)
		if _, err := Open(c); !errors.Is(err, ErrCAExpired) {
			t.Errorf("with an expired CA: got %v", err)
		}
	})
}

// A node with the CA must load a manual renewal, and renew it in time even if it is shorter.
func TestKeeperFollowsManualRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := newCA(t)
		c := newNode(t, ca)
		k, err := Open(c)
		must(t, err)
		run(t, func(ctx context.Context) error { return k.Run(ctx, nil, func(err error) { must(t, err) }) })
		advance(time.Second)
		short := newSVID(t, ca, spiffe.MinTTL)
		must(t, short.Save(c.Files))
		advance(reloadInterval)
		if !k.Source().SVID().Certificate().Equal(short.Certificate()) {
			t.Fatal("the file was not loaded")
		}
		advance(spiffe.MinTTL)
		must(t, k.Source().SVID().CheckExpiry("", time.Now()))
	})
}

func TestApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, next := newNode(t, newCA(t)), newCA(t)
		k, err := Open(c)
		must(t, err)
		run(t, func(ctx context.Context) error { return k.Run(ctx, nil, func(err error) { must(t, err) }) })
		_, key, err := next.PEM()
		must(t, err)
		root := Fingerprint(next.Certificate())
		if k.Apply(Retire, next.Certificate(), nil) == nil {
			t.Fatal("the node retired the CA that it uses")
		}
		// An earlier attempt crashed after it wrote the key.
		must(t, os.WriteFile(filepath.Join(c.CADir, "ca.key.next"), key, 0o600))
		for _, step := range []Step{Add, Activate, Retire} {
			if step.Missing(k.Trust(), root) == "" {
				t.Fatalf("%s is complete before it ran", step)
			}
			for range 2 {
				must(t, k.Apply(step, next.Certificate(), key))
				synctest.Wait()
				restarted, err := Open(c)
				must(t, err)
				if why := step.Missing(k.Trust(), root) + step.Missing(restarted.Trust(), root); why != "" {
					t.Fatalf("after %s the node %s", step, why)
				}
			}
		}
	})
}

func TestSignedRequest(t *testing.T) {
	key, err := nhi.GenerateKey(rand.Reader)
	must(t, err)
	admin, public := Admin{ID: nhi.ID{1}, Key: key, LedgerID: nhi.Digest{2}}, key.Public()
	signer := &registry.Signer{
		Key:      &registry.Key{ID: public.ID(), Suite: public.Suite(), Public: public.Bytes()},
		Identity: &registry.Identity{ID: admin.ID, Type: registry.Admin, Status: registry.Active},
	}
	envelope, err := admin.Sign(KindRenew, []byte("body"), time.Now())
	must(t, err)
	got, err := VerifyRequest(envelope, signer, admin.LedgerID, time.Now())
	if must(t, err); got.Admin != admin.ID || got.Kind != KindRenew || string(got.Body) != "body" {
		t.Errorf("got %+v", got)
	}
	signer.Identity.Status = registry.Suspended
	if _, err := VerifyRequest(envelope, signer, admin.LedgerID, time.Now()); err == nil {
		t.Error("a suspended admin's request was accepted")
	}
}

func TestOutdated(t *testing.T) {
	node := func(ca string, roots ...string) *cretov1.MemberTrust {
		return &cretov1.MemberTrust{Ca: ca, Roots: roots}
	}
	own := &cretov1.MemberTrust{Issuer: "old", Roots: []string{"old", "new"}}
	for name, tt := range map[string]struct {
		nodes []*cretov1.MemberTrust
		want  bool
	}{
		"same state":        {[]*cretov1.MemberTrust{node("old", "new", "old")}, false},
		"new issuer":        {[]*cretov1.MemberTrust{nil, node("new", "old", "new")}, true},
		"other roots":       {[]*cretov1.MemberTrust{node("old", "old")}, true},
		"holders disagree":  {[]*cretov1.MemberTrust{node("new", "old", "new"), node("old", "old", "new")}, false},
		"nobody has the CA": {[]*cretov1.MemberTrust{node("", "new")}, false},
	} {
		if got := Outdated(own, tt.nodes); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// The files are laid out as in a Kubernetes Secret volume: links through a link that is swapped.
func TestKeyPairReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, ca := t.TempDir(), newCA(t)
		mount := func(cert, key []byte) {
			version, err := os.MkdirTemp(dir, "..v")
			must(t, errors.Join(err,
				os.WriteFile(filepath.Join(version, "tls.crt"), cert, 0o440), os.WriteFile(filepath.Join(version, "tls.key"), key, 0o440),
				os.Symlink(version, filepath.Join(dir, "..tmp")), os.Rename(filepath.Join(dir, "..tmp"), filepath.Join(dir, "..data"))))
		}
		pair := func(ttl time.Duration) (cert, key []byte) {
			cert, key, err := newSVID(t, ca, ttl).PEM()
			must(t, err)
			return cert, key
		}
		expiredCert, expiredKey := pair(spiffe.MinTTL)
		advance(time.Hour)
		firstCert, firstKey := pair(0)
		cert, key := pair(0)
		mount(firstCert, firstKey)
		for _, name := range []string{"tls.crt", "tls.key"} {
			must(t, os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
		}
		p, err := OpenKeyPair(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"))
		must(t, err)
		reports := make(chan error, 16)
		run(t, func(ctx context.Context) error { return p.Watch(ctx, func(err error) { reports <- err }) })

		for name, files := range map[string][2][]byte{
			"empty":                  {nil, nil},
			"mismatched key":         {cert, firstKey},
			"truncated certificate":  {cert[:200], key},
			"truncated intermediate": {append(cert[:len(cert):len(cert)], firstCert[:200]...), key},
			"expired":                {expiredCert, expiredKey},
		} {
			mount(files[0], files[1])
			advance(3 * reloadInterval)
			if len(reports) != 1 || <-reports == nil || string(EncodePEM(p.Leaf())) != string(firstCert) {
				t.Fatalf("%s: want one error and the previous certificate", name)
			}
		}
		mount(cert, key)
		advance(reloadInterval)
		if string(EncodePEM(p.Leaf())) != string(cert) {
			t.Error("the new certificate was not loaded")
		}
	})
}
