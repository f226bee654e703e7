package inference

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/google/renameio/v2/maybe"
	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/server/datadir"
)

type serveOptions struct {
	config, listen, logLevel string
	drain                    time.Duration
}

func newServeCmd(env *cmdenv.Env) *cobra.Command {
	var o serveOptions
	c := &cobra.Command{
		Use: "serve --config FILE", Short: "Run an inference gateway",
		Long: `Run an inference gateway. It waits for the cluster, then writes its URLs to --ready FILE.

On Ctrl-C or SIGTERM it lets running calls finish for --drain. Calls that are still running then
become unresolved.

On SIGHUP it reloads the deployments, the aliases and its token, without affecting running calls.
If a file is invalid, it logs why and keeps the previous configuration.`,
		Example:     "  creto inference serve --config gateway/gateway.yaml",
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE:        func(c *cobra.Command, _ []string) error { return serve(c.Context(), env, &o) },
	}
	c.Flags().StringVar(&o.config, "config", "", "the gateway's configuration file")
	c.Flags().StringVar(&o.listen, "listen", "", "address to listen on, in place of the file's")
	c.Flags().StringVar(&o.logLevel, "log-level", "info", "debug, info, warn or error")
	c.Flags().DurationVar(&o.drain, "drain", 30*time.Second, "how long running calls can continue after a signal")
	cmdenv.OneOf(c, "log-level", "debug", "info", "warn", "error")
	return c
}

func serve(ctx context.Context, env *cmdenv.Env, o *serveOptions) error {
	if o.config == "" {
		return exit.UsageError(errors.New("--config is required"), "`creto inference register` writes a configuration file")
	}
	load := func() (*gateway.Config, error) {
		config, err := gateway.LoadConfig(o.config)
		if err == nil {
			config.Listen, config.RecordsProviders = cmp.Or(o.listen, config.Listen), true
		}
		return config, err
	}
	config, err := load()
	if err != nil {
		return exit.LocalError(err)
	}
	// SIGHUP ends other commands. Ignore removes that handler.
	hangup := make(chan os.Signal, 1)
	signal.Ignore(syscall.SIGHUP)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	log := (&datadir.Config{Log: datadir.LogConfig{Level: o.logLevel}}).NewLogger(env.Err)
	// A quiet gateway's live heap is so small that Go would collect garbage every hundred calls, and
	// delay some of them. This memory counts as live, but is never touched.
	ballast := make([]byte, 48<<20)
	defer runtime.KeepAlive(ballast)
	g, err := gateway.Start(ctx, config, log)
	if err != nil {
		return exit.LocalError(err)
	}
	if ready := env.Settings.ReadyFile; ready != "" {
		text, _ := json.Marshal(map[string]any{"inference_url": g.URL(), "metrics_url": g.MetricsURL(), "pid": os.Getpid()}) // cannot fail
		if err = maybe.WriteFile(ready, append(text, '\n'), 0o644); err == nil {
			defer os.Remove(ready)
		}
	}
	if err == nil {
		log.Info("serving", "url", g.URL())
		for ctx.Err() == nil {
			select {
			case <-hangup:
				_, _ = g.Reload(ctx, load) // it logs the result
			case <-ctx.Done():
			}
		}
		log.Info("stopping")
	}
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.drain)
	defer cancel()
	if err = errors.Join(err, g.Close(drain)); err != nil {
		return exit.LocalError(err)
	}
	return nil
}
