package server

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/gateway/embedded"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/recovery"
)

func nodeFlags(c *cobra.Command) {
	for _, s := range cmdenv.NodeSettings {
		c.Flags().String(s.Flag, "", s.Usage+" ["+s.Env+"]")
	}
}

// NewServerCmd returns the "creto server" command.
func NewServerCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "server", Short: "Run a cluster node",
		Long: `Run a node from a directory created by "creto init" or "creto cluster join". Settings come from
node.yaml in that directory, or from --config. Environment variables override the file, and
flags override both. SIGTERM or the first interrupt shuts the node down gracefully.

With "inference" in node.yaml, the node also runs the inference gateway. SIGHUP then reloads the
gateway's deployments and aliases, and a shutdown gives running model calls 30 seconds to finish.
With "mcp", it runs the MCP gateway. SIGHUP reloads its servers, and tool calls get 25 seconds.

Exit codes of 70 and above mean that storage or the state machine failed, that the node was
removed, or that its state diverged from the quorum. A supervisor must not restart the node
after exit code 72 or 73.`,
		Example:     "  creto server --dir /var/lib/creto\n  creto server --config /etc/creto/node.yaml --log-format json",
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1", cmdenv.OwnConfig: "1"},
		RunE: func(c *cobra.Command, _ []string) error {
			path := env.Settings.ConfigFile
			if path == "" {
				if dir == "" {
					return exit.UsageError(errors.New("no directory"), "pass the node's directory with --dir, or its configuration file with --config")
				}
				path = filepath.Join(dir, datadir.ConfigFile)
			}
			cfg, _, err := cmdenv.NodeConfig(env, c, path)
			if err != nil {
				return err
			}
			return serve(c.Context(), env, cfg)
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "node directory that contains node.yaml")
	nodeFlags(c)
	return c
}

// runNode runs a server until it ends.
func runNode(ctx context.Context, s *server.Server, sup *cmdenv.Supervisor) error {
	// Only the caller's end is one that a supervisor has to know: a node that takes over state begins again by itself.
	stop := context.AfterFunc(ctx, func() { sup.Tell("STOPPING=1\nSTATUS=handing over and closing") })
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	log := s.Logger()
	log.Info("listening", "grpc", s.GRPCAddr(), "peer", s.PeerAddr(), "read", s.ReadURL(), "metrics", s.MetricsAddr())
	// Listening is what a supervisor waits for: the first nodes of a cluster are not ready before a majority of it is started.
	sup.Tell("READY=1\nSTATUS=listening, waiting for a leader")
	go sup.KeepAlive(ctx, s.Alive)
	go func() {
		select {
		case <-s.Ready():
			sup.Tell("STATUS=ready")
		case <-ctx.Done():
		}
	}()
	return s.Run(ctx)
}

func serve(ctx context.Context, env *cmdenv.Env, cfg *datadir.Config) error {
	sup, err := cmdenv.FindSupervisor(env.Getenv, os.Getpid())
	if err != nil {
		return exit.LocalError(err)
	}
	if err := server.CheckStartSpace(cfg.DataDir); err != nil {
		return stopped(err)
	}
	log := cfg.NewLogger(env.Err)
	// `systemctl reload` must not stop a node that has no gateway.
	reload := make(chan os.Signal, 1)
	if cfg.Inference.Enabled() || cfg.MCP.Enabled() || env.Getenv("NOTIFY_SOCKET") != "" {
		signal.Ignore(syscall.SIGHUP) // removes the handler that ends the command
		signal.Notify(reload, syscall.SIGHUP)
	}
	opt := server.Options{Logger: log, Version: cmdenv.BuildVersion().Version, Level: cmdenv.FeatureLevel(), Exit: os.Exit, Reload: reload}
	opt.Upstreams = server.NewUpstreams(cfg, gateway.DescribeFile)
	var gw *embedded.Gateway
	if c := cfg.Inference; c.Enabled() {
		host := gateway.Node{Tenant: c.Tenant, KeyFile: cfg.Path(c.KeyFile), DataDir: cfg.Path(datadir.GatewayDir)}
		gw = embedded.New(cfg.Path(c.Config), host, log)
		gw.SetSource(opt.Upstreams.Providers)
		opt.Inference = gw
		if cfg.FromSetup() {
			opt.SetupDigestKey = func() ([]byte, error) { return recovery.ReadDigestKey(host.KeyFile) }
		}
	}
	s, err := server.New(*cfg, opt)
	if err != nil {
		return stopped(err)
	}
	if gw != nil {
		running, stop := context.WithCancel(ctx)
		go gw.Run(running)
		defer func() { stop(); <-gw.Done() }() // if the node fails, settlements go to the spool
	}
	for {
		err = runNode(ctx, s, sup)
		if !errors.Is(err, server.ErrRestart) {
			break
		}
		if s, err = s.Restart(); err != nil {
			return stopped(err)
		}
	}
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		err = nil
	}
	if err = errors.Join(err, s.Close()); err == nil {
		log.Info("stopped") // the last line, whatever the library said about connections that were closed
		return nil
	}
	return stopped(err)
}

// stopped is why a node does not run, with its exit code.
func stopped(err error) error {
	err = server.WithExitCode(err)
	code := exit.Local
	if e, ok := errors.AsType[*server.ExitError](err); ok {
		code = e.Code
	}
	f := &exit.Failure{Code: code, Err: err}
	if h, ok := errors.AsType[interface {
		error
		Hint() string
	}](err); ok {
		f.Hints = []string{h.Hint()}
	}
	if errors.Is(err, syscall.EADDRINUSE) {
		f.Hints = append(f.Hints, "another process is using the address, possibly this same node; stop it, or change listen in node.yaml")
	}
	return f
}
