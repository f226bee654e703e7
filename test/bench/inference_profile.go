package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"net/http/pprof"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	inference "github.com/creto-systems/creto/gateway"
)

// gatewayEnv has a configuration file, and makes this program a gateway with the ready file in its argument.
const gatewayEnv = "CRETO_BENCH_GATEWAY"

// serveProfiledGateway replaces `creto inference serve`, which serves no CPU profiles.
func serveProfiledGateway(ctx context.Context, configFile, readyFile string) error {
	config, err := inference.LoadConfig(configFile)
	if err != nil {
		return err
	}
	g, err := inference.Start(ctx, config, slog.Default())
	if err != nil {
		return err
	}
	profiler := httptest.NewServer(http.HandlerFunc(pprof.Profile))
	defer profiler.Close()
	ready, _ := json.Marshal(gatewayReady{g.URL(), g.MetricsURL(), profiler.URL}) // cannot fail
	if err = os.WriteFile(readyFile, ready, 0o600); err == nil {
		<-ctx.Done()
	}
	return errors.Join(err, g.Close(context.WithoutCancel(ctx)))
}

// profileCalls does nothing without -profile. Otherwise it runs a load for one round's time, and
// writes LOAD-MODE-gateway.pprof and LOAD-MODE-nodes.pprof.
func (b *bench) profileCalls(ctx context.Context, g *gateway, load callLoad) error {
	if b.profiles == "" {
		return nil
	}
	if err := os.MkdirAll(b.profiles, 0o755); err != nil {
		return err
	}
	prefix := filepath.Join(b.profiles, load.key+"-"+g.name)
	var downloads errgroup.Group
	for role, url := range map[string]string{
		"gateway": fmt.Sprintf("%s?seconds=%.0f", g.profileURL, math.Ceil(b.seconds.Seconds())),
		"nodes":   fmt.Sprintf("%s/debug/cpu?duration=%v", g.ledger.ready.Metrics[0], b.seconds),
	} {
		downloads.Go(func() error { return download(ctx, url, prefix+"-"+role+".pprof") })
	}
	times, err := g.run(ctx, load, b.seconds, nil)
	if err = errors.Join(err, downloads.Wait()); err == nil {
		fmt.Fprintf(b.out, "  %s-*.pprof cover %d calls\n", prefix, len(times))
	}
	return err
}
