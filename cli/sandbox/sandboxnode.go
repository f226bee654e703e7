package sandbox

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/batch"
	"github.com/creto-systems/creto/sandbox/batch/backend"
	"github.com/creto-systems/creto/sandbox/batch/bubblewrap"
	"github.com/creto-systems/creto/sandbox/batch/oci"
	"github.com/creto-systems/creto/sandbox/daemon"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/sandboxnode"
)

// sandboxOptions are the flags of `creto sandbox-node`.
type sandboxOptions struct {
	dir       string
	config    string
	templates []string
	backends  []string
	capacity  int
	ttl       time.Duration
	log       datadir.LogConfig
}

// NewSandboxNodeCmd returns the "creto sandbox-node" command.
func NewSandboxNodeCmd(env *cmdenv.Env) *cobra.Command {
	var o sandboxOptions
	c := &cobra.Command{
		Use: "sandbox-node", Short: "Run a sandbox node for one tenant",
		Long: `Run the sandboxes of one tenant (--tenant), on gVisor unless --config names other backends. The node
needs Linux and root; "creto sandbox doctor" checks a host. Create the node's directory first with
"creto cluster join --role sandbox". The node connects to every server in --addr, or else to those
it learned of when it joined. SIGTERM ends its sandboxes and records their final usage.

With --template NAME=DIR, the node runs batch runs instead: one command each, in a copy of the
root file system DIR, under bubblewrap or runc. It signs a report of each result, and keeps the
reports on disk while the connection is lost.`,
		Example: `  creto sandbox-node --dir /var/lib/creto-sandbox --tenant TENANT --config /etc/creto/sandbox.yaml
  creto sandbox-node --dir /var/lib/creto-sandbox --tenant TENANT --template demo=/srv/demo-rootfs
  # With creto dev running and the variables from creto env set:
  creto cluster token --role sandbox -q > join-token
  creto cluster join --role sandbox --addr "${CRETO_ADDR%%,*}" --join-token-file join-token --dir sandbox-node
  creto sandbox-node --dir sandbox-node`,
		Args: cmdenv.NoArgs,
		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			if len(o.templates) > 0 {
				env.Settings.ConfigFile = o.config // the global flag, which this command's hides
			}
			return env.Prepare(c)
		},
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case o.dir == "":
				return exit.UsageError(errors.New("no directory"), "pass --dir with the directory created by `creto cluster join --role sandbox`")
			case len(o.templates) > 0:
				return o.runBatchNode(c.Context(), env)
			case c.Flags().Changed("backend"):
				return exit.UsageError(errors.New("--backend applies only to batch runs"), "offer a template with --template NAME=DIR, or list backends in the --config file")
			}
			return o.runNode(c.Context(), env)
		},
	}
	f := c.Flags()
	f.StringVar(&o.dir, "dir", "", "the node's directory")
	f.StringVar(&o.config, "config", "", "the node's configuration file; with --template, the client's")
	f.StringArrayVar(&o.templates, "template", nil, "root file system to offer for batch runs, as NAME=DIR (repeatable)")
	f.StringArrayVar(&o.backends, "backend", []string{bubblewrap.Name, oci.Name}, "isolation backends to try for batch runs, in order (repeatable)")
	f.IntVar(&o.capacity, "capacity", 0, "maximum concurrent sandboxes (default 32) or batch runs (default 4)")
	f.DurationVar(&o.ttl, "ttl", 0, "how long the node stays registered without contacting the cluster")
	f.StringVar(&o.log.Level, "log-level", "info", "debug, info, warn or error")
	f.StringVar(&o.log.Format, "log-format", "text", "text or json")
	return c
}

// join opens the node's directory.
func (o *sandboxOptions) join(ctx context.Context, env *cmdenv.Env) (*sandboxnode.Member, nhi.ID, *slog.Logger, error) {
	tenant, err := env.Tenant()
	if err != nil {
		return nil, tenant, nil, err
	}
	addrs := env.Settings.Addrs
	if env.Settings.From["addr"] == cmdenv.FromLogin && env.Settings.UsesURL() {
		addrs = nil // a URL accepts no certificate, and the node's directory lists the servers
	}
	m, err := sandboxnode.Open(ctx, o.dir, addrs)
	return m, tenant, (&datadir.Config{Log: o.log}).NewLogger(env.Err), nodeError(err)
}

func (o *sandboxOptions) runNode(ctx context.Context, env *cmdenv.Env) error {
	if o.capacity < 0 || o.capacity > kind.MaxCapacity {
		return exit.UsageError(fmt.Errorf("--capacity %d is not between 1 and %d", o.capacity, kind.MaxCapacity))
	}
	config, err := daemon.LoadConfig(o.config)
	if err != nil {
		return exit.LocalError(err)
	}
	config.Capacity = cmp.Or(o.capacity, config.Capacity)
	m, tenant, log, err := o.join(ctx, env)
	if err != nil {
		return err
	}
	defer m.Close()
	node, err := m.OpenNode(ctx, daemon.Options{Config: config, Tenant: tenant, TTL: o.ttl, Log: log})
	if err != nil && ctx.Err() != nil { // a stop interrupted the test of the backends
		return nil
	}
	if err != nil {
		return nodeError(err)
	}
	return nodeError(m.Serve(ctx, log, node.Run))
}

func (o *sandboxOptions) runBatchNode(ctx context.Context, env *cmdenv.Env) error {
	templates, backends, err := o.parse()
	if err != nil {
		return err
	}
	m, tenant, log, err := o.join(ctx, env)
	if err != nil {
		return err
	}
	defer m.Close()
	agent, err := batch.New(batch.Config{
		Conn: m.Client, Ledger: m.Ledger, Tenant: tenant, Node: m.ID, Key: m.Key, Dir: m.LocalDir, Templates: templates,
		Backends: backends, Capacity: o.capacity, TTL: o.ttl, Random: rand.Reader, Now: time.Now, Logger: log,
	})
	if err != nil {
		return exit.LocalError(err)
	}
	return nodeError(m.Serve(ctx, log, agent.Run))
}

func nodeError(err error) error {
	switch {
	case errors.Is(err, sandboxnode.ErrNoDirectory):
		return exit.LocalError(err, "create it with `creto cluster join --role sandbox`")
	case errors.Is(err, sandboxnode.ErrNoAddresses):
		return exit.LocalError(err, "pass the cluster's addresses with --addr")
	case errors.Is(err, batch.ErrNoBackend):
		return exit.LocalError(err, "install bubblewrap (bwrap) or runc; on Debian: apt-get install bubblewrap")
	case errors.Is(err, daemon.ErrNoBackend):
		return exit.LocalError(daemon.ErrNoBackend, strings.Split(err.Error(), "\n")[1:]...)
	}
	return exit.LocalOr(err)
}

func (o *sandboxOptions) parse() (templates []batch.Template, backends []backend.Backend, err error) {
	for _, t := range o.templates {
		name, dir, ok := strings.Cut(t, "=")
		if !ok || name == "" || dir == "" {
			return nil, nil, exit.UsageError(fmt.Errorf("--template %q is not NAME=DIR", t))
		}
		templates = append(templates, batch.Template{Name: name, Dir: dir})
	}
	for _, name := range o.backends {
		switch name {
		case bubblewrap.Name:
			backends = append(backends, bubblewrap.New(bubblewrap.Config{}))
		case oci.Name:
			backends = append(backends, oci.New(oci.Config{}))
		default:
			return nil, nil, exit.UsageError(fmt.Errorf("--backend %q is not %s or %s", name, bubblewrap.Name, oci.Name))
		}
	}
	return templates, backends, nil
}
