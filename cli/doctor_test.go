package cli

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/doctor"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// TestDoctor breaks one cluster step by step.
func TestDoctor(t *testing.T) {
	lane.Integration(t)
	d, err := server.StartDev(t.Context(), server.DevConfig{Dir: filepath.Join(t.TempDir(), "d"), Version: "test"})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	defer d.Close()
	var addrs []string
	for _, s := range d.Servers() {
		addrs = append(addrs, s.GRPCAddr())
	}
	vars := map[string]string{"CRETO_ADDR": addrs[0], "CRETO_CA": d.AdminSVID.Bundle, "CRETO_CERT": d.AdminSVID.Cert, "CRETO_KEY": d.AdminSVID.Key}

	// want waits until the doctor exits with code and has a finding that contains each text.
	want := func(code int, args []string, texts ...string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
			got, out, stderr := runApp(t, vars, append([]string{"doctor", "-o", "json"}, args...)...)
			var report struct{ Findings []doctor.Finding }
			if err := json.Unmarshal([]byte(out), &report); err != nil {
				t.Fatalf("got %q and %q: %v", out, stderr, err)
			}
			var lines string
			for _, f := range report.Findings {
				lines += strings.Join(strings.Fields(strings.Join([]string{string(f.Level), f.Check, f.Addr, f.Message, f.Fix}, " ")), " ") + "\n"
			}
			if got == code && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(lines, text) }) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("got exit code %d and\n%swant %d and %q", got, lines, code, texts)
			}
		}
	}
	dir := func(n string) []string { return []string{"--dir", filepath.Join(d.Dir, "node"+n)} }
	expire := func(svid string) {
		t.Helper()
		path := datadir.SVIDFiles(svid).Cert
		ca, err := tls.LoadX509KeyPair(filepath.Join(d.CADir, "ca.pem"), filepath.Join(d.CADir, "ca.key"))
		must(err)
		chain, err := doctor.ReadCertificates(path)
		must(err)
		cert := chain[0]
		cert.NotBefore, cert.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
		der, err := x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey)
		must(err)
		must(os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	}

	// One address leads to every node.
	want(exit.OK, nil, "ok quorum", "ok disk "+addrs[1], "ok certificate "+addrs[2], "ok client", "ok ca", "ok renewal", "warning backup")
	want(exit.Local, []string{"--strict"}, "warning backup")
	want(exit.OK, dir("1"), "ok node running", "ok certificate")

	if _, table, _ := runApp(t, vars, "doctor"); !strings.Contains(table, "fix: set `backup.dir`") || !strings.Contains(table, "\nWARN ") {
		t.Errorf("got table\n%s", table)
	}

	// A monitoring certificate can run the cluster's checks, but not the tenant's.
	ca, err := spiffe.LoadCA(d.CADir, rand.Reader)
	must(err)
	monitor, _, err := datadir.IssueSVID(d.CADir, filepath.Join(t.TempDir(), "monitor"),
		spiffe.SystemPrincipal(ca.TrustDomain(), spiffe.RoleMonitor, nhi.ID{1}), 20*24*time.Hour, time.Now())
	must(err)
	asMonitor := []string{"--cert", monitor.Cert, "--key", monitor.Key}
	want(exit.OK, asMonitor, "ok quorum", "ok disk "+addrs[1], "warning client your monitoring certificate", "creto setup FILE --monitor DIR")
	_, table, _ := runApp(t, vars, append([]string{"doctor", "--tenant", d.Tenant.String()}, asMonitor...)...)
	if !strings.Contains(table, "\nSKIP ") || !strings.HasSuffix(table, "\nfailures: 0, warnings: 2, skipped: 1\n") {
		t.Errorf("got table\n%s", table)
	}

	must(d.StopNode(2))
	want(exit.Local, nil, "failure node "+addrs[2]+" does not respond", "warning quorum")
	want(exit.OK, dir("3"), "warning node is not running", "ok certificate", "ok disk", "ok data not checked: this command does not read")

	// Every fault in a directory is reported at once.
	third := dir("3")[1]
	expire(filepath.Join(third, datadir.SVIDDir))
	must(os.WriteFile(filepath.Join(third, "raft", "QUARANTINE.json"), nil, 0o600))
	config, err := os.ReadFile(filepath.Join(third, datadir.ConfigFile))
	must(err)
	must(os.WriteFile(filepath.Join(third, datadir.ConfigFile), append(config, "backup: {dir: missing}\napi_tls: {cert: svid/cert.pem, key: svid/key.pem}\n"...), 0o600))
	want(exit.Local, dir("3"), "failure certificate the node certificate expired", "creto cluster renew "+third,
		"failure disk the node found corrupt data", "if this is the only node", "missing does not exist", "failure api_tls the API certificate expired")
	must(os.WriteFile(filepath.Join(third, datadir.ConfigFile), []byte("lisen: {}"), 0o600))
	want(exit.Local, dir("3"), "failure config", "lisen")

	must(d.StopNode(1))
	want(exit.Local, nil, "failure quorum no leader", "failure node "+addrs[1], "ok disk "+addrs[0])

	// With an expired admin certificate, only the directory can be checked.
	expire(filepath.Dir(d.AdminSVID.Cert))
	want(exit.Local, nil, "failure client your certificate "+d.AdminSVID.Cert+" expired", "ok certificate "+addrs[0])
	want(exit.Local, dir("1"), "failure quorum no leader")

	must(d.StopNode(0))
	want(exit.Unavailable, nil, "failure node "+addrs[0], "follow docs/runbooks/restore.md")
}
