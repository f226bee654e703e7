package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/sandboxnode"
)

const (
	devTemplate = "python"
	devWarm     = 2
	// devSandboxPatience bounds the start of the sandbox node.
	devSandboxPatience = 2 * time.Minute
)

// sandboxOptions are the flags of a development cluster's sandbox node.
type sandboxOptions struct {
	enabled bool
	config  string
}

// A devSandbox is a sandbox node that this host can run.
type devSandbox struct {
	config   *daemon.Config
	template *kind.TemplateBody
	kept     bool // the cluster has a template of that name with another image
}

// check boots a sandbox with each backend, before anything else starts. It returns nil without
// --sandbox.
func (o sandboxOptions) check(ctx context.Context, env *cmdenv.Env) (*devSandbox, error) {
	if !o.enabled {
		if o.config != "" {
			return nil, exit.UsageError(errors.New("--sandbox-config needs --sandbox"))
		}
		return nil, nil
	}
	config, err := daemon.LoadConfig(o.config)
	if err != nil {
		return nil, exit.LocalError(err)
	}
	config.Images.Any = true
	template := &kind.TemplateBody{Name: devTemplate, Class: kind.UserspaceKernel, Resources: kind.DefaultResources(), Warm: devWarm}
	strongest := kind.Container
	for _, backend := range config.Backends {
		class, problems := backend.Diagnose(ctx)
		if len(problems) > 0 {
			return nil, exit.LocalError(fmt.Errorf("this host cannot run sandboxes with %s", backend), problems...)
		}
		strongest = max(strongest, class)
	}
	// Only a configuration that lists nothing as strong as gVisor lowers the isolation.
	template.Class = min(template.Class, strongest)
	if template.Image, template.Digest, err = image.Resolve(ctx, image.Host); err != nil {
		return nil, exit.LocalError(fmt.Errorf("template %s: %w", devTemplate, err))
	}
	return &devSandbox{config: config, template: template}, nil
}

// start returns when the node has warm sandboxes. If the node fails later, failed gets the error.
func (s *devSandbox) start(ctx context.Context, d *server.Dev, r *server.ReadyFile, log *slog.Logger, failed chan<- error) (stop func(), err error) {
	starting, abort := context.WithTimeout(ctx, devSandboxPatience)
	defer abort()
	dir := filepath.Join(r.DataDir, "sandbox-node")
	client, err := dialDev(starting, r)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	s.template.Writable = true
	if err := s.setTemplate(starting, d, client); err != nil {
		return nil, err
	}
	if err := joinDevNode(starting, d, r, client, dir); err != nil {
		return nil, err
	}
	member, err := sandboxnode.Open(starting, dir, r.GRPC)
	if err != nil {
		return nil, err
	}
	s.config.Egress.InferenceURL = cmp.Or(s.config.Egress.InferenceURL, r.InferenceURL)
	n, err := member.OpenNode(starting, daemon.Options{Config: s.config, Tenant: d.Tenant, Log: log})
	if err != nil {
		member.Close()
		return nil, err
	}
	running, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	var runErr error
	go func() {
		defer close(done)
		defer member.Close()
		if runErr = member.Serve(running, log, n.Run); runErr != nil {
			failed <- runErr
			abort()
		}
	}()
	stop = func() {
		cancel()
		<-done
	}
	// A template that the user has changed must not keep the cluster from starting.
	if err := n.AwaitTemplate(starting, devTemplate); err != nil && (!s.kept || errors.Is(err, context.Canceled)) {
		stop()
		return nil, cmp.Or(runErr, fmt.Errorf("template %s: %w", devTemplate, err))
	}
	r.SandboxNode = member.ID.String()
	return stop, nil
}

// setTemplate sets the development template. In a kept cluster it only follows the host's Python,
// so that the user's changes stay.
func (s *devSandbox) setTemplate(ctx context.Context, d *server.Dev, client *creto.Client) error {
	list, err := cretov1.NewSandboxSessionServiceClient(client).ListSandboxTemplates(ctx, &cretov1.ListSandboxTemplatesRequest{Tenant: d.Tenant[:]})
	if err != nil {
		return err
	}
	for _, pool := range list.GetPools() {
		t := pool.GetTemplate()
		if t.GetName() != devTemplate {
			continue
		}
		if s.kept = t.GetImage() != image.Host; s.kept || t.GetDigest() == fmt.Sprintf("sha256:%x", s.template.Digest) {
			return nil
		}
		limits := t.GetResources()
		s.template.Resources = kind.Resources{CPU: limits.GetCpuMillis(), Memory: limits.GetMemoryBytes(), Processes: limits.GetProcesses(), Disk: limits.GetDiskBytes()}
		s.template.Warm, s.template.Writable = uint64(t.GetWarm()), t.GetWritable()
	}
	authority := creto.AgentConfig{Client: client, Signer: d.AuthorityKey, ID: d.Authority, Tenant: d.Tenant, LedgerID: d.LedgerID}
	return submit(ctx, authority, kind.SetTemplate, s.template)
}

// joinDevNode creates the node's directory, unless an earlier start did.
func joinDevNode(ctx context.Context, d *server.Dev, r *server.ReadyFile, client *creto.Client, dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	token, digest, err := server.NewJoinToken(rand.Reader)
	if err != nil {
		return err
	}
	grant := &ledger.JoinTokenBody{Token: digest, Role: registry.RoleSandbox, Expires: d.Clock.Now().Add(time.Hour).UnixNano()}
	admin := creto.AgentConfig{Client: client, Signer: d.AdminKey, ID: d.Admin, LedgerID: d.LedgerID}
	if err := submit(ctx, admin, ledger.KindJoinTokenAdd, grant); err != nil {
		return err
	}
	bundle, err := os.ReadFile(r.CA)
	if err != nil {
		return err
	}
	// An interrupted join leaves no directory under the final name.
	joining := dir + ".joining"
	if err := os.RemoveAll(joining); err != nil {
		return err
	}
	if _, err := server.JoinCluster(ctx, server.JoinConfig{Addr: r.GRPC[0], Token: token, Bundle: bundle, Role: "sandbox", Dir: joining}); err != nil {
		return err
	}
	return os.Rename(joining, dir)
}

func submit(ctx context.Context, as creto.AgentConfig, name string, body interface{ Encode() ([]byte, error) }) error {
	agent, err := creto.NewAgent(as)
	if err != nil {
		return err
	}
	raw, err := body.Encode()
	if err == nil {
		_, err = agent.Do(ctx, name, raw)
	}
	return err
}
