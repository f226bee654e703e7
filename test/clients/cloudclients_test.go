//go:build linux

package clients

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/cloud"
	"github.com/creto-systems/creto/test/lane"
)

// A cloudClient is a function of testdata/clouds.py, and the platform that serves its model.
type cloudClient struct{ name, platform, model string }

var (
	boto3Converse = cloudClient{"boto3-converse", provider.Bedrock, provider.BedrockClaudeARN}
	cloudClients  = []cloudClient{
		{"boto3-converse", provider.Bedrock, provider.BedrockGlobalClaude},
		{"boto3-invoke", provider.Bedrock, provider.BedrockClaude},
		{"anthropic-bedrock", provider.Bedrock, provider.BedrockClaudeARN},
		{"anthropic-bedrock", provider.Vertex, provider.VertexClaude},
		{"anthropic-vertex", provider.Vertex, provider.VertexClaude},
		{"anthropic-vertex", provider.Bedrock, provider.BedrockClaude},
		{"anthropic-plain", provider.Bedrock, provider.BedrockClaude},
		{"anthropic-plain", provider.Vertex, provider.VertexClaude},
		{"genai-developer", provider.GeminiAPI, provider.Gemini},
		{"genai-developer", provider.Vertex, provider.Gemini},
		{"genai-vertex", provider.Vertex, provider.Gemini},
		{"genai-vertex", provider.GeminiAPI, provider.Gemini},
		{"openai-chat", provider.Azure, provider.GPT},
		{"openai-responses", provider.Azure, provider.GPT},
	}
)

// TestBoto3 is the gate's part of TestCloudClients.
func TestBoto3(t *testing.T) {
	lane.System(t)
	installed(t, "CRETO_MODEL_CLIENTS", "python/boto3")
	if !isolated(t) {
		return
	}
	t.Run("creto", boto3Converse.testThroughGateway)
	t.Run("direct", boto3Converse.testDirect)
}

// TestCloudClients runs a streamed tool session with each cloud's Python clients, through a gateway
// that has no static key.
func TestCloudClients(t *testing.T) {
	lane.Long(t)
	installed(t, "CRETO_MODEL_CLIENTS", "python/boto3")
	if !isolated(t) {
		return
	}
	for _, c := range cloudClients {
		t.Run(c.name+"/"+c.platform+"/creto", c.testThroughGateway)
		if c.platform == provider.Bedrock && (strings.HasPrefix(c.name, "boto3") || c.name == "anthropic-bedrock") {
			t.Run(c.name+"/"+c.platform+"/direct", c.testDirect)
		}
	}
	t.Run("fallback", testFallbackAcrossClouds)
	for _, c := range []cloudClient{
		boto3Converse, {"genai-vertex", provider.Vertex, provider.Gemini}, {"openai-chat", provider.Azure, provider.GPT},
	} {
		t.Run("no-credentials/"+c.platform, c.testCredentialFailure)
	}
}

func readFileTool(body []byte, file string) provider.Script {
	if !bytes.Contains(body, []byte("read_file")) {
		return provider.Script{}
	}
	return provider.Script{Tool: "read_file", Arguments: fmt.Sprintf(`{"name":%q}`, file)}
}

func (c cloudClient) run(t *testing.T, s *cloudSession, env []string) ([]byte, error) {
	t.Helper()
	script, err := filepath.Abs("testdata/clouds.py")
	check(t, err)
	env = append(env, "PYTHONPATH="+installed(t, "CRETO_MODEL_CLIENTS", "python"), "AWS_DEFAULT_REGION="+cloud.AWSRegion)
	return s.command(t, t.TempDir(), []string{pythonInterpreter(t), "-S", script, c.name, c.model}, env).CombinedOutput()
}

// pythonInterpreter returns Python's own path. A version manager's shim does not work in an empty
// environment.
func pythonInterpreter(t *testing.T) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), lane.Program(t, "python3"), "-S", "-c", "import sys; print(sys.executable)")
	return string(bytes.TrimSpace(output(t, cmd)))
}

// cloudEnv returns the variables that send every client to a gateway.
func cloudEnv(t *testing.T, g *gateway) []string {
	t.Helper()
	origin := strings.TrimSuffix(g.url, "/v1")
	// boto3 sends a bearer token only over HTTPS, so it gets a proxy that ends TLS.
	target, err := url.Parse(origin)
	check(t, err)
	front := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(target))
	t.Cleanup(front.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	check(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o600))
	return []string{
		"AWS_ENDPOINT_URL_BEDROCK_RUNTIME=" + front.URL, "AWS_CA_BUNDLE=" + ca,
		"ANTHROPIC_BEDROCK_BASE_URL=" + origin, "AWS_BEARER_TOKEN_BEDROCK=" + g.key,
		"ANTHROPIC_BASE_URL=" + origin, "ANTHROPIC_VERTEX_BASE_URL=" + g.url, "ANTHROPIC_API_KEY=" + g.key,
		"GOOGLE_GEMINI_BASE_URL=" + origin, "GOOGLE_VERTEX_BASE_URL=" + origin, "GEMINI_API_KEY=" + g.key,
		"OPENAI_BASE_URL=" + g.url, "OPENAI_API_KEY=" + g.key,
	}
}

