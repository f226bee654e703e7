package launch

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/session"
	"github.com/creto-systems/creto/internal/pemfile"
	"github.com/creto-systems/creto/oversight/hook"
)

// minServedClaude is the oldest Claude Code that was tested to block a call if its HTTP hook fails.
var minServedClaude = []int{2, 1, 358}

const extraRoots = "NODE_EXTRA_CA_CERTS"

// httpHookVariables turn off Claude Code's check of the hook's certificate, or withhold its key.
var httpHookVariables = []string{"NODE_TLS_REJECT_UNAUTHORIZED", "CLAUDE_CODE_SUBPROCESS_ENV_SCRUB"}

// recordAttended saves a variable that Claude Code gives only to command hooks.
var recordAttended = handler{
	Type: "command", Timeout: 60, OnFailure: "continue",
	Command: `printf %s "$` + hook.AttendedVariable + `" >"$CRETO_HOOK_DIR/$CLAUDE_CODE_SESSION_ID" || true`,
}

// hindersHTTPHook includes Claude Code's own sandbox, which sends HTTP hooks through its proxy.
func (s claudeSettings) hindersHTTPHook() bool {
	return s.HookURLs != nil || s.HookVariables != nil || s.Sandbox["enabled"] == true || s.Env[extraRoots] != nil ||
		slices.ContainsFunc(httpHookVariables, func(name string) bool { return s.Env[name] != nil })
}

// canServeHook reports whether the program is known to reach an HTTP hook, and to fail closed.
func (c *Command) canServeHook(ctx context.Context, settings []claudeSettings) bool {
	if runtime.GOOS != "linux" || c.isWrapped("claude") ||
		slices.ContainsFunc(httpHookVariables, func(name string) bool { return c.Env[name] != "" }) {
		return false
	}
	// Local settings can also be at the root of the worktree or of the main checkout.
	roots := output(ctx, nil, "git", "rev-parse", "--show-toplevel", "--git-common-dir")
	for root := range strings.SplitSeq(roots, "\n") {
		local, err := readClaudeSettings(filepath.Join(strings.TrimSuffix(root, ".git"), ".claude", "settings.local.json"))
		if err != nil {
			return false
		}
		settings = append(settings, local...)
	}
	if slices.ContainsFunc(settings, claudeSettings.hindersHTTPHook) {
		return false
	}
	v := make([]int, 3)
	_, err := fmt.Sscanf(output(ctx, c.environ(), c.Args[0], "--version"), "%d.%d.%d (Claude Code)", &v[0], &v[1], &v[2])
	c.servedHook.Version = fmt.Sprintf("%d.%d.%d", v[0], v[1], v[2])
	return err == nil && slices.Compare(v, minServedClaude) >= 0
}

// serveHook serves the hook on loopback until this process ends, and changes h to call it. With TLS,
// neither a proxy nor the port's next owner can allow a call. After an error, h is unchanged.
func (c *Command) serveHook(ctx context.Context, h *handler) (err error) {
	var roots []byte
	if file := c.Env[extraRoots]; file != "" {
		if roots, err = pemfile.Read(file); err != nil {
			return fmt.Errorf("read %s: %w", extraRoots, err)
		}
	}
	c.hookDir = filepath.Join(c.servedHook.StateDir, "run-"+rand.Text())
	if err := os.MkdirAll(c.hookDir, 0o700); err != nil {
		return err
	}
	listener, err := session.ListenLoopback(ctx)
	if err != nil {
		return err
	}
	ip := listener.Addr().(*net.TCPAddr).IP
	cert, err := selfSigned(ip)
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	bundle, key := filepath.Join(c.hookDir, "roots.pem"), rand.Text()
	roots = append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}), roots...)
	if err := os.WriteFile(bundle, roots, 0o600); err != nil {
		return errors.Join(err, listener.Close())
	}
	server := &http.Server{
		Handler:           &hook.LocalServer{Hook: c.servedHook, Key: key, SessionDir: c.hookDir},
		TLSConfig:         &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS12},
		ReadHeaderTimeout: 30 * time.Second, ErrorLog: log.New(io.Discard, "", 0),
	}
	go server.ServeTLS(listener, "", "") //nolint:errcheck // without it, the client blocks every call

	c.bypassProxy(ip.String())
	// The key is in a variable because other users can read arguments.
	c.Env[extraRoots], c.Env["CRETO_HOOK_DIR"], c.Env["CRETO_HOOK_KEY"] = bundle, c.hookDir, key
	h.Type, h.Command, h.URL = "http", "", "https://"+listener.Addr().String()+"/claude"
	h.Headers, h.Variables = map[string]string{hook.KeyHeader: "$CRETO_HOOK_KEY"}, []string{"CRETO_HOOK_KEY"}
	return nil
}
