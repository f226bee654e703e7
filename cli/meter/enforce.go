package meter

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/membudget"
	"github.com/creto-systems/creto/messaging/messagesidecar"
	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/enforce/sidecar"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/admission"
	"github.com/creto-systems/creto/server/datadir"
)

// enforceOptions are the flags of `creto enforce`.
type enforceOptions struct {
	dir    string
	listen string
	lease  time.Duration
	spool  int64 // MiB
	log    datadir.LogConfig

	messages bool
}

// NewEnforceCmd returns the "creto enforce" command.
func NewEnforceCmd(env *cmdenv.Env) *cobra.Command {
	var o enforceOptions
	c := &cobra.Command{
		Use: "enforce", Short: "Run the quota and policy sidecar",
		Long: `Run a sidecar that checks quotas and policies for local programs that act as one agent (--agent,
or --as, --link and --account). The sidecar answers from cached leases and policies, so it keeps
enforcing limits during a short cluster outage. It signs the usage and reports it to the ledger.

Programs send JSON over HTTP to the Unix socket DIR/enforcer.sock. With --listen they can also
use a loopback port and the token in DIR/token.

With --messages, the sidecar also publishes the agent's messaging keys, and these programs can send
and read the agent's encrypted messages. This needs a trust file (--trust).

DIR also holds the journal: after a crash, restart the sidecar with the same directory. SIGTERM
shuts it down gracefully. "creto enforce status" shows the reports not yet sent.`,
		Example: `  creto enforce --dir enforcer --agent bot &
  curl --unix-socket enforcer/enforcer.sock http://creto/v1/spend -d '{"meter":"tokens","n":1200}'
  curl --unix-socket enforcer/enforcer.sock http://creto/v1/allow -d '{"operation":"pay","context":{"amount":30},"charges":{"eur":30}}'`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return runEnforce(c.Context(), env, o) },
	}
	f := c.Flags()
	f.StringVar(&o.dir, "dir", "creto-enforcer", "directory for the journal, socket and token; created if missing")
	f.StringVar(&o.listen, "listen", "", "also serve HTTP on this loopback address, such as 127.0.0.1:8787; port 0 picks a free port")
	f.DurationVar(&o.lease, "lease", enforce.DefaultTTL, "lease lifetime: the longest that spending continues during an outage or after a revocation")
	f.Int64Var(&o.spool, "spool", enforce.DefaultSpool>>20, "maximum size of unsent reports, in MiB")
	f.BoolVar(&o.messages, "messages", false, "publish the agent's messaging keys and serve its mailbox under /v1/messages/")
	f.StringVar(&o.log.Level, "log-level", "info", "debug, info, warn or error")
	f.StringVar(&o.log.Format, "log-format", "text", "text or json")
	c.AddCommand(newEnforceStatusCmd(env))
	return c
}