func (c cloudClient) testThroughGateway(t *testing.T) {
	t.Parallel()
	s := startCloudSession(t, scenario{}, readFileTool)
	g, _ := s.startGateway(t, s.deployment(c.platform))
	out, err := c.run(t, s, cloudEnv(t, g))
	s.checkFinished(t, out, err)
	for _, r := range s.checkCloud(t, g) {
		if r.reserved.Estimated {
			t.Errorf("call %s is an estimate, want a guaranteed bound: %+v", r.id, r.reserved)
		}
	}

	output(t, g.command("budget", "set", "bot", "0.01USD/day"))
	before := s.upstream.Bill().Total
	if out, err := c.run(t, s, cloudEnv(t, g)); err == nil || !bytes.Contains(out, []byte("0.01 USD/day")) {
		t.Errorf("got exit %v, want a failure that names the budget:\n%s", err, out)
	}
	if got := s.upstream.Bill().Total; got != before {
		t.Errorf("the bill grew from %d to %d after the budget was exhausted", before, got)
	}
}

// testDirect checks the fakes against botocore: its signatures, its STS client and its decoder of
// event streams.
func (c cloudClient) testDirect(t *testing.T) {
	t.Parallel()
	s := startCloudSession(t, scenario{}, readFileTool)
	out, err := c.run(t, s, append(s.cloud.Env(), "AWS_ENDPOINT_URL_BEDROCK_RUNTIME="+s.origin(), "ANTHROPIC_BEDROCK_BASE_URL="+s.origin()))
	s.checkFinished(t, out, err)
	s.checkCredentialsReplaced(t)
}

// testCredentialFailure checks that the client shows why the gateway has no credentials, and that
// nothing is sent or held.
func (c cloudClient) testCredentialFailure(t *testing.T) {
	t.Parallel()
	s := startCloudSession(t, scenario{}, readFileTool)
	for _, name := range []string{cloud.AWS, cloud.Google, cloud.Azure} {
		s.cloud.SetFailure(name, http.StatusForbidden)
	}
	g, _ := s.startGateway(t, s.deployment(c.platform))
	out, err := c.run(t, s, cloudEnv(t, g))
	if err == nil || !bytes.Contains(lastLine(out), []byte("credentials")) {
		t.Errorf("got exit %v, want a failure that names the credentials:\n%s", err, out)
	}
	t.Logf("error: %s", lastLine(out))
	if requests, calls := s.upstream.Bill().Requests, len(g.settled(t, 0)); requests != 0 || calls != 0 {
		t.Errorf("got %d requests and %d reservations, want none", requests, calls)
	}
}

// testFallbackAcrossClouds breaks AWS's token service during a session. Vertex must finish it.
func testFallbackAcrossClouds(t *testing.T) {
	t.Parallel()
	var s *cloudSession
	s = startCloudSession(t, scenario{}, func(body []byte, file string) provider.Script {
		if bytes.Contains(body, []byte("read_file")) {
			s.cloud.SetFailure(cloud.AWS, http.StatusServiceUnavailable)
		}
		return readFileTool(body, file)
	})
	g, _ := s.startGateway(t,
		s.deployment(provider.Bedrock, "model: "+provider.BedrockClaude), s.deployment(provider.Vertex, "model: "+provider.VertexClaude),
		"aliases: [{name: claude, deployments: [{name: bedrock}, {name: vertex}]}]\n")
	out, err := cloudClient{name: "anthropic-bedrock", model: "claude"}.run(t, s, cloudEnv(t, g))
	s.checkFinished(t, out, err)
	s.checkCloud(t, g)
	var platforms []string
	for _, call := range s.upstream.Bill().Calls {
		platforms = append(platforms, call.Platform)
	}
	if got, want := slices.Compact(platforms), []string{provider.Bedrock, provider.Vertex}; !slices.Equal(got, want) {
		t.Errorf("got calls to %q, want %q", got, want)
	}
}

func lastLine(out []byte) []byte {
	out = bytes.TrimSpace(out)
	return out[bytes.LastIndexByte(out, '\n')+1:]
}
