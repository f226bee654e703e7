package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strconv"
	"time"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/node"
	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/inference"
)

// devGatewayPort is the gateway's offset from the first port of a development cluster.
const devGatewayPort = 5

// upstreamOptions are the flags of a development cluster's gateway.
type upstreamOptions struct{ url, keyFile, keyEnv, provider string }

// deployment returns the deployment that passes every priced model through, or nil without --upstream.
func (o *upstreamOptions) deployment(hasPrices bool) (*inference.DeploymentConfig, error) {
	switch {
	case *o == upstreamOptions{}:
		return nil, nil
	case o.url == "":
		return nil, cmdenv.UsageError(errors.New("the --upstream-* flags need --upstream URL"))
	case !hasPrices:
		return nil, cmdenv.UsageError(errors.New("--upstream needs --prices FILE"), "pass a price book or LiteLLM's model_prices_and_context_window.json")
	}
	d := &inference.DeploymentConfig{
		Name: "upstream", URL: o.url, KeyFile: o.keyFile, KeyEnv: o.keyEnv, Provider: o.provider,
		ImageTokens: 50_000,                        // above the largest known image, 48,169 tokens
		Revision:    uint64(time.Now().UnixNano()), // a restart enables models again after an overrun
	}
	err := d.Complete()
	if err == nil {
		_, err = d.Key()
	}
	if err != nil {
		return nil, cmdenv.UsageError(fmt.Errorf("--upstream: %w", err))
	}
	return d, nil
}

// startDevGateway registers and starts a gateway, and adds its URL to the ready file.
func startDevGateway(ctx context.Context, d *node.Dev, r *node.ReadyFile, port int, c *inference.Config, log *slog.Logger) (*inference.Gateway, error) {
	client, err := dialDev(ctx, r)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	store := agents.Store{Dir: filepath.Join(r.DataDir, "gateway")}
	m := agents.Manager{Client: client, Tenant: d.Tenant, Store: store, Authority: agents.Signer{ID: d.Authority, Key: d.AuthorityKey}}
	if _, err := m.RegisterGateway(ctx, "dev-gateway"); err != nil {
		return nil, err
	}
	if port != 0 {
		port += devGatewayPort
	}
	c.Listen, c.MetricsListen, c.DataDir = "127.0.0.1:"+strconv.Itoa(port), "127.0.0.1:0", store.Dir
	c.Cluster = inference.ClusterConfig{
		Addresses: r.GRPC, CAFile: r.CA, KeyFile: store.KeyFile(agents.GatewayFiles), TokenFile: store.TokenFile(agents.GatewayFiles),
	}
	g, err := inference.Start(ctx, c, log)
	if err != nil {
		return nil, err
	}
	r.InferenceURL, r.InferenceMetrics = g.URL(), g.MetricsURL()
	return g, nil
}

// stopDevGateway gives running calls a moment to finish.
func stopDevGateway(ctx context.Context, g *inference.Gateway) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	return g.Close(ctx)
}
