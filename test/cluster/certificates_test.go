package cluster

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

const certificateLifetime = 10 * time.Second

// TestCertificatesUnderLoad runs the documented setup for three certificate lifetimes and then
// replaces its CA. No write may fail.
func TestCertificatesUnderLoad(t *testing.T) {
	lane.E2E(t)
	h := newHarness(t, Options{Raft: patient, Init: func(c *datadir.InitConfig) {
		// The first certificates are past half of their life.
		c.Now, c.TTL, c.RenewalTTL = time.Now().Add(-time.Hour), 90*time.Minute, certificateLifetime
	}})
	// The nodes must not depend on the CA that stays with the admin.
	offlineCA := filepath.Join(h.opt.Dir, "offline-ca")
	h.ok(os.Rename(h.Init.CADir, offlineCA))
	tenant := h.tenant()
	account, err := tenant.Account(t.Context(), "tok", 1<<40)
	h.ok(err)
	load, err := tenant.NewLoad(t.Context(), 2, []nhi.ID{account})
	h.ok(err)
	load.Pause, h.loads = 50*time.Millisecond, append(h.loads, load)
	load.Start(context.WithoutCancel(t.Context()))
	h.more(load, 10, resumeLimit)
	start := time.Now()
	verifyProof := h.saveProof(tenant)

	h.checkAdminRenewal(offlineCA)

	// A node with the CA starts with an expired certificate.
	h.stopUntilExpired(2)
	h.ok(h.StartNode(2))
	h.ok(h.WaitNode(t.Context(), 2))
	h.ok(h.Healthy(t.Context(), 2))

	// A node without the CA names the file and the command.
	h.stopUntilExpired(2)
	dir := h.Nodes[2].Dir
	h.ok(os.RemoveAll(filepath.Join(dir, datadir.CADir)))
	api, err := h.ports.Take()
	h.ok(err)
	h.editConfig(2, func(c *datadir.Config) { c.CADir = "" })
	svid := filepath.Join(dir, datadir.SVIDDir)
	h.cli(1, []string{"server", "--dir", dir}, svid+"/cert.pem expired at", "creto cluster renew "+svid+" --ca-dir")
	h.cli(0, []string{"cluster", "renew", svid, "--ca-dir", offlineCA})

	h.eventually("three lifetimes", func() error {
		for i := range 2 {
			if cert := h.nodeCertificate(i); cert.NotBefore.Before(start.Add(3*certificateLifetime - certificateLifetime/2)) {
				return fmt.Errorf("node %d has a certificate from %v", i, cert.NotBefore)
			}
		}
		if time.Since(start) < 3*certificateLifetime {
			return errors.New("too early")
		}
		return nil
	})
	h.more(load, 10, resumeLimit)

	// Node 2 is down when the replacement begins.
	newCA, oldAdmin := filepath.Join(h.opt.Dir, "new-ca"), h.copyAdmin("old-admin")
	step := func(code int, name string, want ...string) {
		t.Helper()
		args := []string{"cluster", "ca", name, "--ca-dir", newCA, "--as", h.Init.AdminKey, "--timeout", "30s"}
		h.cli(code, append(args, h.Operator(0)...), want...)
	}
	step(1, "add", "creto cluster ca create")
	step(0, "create")
	step(2, "activate", "does not have the new CA")
	step(2, "retire", "`creto cluster ca add`")
	step(6, "add", h.Nodes[2].ID.String()+" is unreachable")
	step(2, "activate", "nothing was changed", "--force")
	rotateAPICertificate := h.serveOwnCertificate(2, api)
	h.ok(h.StartNode(2))
	h.ok(h.WaitNode(t.Context(), 2))
	h.awaitCaughtUp(2)
	step(0, "add", newCA+"/bundle.pem")
	step(2, "retire", "nothing was changed", "old CA")
	step(0, "activate", "renewed your certificate")
	step(0, "activate")
	h.cli(1, append([]string{"doctor"}, h.Operator(0)...), "ca retire --ca-dir NEW") // 1: the API certificate lasts a day
	bothRoots := filepath.Join(oldAdmin, "bundle.pem")
	h.ok(exec.Command("cp", h.Init.AdminSVID.Bundle, bothRoots).Run())
	h.cli(0, h.as(oldAdmin, "cluster", "status"))
	h.cli(2, h.as(oldAdmin, "cluster", "ca", "retire", "--ca-dir", newCA, "--as", h.Init.AdminKey), "your own certificate")
	step(0, "retire")
	step(0, "retire")
	h.cli(6, h.as(oldAdmin, "cluster", "status", "--timeout", "1s"))
	h.cli(0, []string{"cluster", "renew", oldAdmin, "--ca-dir", newCA})
	h.cli(0, h.as(oldAdmin, "cluster", "status"))
	// The retired CA is refused, although this admin's bundle still has it.
	createAdmin := []string{"admin", "create", "--out", filepath.Join(h.opt.Dir, "admin2"), "--plain", "--as", h.Init.AdminKey, "--ca-dir"}
	h.cli(1, h.as(oldAdmin, append(createAdmin, offlineCA)...), "not in the trust bundle of the cluster")
	h.cli(0, h.as(oldAdmin, append(createAdmin, newCA)...))
	h.cli(1, []string{"cluster", "renew", oldAdmin, "--ca-dir", offlineCA, "--replace-ca"}, "probably retired")
	h.cli(2, h.as(oldAdmin, "cluster", "ca", "add", "--ca-dir", offlineCA, "--as", h.Init.AdminKey), "probably retired")
	if _, err := os.Stat(filepath.Join(dir, datadir.CADir)); err == nil {
		t.Error("the node without a CA received one")
	}
	rotateAPICertificate()

	// A restarted node uses the new CA.
	h.ok(h.Healthy(t.Context(), 2))
	h.killFollower(1)
	h.ok(h.StartNode(1))
	h.ok(h.WaitNode(t.Context(), 1))
	h.more(load, 10, resumeLimit)
	verifyProof()
	if n, err := load.Failed(); n > 0 {
		t.Errorf("%d of %d writes failed, the last with: %v", n, load.Count(), err)
	}
	t.Logf("%d writes", load.Count())
	h.end()
}