func runEnforce(ctx context.Context, env *cmdenv.Env, o enforceOptions) error {
	if o.spool < 1 || o.spool > 1<<20 {
		return exit.UsageError(errors.New("--spool must be between 1 and 1048576 MiB"))
	}
	if err := os.MkdirAll(o.dir, 0o700); err != nil {
		return exit.LocalError(fmt.Errorf("create directory: %w", err))
	}
	k, signer, err := signing.Signer(ctx, env, signing.ByActor)
	if err != nil {
		return err
	}
	sup, err := cmdenv.FindSupervisor(os.Getenv, os.Getpid())
	if err != nil {
		return exit.UsageError(err)
	}
	return env.CallUnbounded(ctx, func(ctx context.Context, c *creto.Client) error {
		w, err := signing.ActAs(ctx, env, c, k, signer)
		if err != nil {
			return err
		}
		log := (&datadir.Config{Log: o.log}).NewLogger(env.Err)
		var messages *messagesidecar.Handler
		if o.messages {
			if messages, err = openMessages(ctx, env, w, log); err != nil {
				return err
			}
		}
		e, err := w.Enforcer(enforce.Config{Journal: filepath.Join(o.dir, "journal"), Spool: o.spool << 20, TTL: o.lease, Logger: log})
		if err != nil {
			return exit.UsageError(err)
		}
		g, gctx := errgroup.WithContext(ctx)
		stop := errors.New("ended")
		g.Go(func() error {
			if err := e.Run(gctx); err != nil {
				return exit.LocalError(err)
			}
			return stop
		})
		cfg := sidecar.Config{Enforcer: e, Account: env.Settings.Account, Messages: messagesidecar.Disabled()}
		if messages != nil {
			cfg.Messages = messages
			g.Go(func() error {
				messages.Run(gctx)
				return nil
			})
		}
		servers, err := o.serve(cfg)
		if err != nil {
			return exit.LocalError(err)
		}
		for _, s := range servers {
			log.Info("listening", "address", s.url)
			g.Go(func() error {
				if err := s.Serve(s.l); !errors.Is(err, http.ErrServerClosed) {
					return exit.LocalError(err)
				}
				return nil
			})
			g.Go(func() error {
				<-gctx.Done()
				ctx, cancel := context.WithTimeout(context.WithoutCancel(gctx), time.Second)
				defer cancel()
				return s.Shutdown(ctx)
			})
		}
		sup.Tell("READY=1")
		if err := g.Wait(); !errors.Is(err, stop) && ctx.Err() == nil {
			return err
		}
		return nil
	})
}

type enforceServer struct {
	*http.Server
	l   net.Listener
	url string
}

const (
	sidecarConnections = 4096
	sidecarBodies      = 16 << 20 // the one caller gets half
)

// limitBodies bounds the enforcer's request bodies. All of its callers act as one agent. The
// messaging routes limit their own calls.
func limitBodies(next http.Handler) http.Handler {
	pool := membudget.New(sidecarBodies)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/v1/messages/") {
			next.ServeHTTP(w, r)
		} else if !pool.Serve(w, r, "", sidecar.MaxBody, next) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusTooManyRequests)
			fmt.Fprintf(w, "{\"error\":%q}\n", membudget.Busy)
		}
	})
}

// serve opens the socket, and the port if one is wanted.
func (o *enforceOptions) serve(cfg sidecar.Config) ([]*enforceServer, error) {
	newServer := func(l net.Listener, url string, cfg sidecar.Config) *enforceServer {
		return &enforceServer{&http.Server{
			Handler: limitBodies(sidecar.New(cfg)), ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 10*time.Second + membudget.MaxWait,
			WriteTimeout: 2 * sidecar.MaxWait, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10, ConnState: admission.HTTPState,
		}, admission.NewListener(l, sidecarConnections, true), url}
	}
	path := filepath.Join(o.dir, "enforcer.sock")
	l, err := server.ListenSocket(path)
	if err != nil {
		return nil, err
	}
	out := []*enforceServer{newServer(l, "unix:"+path, cfg)}
	if o.listen == "" {
		return out, nil
	}
	host, _, err := net.SplitHostPort(o.listen)
	if err != nil || !loopback.IsHost(host) {
		return nil, errors.Join(fmt.Errorf("--listen %q must be a loopback address, such as 127.0.0.1:8787", o.listen), l.Close())
	}
	if l, err = net.Listen("tcp", o.listen); err != nil {
		return nil, errors.Join(err, out[0].l.Close())
	}
	cfg.Token = rand.Text()
	url := "http://" + l.Addr().String()
	for name, text := range map[string]string{"token": cfg.Token, "url": url} {
		if err := os.WriteFile(filepath.Join(o.dir, name), []byte(text+"\n"), 0o600); err != nil {
			return nil, errors.Join(fmt.Errorf("write %s: %w", name, err), l.Close(), out[0].l.Close())
		}
	}
	return append(out, newServer(l, url, cfg)), nil
}
