//go:build linux

package clients

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/lane"
)

// A build is one of the two binaries, with its environment.
type build struct {
	name, bin string
	env       []string
}

func (b build) command(g *gateway, args ...string) *exec.Cmd {
	cmd := exec.Command(b.bin, args...)
	cmd.Dir, cmd.Env = g.dir, append(g.command().Env, b.env...)
	return cmd
}

// fails checks that a command fails with an exit code and a message.
func (b build) fails(t *testing.T, g *gateway, code int, want string, args ...string) {
	t.Helper()
	cmd := b.command(g, args...)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), want) {
		t.Errorf("%s: got exit code %d and\n%s\nwant %d and %q", cmd, got, out, code, want)
	}
}

// startFIPSTeam starts the FIPS build's cluster, gateway and console in FIPS 140-only mode.
func startFIPSTeam(t *testing.T) (m *team, fips, ordinary build) {
	fips = build{"fips", devtest.FIPSBinary(t), []string{"GODEBUG=fips140=only"}}
	upstream, err := provider.Start(provider.Options{Key: providerKey})
	check(t, err)
	t.Cleanup(upstream.Close)
	g := newGateway(t, provider.PriceList())
	ordinary = build{name: "ordinary", bin: g.bin}
	g.bin, g.config.Env = fips.bin, fips.env
	keyFile := filepath.Join(g.dir, "secret")
	check(t, os.WriteFile(keyFile, []byte(providerKey), 0o600))
	g.startCluster(t, "--upstream", upstream.URL, "--upstream-key-file", keyFile)
	ada := g.inviteApprover(t, "ada")
	m = newTeam(t, g, upstream, "ada")
	m.ada = ada
	return m, fips, ordinary
}

// switchTo restarts the cluster on its data with another build.
func (m *team) switchTo(t *testing.T, b build) {
	m.config.Bin, m.config.Env = b.bin, b.env
	m.restart(t)
	m.url = m.dev.Ready.InferenceURL
}

// callModel makes a call with a prompt that is long enough to be hashed, and returns its ID.
func (g *gateway) callModel(t *testing.T, key string) string {
	t.Helper()
	body := marshal(t, prompt("chat", "plain", provider.Small, strings.Repeat("word ", 4000), 50).Params)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, g.url+"/chat/completions", strings.NewReader(body))
	check(t, err)
	req.Header.Set("Authorization", "Bearer "+key)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("got %s, %v\n%s", resp.Status, err, text)
	}
	return resp.Header.Get("Creto-Call-Id")
}

// TestFIPSEvidence has the builds take turns on one data directory. Each makes a model call and an
// approval with sealed arguments, and both verify the evidence.
func TestFIPSEvidence(t *testing.T) {
	lane.Long(t)
	m, fips, ordinary := startFIPSTeam(t)
	g := m.gateway
	var agent struct{ Token string }
	check(t, json.Unmarshal(output(t, fips.command(g, "agent", "create", "bot", "--budget", "5USD/day", "--supervised", "-o", "json")), &agent))
	var requests []string
	for round, b := range []build{fips, ordinary, fips} {
		if round > 0 {
			m.switchTo(t, b)
		}
		prefix := strconv.Itoa(round) + "-" + b.name
		files := []string{prefix + ".creto-call", prefix + ".creto-backup"}
		output(t, b.command(g, "inference", "proof", g.callModel(t, agent.Token), "--wait", "1m", "--out", files[0]))
		output(t, b.command(g, "cluster", "backup", "--out", files[1]))

		request := strings.TrimSpace(string(output(t, b.command(g, "approval", "request", "tool.Bash", "account:bot", "--agent", "bot",
			"--params", `{"command": "git push `+prefix+`"}`, "-q"))))
		if round == 0 {
			contains(t, "the approver's page", m.ada.decide(t, request, url.Values{"choice": {"approve"}}), "git push "+prefix)
			output(t, b.command(g, "approval", "claim", request, "--agent", "bot"))
			for _, page := range []string{"", "/approvals", "/agents"} {
				m.ada.browser.Get(t, m.ada.pages+page)
			}
		}
		requests = append(requests, request)
		// This build opens what the other one sealed.
		for _, r := range requests {
			contains(t, "the request", string(output(t, b.command(g, "approval", "show", r))), "git push ")
			files = append(files, prefix+"-"+r+".creto-approval")
			output(t, b.command(g, "approval", "evidence", r, "--out", files[len(files)-1]))
		}
		for _, verifier := range []build{fips, ordinary} {
			output(t, verifier.command(g, append([]string{"verify", "--trust", m.trust}, files...)...))
		}
	}
}