// cli runs a command, and checks its exit code and that its output contains each string.
func (h *harness) cli(code int, args []string, want ...string) string {
	h.t.Helper()
	out, err := h.CLI(h.t.Context(), args...)
	got := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got, err = exit.ExitCode(), nil
	}
	if h.ok(err); got != code {
		h.t.Fatalf("exit code %d, want %d", got, code)
	}
	for _, s := range want {
		if !strings.Contains(out, s) {
			h.t.Fatalf("the output does not contain %q", s)
		}
	}
	return out
}

// as adds the flags that connect with the certificate in dir.
func (h *harness) as(dir string, args ...string) []string {
	f := datadir.SVIDFiles(dir)
	return append(args, "--addr", h.Nodes[0].GRPC, "--ca", f.Bundle, "--cert", f.Cert, "--key", f.Key)
}

func (h *harness) eventually(what string, check func() error) {
	h.t.Helper()
	h.ok(Eventually(h.t.Context(), 2*time.Minute, what, func(context.Context) error { return check() }))
}

// awaitCaughtUp waits until a node has applied what node 0 has now. After a long outage, the leader
// can take seconds to resume replication, and the node cannot check an admin's signature until then.
func (h *harness) awaitCaughtUp(i int) {
	h.t.Helper()
	current, err := h.Status(h.t.Context(), 0)
	h.ok(err)
	h.eventually("the node to catch up", func() error {
		s, err := h.Status(h.t.Context(), i)
		if err == nil && s.GetAppliedIndex() < current.GetAppliedIndex() {
			err = fmt.Errorf("node %d has applied %d of %d", i, s.GetAppliedIndex(), current.GetAppliedIndex())
		}
		return err
	})
}

func (h *harness) copyAdmin(name string) string {
	dir := filepath.Join(h.opt.Dir, name)
	h.ok(exec.Command("cp", "-a", filepath.Dir(h.Init.AdminKey), dir).Run())
	return dir
}

func (h *harness) nodeCertificate(i int) (cert *x509.Certificate) {
	h.t.Helper()
	h.eventually("a complete SVID", func() error {
		svid, err := spiffe.LoadSVID(datadir.SVIDFiles(filepath.Join(h.Nodes[i].Dir, datadir.SVIDDir)))
		if err == nil {
			cert = svid.Certificate()
		}
		return err
	})
	return cert
}

// killFollower moves the leadership away from a node and kills it. With patient timers, an election
// can take longer than the SDK retries, which would fail a write whatever the certificates are.
func (h *harness) killFollower(i int) {
	h.t.Helper()
	h.drain(i)
	h.ok(h.Kill(i))
}

