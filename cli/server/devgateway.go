package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/server"
)

// devGatewayPort is the gateway's offset from the first port of a development cluster.
const devGatewayPort = 5

// upstreamOptions are the flags of a development cluster's gateway.
type upstreamOptions struct {
	url, keyFile, keyEnv, provider string
	settings                       []string // NAME=VALUE
}

// deployment returns the deployment that passes every priced model through, or nil without --upstream.
func (o *upstreamOptions) deployment(hasPrices bool) (*gateway.DeploymentConfig, error) {
	switch {
	case o.url+o.keyFile+o.keyEnv+o.provider == "" && len(o.settings) == 0:
		return nil, nil
	case o.url == "":
		return nil, exit.UsageError(errors.New("the --upstream-* flags need --upstream URL"))
	case !hasPrices:
		return nil, exit.UsageError(errors.New("--upstream needs --prices FILE"), "pass a price book or LiteLLM's model_prices_and_context_window.json")
	case o.keyFile != "" && o.keyEnv != "":
		return nil, exit.UsageError(errors.New("--upstream-key-file cannot be combined with --upstream-key-env"))
	}
	if u, err := url.Parse(o.url); err == nil && u.User != nil {
		return nil, exit.UsageError(errors.New("--upstream must not contain credentials; use --upstream-key-file or --upstream-key-env"))
	}
	d := gateway.DefaultDeployment()
	d.Name, d.URL, d.KeyFile, d.KeyEnv = "upstream", o.url, o.keyFile, o.keyEnv
	d.Revision = uint64(time.Now().UnixNano()) // a restart enables models again after an overrun
	// These checks use copies, because the defaults depend on the platform, which a setting can name.
	if gateway.IsPlatform(o.url) {
		d.Platform, d.URL = o.url, ""
	} else if err := new(*d).Complete(); err != nil {
		return nil, exit.UsageError(fmt.Errorf("--upstream: %w", err))
	}
	d.Provider = o.provider
	if probe := (gateway.DeploymentConfig{Name: d.Name, URL: "http://localhost", Provider: d.Provider}); probe.Complete() != nil {
		return nil, exit.UsageError(errors.New("--upstream-provider must be 1 to 128 ASCII characters without spaces"))
	}
	if err := applySettings(d, o.settings); err != nil {
		return nil, exit.UsageError(fmt.Errorf("--upstream-set: %w", err))
	}
	if _, err := d.Key(); err != nil {
		return nil, keyError(d, err)
	}
	return d, nil
}

var settingName = regexp.MustCompile(`^[A-Za-z][\w.-]*$`)

// applySettings decodes each NAME=VALUE as the line "NAME: VALUE" of a deployment in gateway.yaml.
func applySettings(d *gateway.DeploymentConfig, settings []string) error {
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		if !settingName.MatchString(name) || strings.TrimSpace(value) == "" || strings.ContainsAny(value, "\r\n") {
			return errors.New("expected NAME=VALUE on one line, such as timeout=20m or 'allow_fields=[top_k, min_p]'")
		}
		err := yamlfile.DecodeConfig([]byte(name+": "+value), d, yamlfile.Amount("allowance"))
		if located, ok := errors.AsType[*textfile.Error](err); ok {
			return errors.New(located.Problem) // a flag has no line number
		} else if err != nil {
			return err
		}
	}
	if err := d.Complete(); err != nil {
		return err
	}
	return d.LoadModelLimits()
}

// These match the usual names of variables and files. Anything else could be a pasted key.
var (
	variableName = regexp.MustCompile(`^([A-Z]{1,12}[0-9]?|[A-Z][A-Z0-9]{0,11}(_[A-Z0-9]{1,12})+)$`)
	fileName     = regexp.MustCompile(`^([/~.]|[A-Za-z]:\\)|\.[a-z]{1,6}$|^[a-z]{1,12}([-_/][a-z]{1,12})*$`)
)

// keyError explains why the upstream server's key could not be read, without showing a key that was
// passed instead of a name.
func keyError(d *gateway.DeploymentConfig, err error) error {
	const hidden = "the value is not shown because it may be a key; "
	if d.KeyFile != "" {
		if _, statErr := os.Lstat(d.KeyFile); statErr != nil && !fileName.MatchString(d.KeyFile) {
			return exit.UsageError(fmt.Errorf("--upstream-key-file: %w", fs.ErrNotExist), hidden+"pass the path of a file that contains the key")
		}
		return exit.UsageError(fmt.Errorf("--upstream-key-file: %w", err))
	}
	switch value, set := os.LookupEnv(d.KeyEnv); {
	case strings.TrimSpace(value) != "":
		return exit.UsageError(fmt.Errorf("--upstream-key-env: the environment variable %s must contain the API key and nothing else", d.KeyEnv))
	case set || variableName.MatchString(d.KeyEnv):
		return exit.UsageError(fmt.Errorf("--upstream-key-env: the environment variable %s is empty or not set", d.KeyEnv),
			"export it with the upstream server's API key")
	}
	return exit.UsageError(errors.New("--upstream-key-env: no environment variable has that name"),
		hidden+"pass a variable's name, such as OPENAI_API_KEY, without $")
}

// startDevGateway registers and starts a gateway, and adds its URL to the ready file.
func startDevGateway(ctx context.Context, d *server.Dev, r *server.ReadyFile, port int, c *gateway.Config, log *slog.Logger) (*gateway.Gateway, error) {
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
	c.Cluster = gateway.ClusterConfig{
		Addresses: r.GRPC, CAFile: r.CA, KeyFile: store.KeyFile(agents.GatewayFiles), TokenFile: store.TokenFile(agents.GatewayFiles),
	}
	g, err := gateway.Start(ctx, c, log)
	if err != nil {
		return nil, err
	}
	r.InferenceURL, r.InferenceMetrics = g.URL(), g.MetricsURL()
	d.SetInferenceURL(r.InferenceURL)
	d.SetGatewayStatus(g.Status)
	r.InferenceKeyEnv = c.Deployments[0].KeyEnv
	return g, nil
}

// stopDevGateway gives running calls a moment to finish.
func stopDevGateway(ctx context.Context, g *gateway.Gateway) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	return g.Close(ctx)
}
