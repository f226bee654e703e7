//go:build linux

package ocsf

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// TestRsyslog runs rsyslog with the configuration of docs/guides/siem.md, and kills it while it has
// unread events.
func TestRsyslog(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "docs/guides/siem.md")
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	rsyslogd := lane.Program(t, "rsyslogd")
	if drivers, _ := filepath.Glob("/usr/lib/*/rsyslog/lmnsd_gtls.so"); len(drivers) == 0 {
		lane.Missing(t, "the package rsyslog-gnutls is not installed")
	}
	dir, port := t.TempDir(), ports.Block(t)+1
	output, configFile := filepath.Join(dir, "creto.jsonl"), filepath.Join(dir, "rsyslog.conf")
	cert, key := selfSigned(t, "siem.example.org")
	cfg := SyslogConfig{Addr: fmt.Sprint("127.0.0.1:", port), Cursor: filepath.Join(dir, "cursor"), Tenant: tenant, CAFile: cert, Logf: t.Logf}
	cfg.CertFile, cfg.KeyFile = selfSigned(t, "forwarder.example.org")
	strangerCert, strangerKey := selfSigned(t, "stranger.example.org")
	cas := filepath.Join(dir, "ca.pem")
	must(t, os.WriteFile(cas, append(readFile(t, cfg.CertFile), readFile(t, strangerCert)...), 0o600))

	guide := regexp.MustCompile("(?s)```text\n(global.*?)```").FindSubmatch(readFile(t, "../../docs/guides/siem.md"))
	config := strings.NewReplacer("/etc/rsyslog.d/ca.pem", cas, "/etc/rsyslog.d/siem.pem", cert, "/etc/rsyslog.d/siem.key", key,
		`port="6514"`, fmt.Sprintf(`address="127.0.0.1" port="%d"`, port), "/var/log/creto.jsonl", output).Replace(string(guide[1]))
	if !strings.Contains(config, "127.0.0.1") || strings.Contains(config, "/var/log") {
		t.Fatalf("the guide's configuration was not confined to loopback and %s:\n%s", dir, config)
	}
	must(t, os.WriteFile(configFile, []byte(config), 0o600))

	eventually := func(what string, ok func() bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("timed out waiting until %s", what)
			}
		}
	}
	start := func() *exec.Cmd {
		cmd := exec.Command(rsyslogd, "-n", "-f", configFile, "-i", "NONE")
		cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
		must(t, cmd.Start())
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		eventually("rsyslog listens", func() bool {
			conn, err := net.Dial("tcp", cfg.Addr)
			return err == nil && conn.Close() == nil
		})
		return cmd
	}
	stored := func(want []byte) {
		t.Helper()
		eventually("rsyslog has stored the events", func() bool {
			info, err := os.Stat(output)
			return err == nil && info.Size() >= int64(len(want))
		})
		if got := readFile(t, output); !bytes.Equal(got, want) {
			t.Fatalf("got %d bytes ending in %q, want %d", len(got), got[max(0, len(got)-300):], len(want))
		}
	}

	server := start()
	stranger := cfg
	stranger.CertFile, stranger.KeyFile = strangerCert, strangerKey
	if _, err := OpenSyslog(t.Context(), stranger); !errors.Is(err, ErrConnect) {
		t.Errorf("with a certificate for another name: got %v", err)
	}
	s, err := OpenSyslog(t.Context(), cfg)
	must(t, err)
	defer s.Close()
	must(t, deliver(t, s, 1000))
	stored(lines(t, 0, 1000))

	add := func(e *Event) {
		_, err := s.add(t.Context(), e)
		must(t, err)
	}
	add(usage(t, 1000))
	stored(lines(t, 0, 1001))
	must(t, server.Process.Signal(syscall.SIGSTOP))
	_, err = syscall.Wait4(server.Process.Pid, nil, syscall.WUNTRACED, nil)
	must(t, err)
	add(usage(t, 1001))
	add(large(t, 1002))
	must(t, server.Process.Kill())
	_ = server.Wait() // reports the kill
	start()
	must(t, s.commit(t.Context()))
	truncated, err := large(t, 1002).encode(maxMessage)
	must(t, err)
	stored(bytes.Join([][]byte{lines(t, 0, 1001), lines(t, 1000, 1002), truncated, []byte("\n")}, nil))
}