func (h *harness) stopUntilExpired(i int) {
	h.killFollower(i)
	expires := h.nodeCertificate(i).NotAfter
	h.eventually("expiry", func() error {
		if !time.Now().After(expires) {
			return fmt.Errorf("valid until %v", expires)
		}
		return nil
	})
}

func (h *harness) editConfig(i int, edit func(*datadir.Config)) {
	path := filepath.Join(h.Nodes[i].Dir, datadir.ConfigFile)
	cfg, err := datadir.LoadConfig(path)
	h.ok(err)
	edit(cfg)
	text, err := cfg.YAML()
	h.ok(err)
	h.ok(os.WriteFile(path, text, 0o600))
}

// checkAdminRenewal covers an admin certificate that is past half of its life, and an expired one.
func (h *harness) checkAdminRenewal(ca string) {
	manual, expired := h.copyAdmin("manual-admin"), h.copyAdmin("expired-admin")
	h.cli(0, h.as(manual, "cluster", "status"), "warning: certificate "+manual+"/cert.pem expires in 2", "creto cluster renew "+manual)
	h.cli(0, []string{"cluster", "renew", manual, "--addr", h.Nodes[1].GRPC})
	h.cli(0, append([]string{"cluster", "token", "--as", h.Init.AdminKey}, h.Operator(0)...), "renewed certificate", "89 minutes")
	for _, dir := range []string{manual, filepath.Dir(h.Init.AdminKey)} {
		if out := h.cli(0, h.as(dir, "cluster", "status")); strings.Contains(out, "warning") {
			h.t.Errorf("%s was not renewed", dir)
		}
	}

	_, err := datadir.RenewSVID(ca, expired, spiffe.MinTTL, time.Now().Add(-30*time.Minute))
	h.ok(err)
	h.cli(1, h.as(expired, "cluster", "status"), expired+"/cert.pem expired at", "creto cluster renew "+expired+" --ca-dir")
}

// saveProof saves the proof of an event. The returned function verifies it with the cluster's
// current trust file.
func (h *harness) saveProof(tenant *Tenant) (verify func()) {
	token, proof := filepath.Join(h.opt.Dir, "token"), filepath.Join(h.opt.Dir, "proof")
	h.ok(os.WriteFile(token, []byte(tenant.Token), 0o600))
	client := []string{"--addr", h.Nodes[0].GRPC, "--ca", h.Init.AdminSVID.Bundle, "--tenant", tenant.ID.String(), "--token-file", token}
	h.cli(0, append([]string{"ledger", "proof", "1", "--out", proof}, client...))
	return func() {
		trust := filepath.Join(h.opt.Dir, "trust.txt")
		h.cli(0, append([]string{"ledger", "trust", "--out", trust}, client...))
		h.cli(0, []string{"verify", proof, "--trust", trust})
	}
}

// serveOwnCertificate configures api_tls on a stopped node. The returned function checks the served
// certificate, replaces it and waits for the new one.
func (h *harness) serveOwnCertificate(i int, addr string) (rotate func()) {
	files := datadir.SVIDFiles(h.t.TempDir())
	issue := func() *x509.CertPool {
		ca, err := spiffe.NewCA(rand.Reader, "example.org", time.Now())
		h.ok(err)
		order := spiffe.Order{Principal: spiffe.SystemPrincipal("example.org", spiffe.RoleNode, h.Nodes[i].ID), DNSNames: []string{"api.example.org"}}
		svid, err := ca.NewSVID(order, time.Now())
		h.ok(err)
		h.ok(svid.Save(files))
		roots := x509.NewCertPool()
		roots.AddCert(ca.Certificate())
		return roots
	}
	awaitServed := func(roots *x509.CertPool) {
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "api.example.org"}}}
		h.eventually("the API's certificate", func() error {
			resp, err := client.Get("https://" + addr + "/v1/openapi.json")
			if err == nil && resp.Body.Close() == nil && resp.StatusCode != http.StatusOK {
				return errors.New(resp.Status)
			}
			return err
		})
	}
	first := issue()
	h.editConfig(i, func(c *datadir.Config) {
		c.Listen.API, c.APITLS = addr, datadir.APITLSConfig{Cert: files.Cert, Key: files.Key}
	})
	return func() {
		awaitServed(first)
		awaitServed(issue())
	}
}
