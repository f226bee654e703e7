package server

import (
	"context"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

func (c *cluster) certAdmin() certs.Admin {
	return certs.Admin{ID: c.Admin, Key: c.AdminKey, LedgerID: c.Servers()[0].LedgerID()}
}

func (c *cluster) adminRequest(kind string, body []byte) *cretov1.Envelope {
	c.t.Helper()
	return c.signRequest(c.certAdmin(), kind, body, time.Now())
}

func (c *cluster) signRequest(a certs.Admin, kind string, body []byte, at time.Time) *cretov1.Envelope {
	c.t.Helper()
	envelope, err := a.Sign(kind, body, at)
	if err != nil {
		c.t.Fatal(err)
	}
	return envelope
}

func TestReplaceCA(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1, edit: func(_ int, c *datadir.Config, _ *Options) { c.Certificates.ShareCA = true }})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, admin := c.Servers()[0], c.dial(0, "", true)
	service := cretov1.NewCertificateServiceClient(admin)
	ca, err := spiffe.NewCA(rand.Reader, "dev.creto.internal", time.Now())
	must(err)
	cert, key, err := ca.PEM()
	must(err)
	root := certs.Fingerprint(ca.Certificate())
	change := func(step certs.Step, key []byte) error {
		return second(service.ChangeCA(t.Context(), &cretov1.ChangeCARequest{Envelope: c.adminRequest(string(step), cert), CaKey: key}))
	}
	await := func(step certs.Step) {
		eventually(t, "every member completes "+string(step), func() bool {
			resp, err := service.GetCAStatus(t.Context(), &cretov1.GetCAStatusRequest{})
			return err == nil && len(resp.GetMembers()) == 2 && len(step.Pending(resp.GetMembers(), root, false)) == 0
		})
		method := strings.Join([]string{cretov1.CertificateService_ChangeCA_FullMethodName, string(step), root}, "/")
		if acts := c.acts(admin, method); len(acts) != 1 || acts[0].By != c.Admin {
			t.Errorf("%s is logged as %v, want once by the admin", step, acts)
		}
	}

	// An admin certificate without a fresh signature of an admin changes nothing.
	stranger, err := nhi.GenerateKey(rand.Reader)
	must(err)
	add := string(certs.Add)
	forged := c.adminRequest(add, cert)
	forged.Signature[0] ^= 1
	for name, envelope := range map[string]*cretov1.Envelope{
		"unknown key":    c.signRequest(certs.Admin{ID: c.Admin, Key: stranger, LedgerID: s.LedgerID()}, add, cert, time.Now()),
		"node key":       c.signRequest(certs.Admin{ID: s.ID(), Key: s.identity.Key, LedgerID: s.LedgerID()}, add, cert, time.Now()),
		"another ledger": c.signRequest(certs.Admin{ID: c.Admin, Key: c.AdminKey, LedgerID: nhi.Digest{1}}, add, cert, time.Now()),
		"old request":    c.signRequest(c.certAdmin(), add, cert, time.Now().Add(-time.Hour)),
		"bad signature":  forged,
	} {
		c.wantCode(name, second(service.ChangeCA(t.Context(), &cretov1.ChangeCARequest{Envelope: envelope})), codes.PermissionDenied)
	}
	c.wantCode("no signature", second(service.RenewAdmin(t.Context(), &cretov1.RenewAdminRequest{})), codes.InvalidArgument)
	c.wantCode("not a root", second(service.ChangeCA(t.Context(), &cretov1.ChangeCARequest{Envelope: c.adminRequest(add, key)})), codes.InvalidArgument)
	if n := len(s.source.Bundle().Roots()); n != 1 {
		t.Fatalf("refused requests left %d roots", n)
	}

	bundle, err := os.ReadFile(c.AdminSVID.Bundle)
	must(err)
	joined := c.join(admin, &JoinConfig{Addr: s.GRPCAddr(), Bundle: bundle, Dir: filepath.Join(t.TempDir(), "s"), Role: "sandbox"})
	if _, err := os.Stat(filepath.Join(joined.Dir, datadir.CADir)); err == nil {
		t.Error("the sandbox node received the CA")
	}
	must(change(certs.Add, nil))
	c.wantCode("activate while the sandbox node is down", change(certs.Activate, key), codes.AlreadyExists)

	files := datadir.SVIDFiles(filepath.Join(joined.Dir, datadir.SVIDDir))
	source, err := spiffe.OpenSource(time.Now, "dev.creto.internal", files)
	must(err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() {
		done <- KeepSVID(ctx, source, files, func() []string { return []string{s.GRPCAddr()} }, func(error) {})
	}()
	defer func() { cancel(); <-done }()
	await(certs.Add)
	c.wantCode("activate without the key", change(certs.Activate, nil), codes.AlreadyExists)
	must(change(certs.Activate, key))
	await(certs.Activate)

	// A voter that joins now gets the new CA.
	voter := c.join(admin, &JoinConfig{
		Addr: s.GRPCAddr(), Bundle: s.source.Bundle().PEM(), Dir: filepath.Join(t.TempDir(), "v"),
		Node: datadir.Config{Listen: datadir.ListenConfig{Peer: "127.0.0.1:0", GRPC: "127.0.0.1:0"}},
	})
	held, err := spiffe.LoadCA(filepath.Join(voter.Dir, datadir.CADir), rand.Reader)
	if must(err); !held.Certificate().Equal(ca.Certificate()) {
		t.Error("the new voter has the old CA")
	}
}
