//go:build linux

package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/server/readyfile"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/cloud"
)

const credentialLifetime = 10 * time.Second

// cloudDeployments has each platform's settings, apart from the name and URL. None has a key.
var cloudDeployments = map[string]string{
	provider.Bedrock: fmt.Sprintf("region: %s, credentials: aws, aws: {role_arn: %q, external_id: %s}",
		cloud.AWSRegion, cloud.ModelRole, cloud.ExternalID),
	provider.Vertex:    fmt.Sprintf("region: %s, project: %s, credentials: google", cloud.GoogleRegion, cloud.GoogleProject),
	provider.GeminiAPI: "credentials: google",
	provider.Azure:     fmt.Sprintf("credentials: azure, model: %s, upstream_model: %s", provider.GPT, provider.AzureDeployment),
}

// A cloudSession is a session whose provider accepts only short-lived credentials. The second turn
// waits until the credentials of the first have expired.
type cloudSession struct {
	*session
	cloud *cloud.Server
}

// startCloudSession starts the token services and the provider. The test must be isolated.
func startCloudSession(t *testing.T, sc scenario, tool func(body []byte, file string) provider.Script) *cloudSession {
	t.Helper()
	checkOnlyLoopback(t)
	tokens, err := cloud.Start(t.TempDir(), credentialLifetime)
	check(t, err)
	t.Cleanup(tokens.Close)
	s := &cloudSession{newSession(t, sc, tool, provider.Options{Cloud: tokens}), tokens}
	awaitExpiry := sync.OnceFunc(func() {
		for _, c := range tokens.Issued() {
			time.Sleep(time.Until(c.Expires))
		}
	})
	s.upstream.SetPlan(func(api string, body []byte) provider.Script {
		if bytes.Contains(body, []byte(s.contents[0])) {
			awaitExpiry()
		}
		return s.next(api, body)
	})
	return s
}

// origin returns the provider's URL without a path.
func (s *cloudSession) origin() string { return strings.TrimSuffix(s.upstream.URL, "/v1") }

// deployment returns an entry of gateway.yaml for a platform, with the settings that the guide
// recommends and more, such as "model: NAME".
func (s *cloudSession) deployment(platform string, more ...string) string {
	settings := append([]string{cloudDeployments[platform]}, more...)
	return fmt.Sprintf("  - {name: %s, platform: %[1]s, url: %q, %s, model_limits: ../prices.json}\n", platform, s.origin(), strings.Join(settings, ", "))
}

// startGateway starts a ledger and `creto inference serve` with the given deployments, which
// aliases can follow. It also returns the command that runs a program as "bot", with 5 USD a day.
func (s *cloudSession) startGateway(t *testing.T, deployments ...string) (g *gateway, run []string) {
	t.Helper()
	g = newGateway(t, provider.CloudPriceList())
	g.startCluster(t)
	output(t, g.command("inference", "register", "--dir", "gateway"))
	config, readyFile := filepath.Join(g.dir, "gateway", "gateway.yaml"), filepath.Join(g.dir, "gateway.json")
	text, err := os.ReadFile(config)
	check(t, err)
	check(t, os.WriteFile(config, fmt.Appendf(text, "deployments:\n%s", strings.Join(deployments, "")), 0o600))

	serve := g.command("inference", "serve", "--config", config, "--listen", "127.0.0.1:0", "--ready", readyFile)
	serve.Env = append(serve.Env, s.cloud.Env()...)
	log := start(t, serve)
	eventually(t, "the gateway", func(context.Context) error {
		text, err := os.ReadFile(readyFile)
		if err != nil {
			if bytes.HasPrefix(log(), []byte("creto: ")) {
				t.Fatal("the gateway did not start")
			}
			return err
		}
		var ready readyfile.File
		err = json.Unmarshal(text, &ready)
		g.url = ready.InferenceURL
		return err
	})
	t.Cleanup(func() {
		for _, c := range s.cloud.Issued() {
			if c.Cloud != cloud.AWS && bytes.Contains(log(), []byte(c.ID)) {
				t.Errorf("the gateway logged an access token of %s", c.Subject)
			}
		}
	})
	g.key = g.createAgent(t, "bot", "5USD/day")
	return g, []string{g.bin, "run", "--ready", g.dev.ReadyFile, "--agent", "bot", "--inference-url", g.url, "--"}
}

// checkCloud checks a finished session: the credentials were replaced in time, the agent's key
// stayed at the gateway, Creto's cost equals the bill, and each call's evidence verifies offline.
func (s *cloudSession) checkCloud(t *testing.T, g *gateway) []record {
	t.Helper()
	s.checkCredentialsReplaced(t)
	for _, call := range s.upstream.Bill().Calls {
		if strings.Contains(fmt.Sprint(call.Header, string(call.Body)), g.key) {
			t.Errorf("request %s has the agent's key", call.RequestID)
		}
		if call.Platform == provider.Bedrock && call.Credential.Subject != cloud.ModelRole {
			t.Errorf("request %s: got the role %q, want %s", call.RequestID, call.Credential.Subject, cloud.ModelRole)
		}
	}
	records := s.checkBill(t, g)
	output(t, g.command("ledger", "trust", "--out", "trust.txt"))
	args := []string{"verify", "--trust", "trust.txt"}
	for _, r := range records {
		file := r.id + ".creto-call"
		output(t, g.command("inference", "proof", r.id, "--out", file))
		args = append(args, file)
	}
	verify := g.command(args...)
	verify.Env = []string{"HOME=" + t.TempDir(), "CRETO_DISCOVERY=off"}
	if out := output(t, verify); bytes.Count(out, []byte("PASS")) < len(records) {
		t.Errorf("got this report, want PASS for %d calls:\n%s", len(records), out)
	}
	return records
}

// checkCredentialsReplaced checks that the provider accepted every request, and that the first
// one's credential expired and was replaced.
func (s *cloudSession) checkCredentialsReplaced(t *testing.T) {
	t.Helper()
	calls := s.upstream.Bill().Calls
	for _, call := range calls {
		if call.Credential.ID == "" || call.Status >= 400 && call.Status < 500 {
			t.Errorf("the provider refused request %s with status %d: %s", call.RequestID, call.Status, call.Error)
		}
	}
	first := calls[0].Credential
	replaced := slices.ContainsFunc(calls, func(c provider.Call) bool { return c.Credential.Expires.After(first.Expires) })
	if time.Now().Before(first.Expires) || !replaced {
		t.Errorf("the first credential expires at %s and replaced is %t; want a session that outlives it", first.Expires, replaced)
	}
}
