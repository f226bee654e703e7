//go:build linux

package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/cloud"
	"github.com/creto-systems/creto/test/lane"
)

// TestEmbeddingAndAzureClients runs each cloud's embeddings client, and Azure's clients for all
// their APIs, with only the settings of `creto run --platform`.
func TestEmbeddingAndAzureClients(t *testing.T) {
	lane.Long(t)
	libraries, modules := installed(t, "CRETO_MODEL_CLIENTS", "python"), installed(t, "CRETO_MODEL_CLIENTS", "node_modules")
	node := lane.Program(t, "node")
	if !isolated(t) {
		return
	}
	// Node resolves imports from the script's directory.
	scripts := t.TempDir()
	check(t, os.CopyFS(scripts, os.DirFS("testdata")))
	check(t, os.Symlink(modules, filepath.Join(scripts, "node_modules")))
	interpreter := pythonInterpreter(t)
	python := func(args ...string) []string {
		return append([]string{interpreter, "-S", filepath.Join(scripts, "retrieval.py")}, args...)
	}

	s := startCloudSession(t, scenario{}, readFileTool)
	s.upstream.SetPlan(nil)
	g, run := s.startGateway(t,
		s.deployment(provider.Bedrock), s.deployment(provider.Vertex), s.deployment(provider.Azure),
		s.deployment(provider.GeminiAPI, "model: "+provider.GeminiEmbed, "upstream_model: "+provider.GeminiEmbed),
		fmt.Sprintf("  - {name: embedder, platform: azure, url: %q, credentials: azure, model: %s, upstream_model: %s}\n",
			s.origin(), provider.OpenAIEmbed, provider.AzureEmbedDeployment),
		fmt.Sprintf("  - {name: gemini-on-vertex, platform: vertex, url: %q, %s, model: %s}\n",
			s.origin(), cloudDeployments[provider.Vertex], provider.GeminiEmbed))
	for _, c := range []struct {
		platform string
		args     []string
	}{
		{"bedrock", python("titan", provider.TitanEmbed)},
		{"bedrock", python("cohere", provider.CohereEmbed)},
		{"gemini", python("genai", "gemini")},
		{"gemini", python("genai", "gemini-on-vertex")},
		{"vertex", python("genai", "gemini")},
		{"vertex", python("genai", "gemini-on-vertex")},
		{"vertex", python("genai", provider.VertexTextEmbed)},
		{"azure", python("azure", provider.AzureEmbedDeployment, provider.AzureDeployment)},
		{"azure", []string{node, filepath.Join(scripts, "azure.mjs"), provider.AzureEmbedDeployment, provider.AzureDeployment}},
	} {
		args := slices.Concat(run[:len(run)-1], []string{"--platform", c.platform, "--"}, c.args)
		env := []string{"PYTHONPATH=" + libraries, "AWS_DEFAULT_REGION=" + cloud.AWSRegion, "OPENAI_API_VERSION=2024-10-21"}
		if out, err := s.command(t, t.TempDir(), args, env).CombinedOutput(); err != nil {
			t.Errorf("%q on %s: %v\n%s", c.args[2:], c.platform, err, out)
		}
	}
	for _, r := range s.checkBill(t, g) {
		if r.reserved.Estimated || r.Reason != "" {
			t.Errorf("call %s: got %+v and the reason %q, want a guaranteed bound and reported usage", r.id, r.reserved, r.Reason)
		}
	}
	for _, call := range s.upstream.Bill().Calls {
		if strings.Contains(fmt.Sprint(call.Header, string(call.Body)), g.key) {
			t.Errorf("request %s has the agent's key", call.RequestID)
		}
	}
}