func TestFIPSKeyFiles(t *testing.T) {
	lane.Long(t)
	m, fips, ordinary := startFIPSTeam(t)
	g := m.gateway
	rotate := func(file string) []string {
		return []string{"key", "rotate", file, "--passphrase-file", "secret", "--timeout", "5m"} // includes scrypt
	}
	output(t, fips.command(g, "identity", "create", "--type", "human", "--name", "grace", "--out", "grace.key", "--passphrase-file", "secret"))
	output(t, ordinary.command(g, rotate("grace.key")...)) // reads PBKDF2 and writes age
	fips.fails(t, g, 1, "age encryption is not available in the FIPS build; convert the file", rotate("grace.key")...)
	convert := []string{"key", "convert", "grace.key", "new.key", "--passphrase-file", "secret"}
	output(t, ordinary.command(g, convert...))
	ordinary.fails(t, g, 1, "new.key already exists", convert...)
	output(t, fips.command(g, rotate("new.key")...))
}

func TestFIPSRefusals(t *testing.T) {
	lane.Long(t)
	m, fips, ordinary := startFIPSTeam(t)
	g := m.gateway
	const suite, refusal = "mldsa87-ed448", "signature suite mldsa87-ed448 is not available in the FIPS build"
	output(t, fips.command(g, "agent", "create", "bot"))
	fips.fails(t, g, 1, "encrypted messaging (X25519) is not available in the FIPS build", "message", "init", "--agent", "bot")
	create := []string{"identity", "create", "--out", "strong.key", "--plain", "--suite", suite}
	fips.fails(t, g, 1, refusal, create...)
	// The nodes refuse what an ordinary client asks for.
	ordinary.fails(t, g, 2, refusal, create...)
	ordinary.fails(t, g, 2, refusal, "key", "rotate", "bot", "--suite", suite)
	ordinary.fails(t, g, 2, refusal, "tenant", "create", "--dir", "other", "--plain", "--suite", suite)
	ordinary.fails(t, g, 2, refusal, "suite", "retire", "mldsa65-ed25519", "--new-keys-only")

	// FIPS nodes that inherit such a key refuse its events, and keep running. An event that the key
	// had signed before would stop their audit.
	m.switchTo(t, ordinary)
	output(t, ordinary.command(g, "agent", "create", "strong", "--suite", suite))
	m.switchTo(t, fips)
	use := []string{"usage", "add", "tokens=1", "--agent", "strong", "-q"}
	ordinary.fails(t, g, 2, refusal, use...)
	output(t, fips.command(g, "usage", "add", "tokens=1", "--agent", "bot"))

	// An ordinary cluster's evidence under that suite is neither accepted nor called forged.
	m.switchTo(t, ordinary)
	index := strings.TrimSpace(string(output(t, ordinary.command(g, use...))))
	output(t, ordinary.command(g, "ledger", "proof", index, "--out", "strong.creto-proof"))
	output(t, ordinary.command(g, "verify", "strong.creto-proof", "--trust", m.trust))
	fips.fails(t, g, 14, "verify it with the ordinary build", "verify", "strong.creto-proof", "--trust", m.trust)
	fips.fails(t, g, 1, refusal, use...)
}
