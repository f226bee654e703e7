package demo

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/nhi/registry"
)

// promptSentence is repeated to make prompts of different lengths.
const promptSentence = "Summarize the open changes and list the risks of each. "

// callModels sends model calls of every agent through an inference gateway.
func (d *demo) callModels(ctx context.Context) (_ string, err error) {
	ctx, cancel := context.WithTimeout(ctx, demoPatience)
	defer cancel()
	provider, url, err := startProvider()
	if err != nil {
		return "", err
	}
	defer provider.Close()
	log, err := os.OpenFile(filepath.Join(d.dir, "logs", "gateway.log"), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return "", err
	}
	defer log.Close()
	gateway, err := d.startGateway(ctx, url, slog.New(slog.NewTextHandler(log, nil)))
	if err != nil {
		return "", fmt.Errorf("start the gateway: %w", err)
	}
	defer func() { err = errors.Join(err, gateway.Close(ctx)) }() // waits for the settlements
	var calls int
	var used chatUsage
	for _, a := range d.people.agents {
		token, err := d.inferenceToken(ctx, a)
		if err != nil {
			return "", err
		}
		for i := range a.share {
			u, err := callModel(ctx, gateway.URL(), token, strings.Repeat(promptSentence, 200*(i+1)))
			if err != nil {
				return "", fmt.Errorf("model call of the %s: %w", a.part, err)
			}
			calls, used.Input, used.Output = calls+1, used.Input+u.Input, used.Output+u.Output
		}
	}
	return fmt.Sprintf("the agents made %d model calls through the inference gateway: %s input and %s output tokens\n"+
		"the gateway reserved each call's maximum cost on the ledger, then settled the actual cost\n"+
		"the provider is a stand-in that the demo serves on loopback; no real model ran",
		calls, thousands(used.Input), thousands(used.Output)), nil
}

// startGateway registers a gateway and starts it in this process.
func (d *demo) startGateway(ctx context.Context, providerURL string, log *slog.Logger) (*gateway.Gateway, error) {
	p := &d.people
	store := agents.Store{Dir: filepath.Join(d.dir, "gateway")}
	m := agents.Manager{Client: d.client, Tenant: p.tenant, Store: store, Authority: agents.Signer{ID: p.authority.ID(), Key: p.authKey}}
	if _, err := m.RegisterGateway(ctx, "gateway"); err != nil {
		return nil, err
	}
	return gateway.Start(ctx, &gateway.Config{
		Listen: "127.0.0.1:0", DataDir: store.Dir, Wait: demoPatience,
		Cluster: gateway.ClusterConfig{
			Addresses: d.cluster.grpc, CAFile: d.cluster.made.AdminSVID.Bundle,
			KeyFile: store.KeyFile(agents.GatewayFiles), TokenFile: store.TokenFile(agents.GatewayFiles),
		},
		Deployments: []gateway.DeploymentConfig{{Name: demoModel, URL: providerURL, Model: demoModel}},
	}, log)
}

// inferenceToken creates the API key with which an agent calls the gateway.
func (d *demo) inferenceToken(ctx context.Context, a *demoAgent) (string, error) {
	token, err := registry.NewToken(rand.Reader, d.people.tenant)
	if err != nil {
		return "", err
	}
	_, err = demoDo(ctx, d.people.authority, registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: sha256.Sum256([]byte(token)), Agent: a.id, Link: a.link, Account: a.account,
		Actions: []string{agents.InferenceActions}, Expires: time.Now().Add(time.Hour).UnixNano(),
	})
	return token, err
}

// callModel makes one call as an OpenAI client does, and returns the usage in the response.
func callModel(ctx context.Context, baseURL, token, prompt string) (chatUsage, error) {
	body, err := json.Marshal(chatRequest{Model: demoModel, Messages: []chatMessage{{"user", prompt}}})
	if err != nil {
		return chatUsage{}, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, baseURL+"/chat/completions", bytes.NewReader(body))
	if err != nil {
		return chatUsage{}, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := outproxy.DefaultClient().Do(req)
	if err != nil {
		return chatUsage{}, err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err != nil {
		return chatUsage{}, err
	}
	if resp.StatusCode != http.StatusOK {
		return chatUsage{}, fmt.Errorf("the gateway returned %s: %s", resp.Status, body)
	}
	var r chatResponse
	err = json.Unmarshal(body, &r)
	return r.Usage, err
}
