package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/guardrail"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

// Config is a gateway's configuration file. docs/reference/inference-config.md describes the settings.
type Config struct {
	Listen          string             `yaml:"listen"`
	MetricsListen   string             `yaml:"metrics_listen"`
	TLS             TLSConfig          `yaml:"tls"`
	DataDir         string             `yaml:"data_dir"`
	Cluster         ClusterConfig      `yaml:"cluster"`
	PriceBook       string             `yaml:"price_book"`
	Admission       string             `yaml:"admission"`
	MaxRequestBytes int64              `yaml:"max_request_bytes"`
	Wait            time.Duration      `yaml:"wait"`
	OTLPEndpoint    string             `yaml:"otlp_endpoint"`
	Deployments     []DeploymentConfig `yaml:"deployments"`
	Aliases         []AliasConfig      `yaml:"aliases"`

	LabelRepositories bool `yaml:"label_repositories"`
	// NoProvider starts the gateway without deployments or prices. It refuses every model call.
	NoProvider bool `yaml:"no_provider"`

	// Files from release 0.8 have these keys, which select what is now the only behavior.
	Defaults        string `yaml:"defaults"`
	EarlyKeepAlives bool   `yaml:"early_keep_alives"`

	Node *Node `yaml:"-"` // nil for a separate gateway
	// RecordsProviders makes the gateway record its deployments in the ledger before it serves them.
	RecordsProviders bool `yaml:"-"`
}

// TLSConfig has the listener's certificate.
type TLSConfig struct {
	CertFile string `yaml:"cert_file"`
	KeyFile  string `yaml:"key_file"`
	// Disabled allows plain HTTP on an address other than loopback, behind a proxy that ends TLS.
	Disabled bool `yaml:"disabled"`
}

// ClusterConfig says how the gateway reaches the ledger.
type ClusterConfig struct {
	Addresses []string `yaml:"addresses"`
	CAFile    string   `yaml:"ca_file"`
	KeyFile   string   `yaml:"key_file"`
	TokenFile string   `yaml:"token_file"`
}

// DeploymentConfig is one model, or every priced model, at one provider endpoint.
type DeploymentConfig struct {
	Name             string            `yaml:"name"`
	Defaults         string            `yaml:"defaults"` // ignored, as in Config
	URL              string            `yaml:"url"`
	Provider         string            `yaml:"provider"`
	Model            string            `yaml:"model"`
	UpstreamModel    string            `yaml:"upstream_model"`
	KeyFile          string            `yaml:"key_file"`
	KeyEnv           string            `yaml:"key_env"`
	KeyHeader        string            `yaml:"key_header"`
	Region           string            `yaml:"region"`
	Local            bool              `yaml:"local"`
	APIs             []string          `yaml:"apis"`
	ContextWindow    uint64            `yaml:"context_window"`
	ContextWindows   map[string]uint64 `yaml:"context_windows"`
	DefaultOutput    uint64            `yaml:"default_output"`
	TemplateOverhead *uint64           `yaml:"template_overhead"`
	ImageTokens      uint64            `yaml:"image_tokens"`
	LimitField       string            `yaml:"limit_field"`
	Timeout          time.Duration     `yaml:"timeout"`
	UnbilledStatuses []int             `yaml:"unbilled_statuses"`
	AllowFields      []string          `yaml:"allow_fields"`
	Allowance        string            `yaml:"allowance"`
	Revision         uint64            `yaml:"revision"`

	ModelLimits        string            `yaml:"model_limits"`
	MaxOutputs         map[string]uint64 `yaml:"max_outputs"`
	FitOutput          bool              `yaml:"fit_output"`
	CountTokens        bool              `yaml:"count_tokens"`
	ForwardUnknown     bool              `yaml:"forward_unknown"`
	SearchTokens       uint64            `yaml:"search_tokens"`
	UnbilledErrors     bool              `yaml:"unbilled_errors"`
	CancelOnDisconnect bool              `yaml:"cancel_on_disconnect"`
	HostedSearch       bool              `yaml:"hosted_search"`
	OwnModelsOnly      bool              `yaml:"own_models_only"`

	// ListedProviders has the provider of each name in ModelLimits that has no prefix.
	ListedProviders map[string]string `yaml:"-"`

	Platform    string                 `yaml:"platform"`
	Project     string                 `yaml:"project"`
	Credentials string                 `yaml:"credentials"`
	AWS         cloudauth.AWSConfig    `yaml:"aws"`
	Google      cloudauth.GoogleConfig `yaml:"google"`
	Azure       cloudauth.AzureConfig  `yaml:"azure"`

	DeploymentType string   `yaml:"deployment_type"`
	BetaFlags      []string `yaml:"beta_flags"`
	SendCallID     bool     `yaml:"send_call_id"`

	Guardrail *guardrail.Config `yaml:"guardrail"`
}

// AliasConfig is a model name that several deployments serve.
type AliasConfig struct {
	Name        string        `yaml:"name"`
	Deployments []AliasMember `yaml:"deployments"`
}

// AliasMember is one deployment of an alias. Members without a weight are fallbacks, in order.
type AliasMember struct {
	Name   string `yaml:"name"`
	Weight uint16 `yaml:"weight"`
}

// Defaults and limits of the settings.
const (
	DefaultListen = "127.0.0.1:7480"

	defaultMaxRequest       = 32 << 20
	maxMaxRequest           = 1 << 30
	defaultWait             = 5 * time.Second
	defaultContextWindow    = 1 << 20
	defaultOutput           = 4096
	defaultTemplateOverhead = 1024
	defaultTimeout          = time.Hour // the longest call that Anthropic's clients expect
	maxTimeout              = kind.MaxCallTimeout / 2
)

var (
	defaultUnbilled = []int{400, 401, 402, 403, 404, 405, 413, 415, 422, 429, 503, 529}
	servedAPIs      = []wire.API{wire.Chat, wire.Responses, wire.Embeddings, wire.Messages, wire.CountTokens, wire.Compact, wire.InputTokens}
	defaultAPIs     = []string{"chat", "responses", "embeddings", "messages"}
	allAPIs         = append(slices.Clip(defaultAPIs), "converse", "generate_content")

	namePattern     = regexp.MustCompile(`^[!-~]{1,128}$`)
	variablePattern = regexp.MustCompile(`^[A-Z0-9]*(_[A-Z0-9]+)+$`)
	headerPattern   = regexp.MustCompile(`^[A-Za-z0-9-]*$`)
)

// LoadConfig reads and checks a configuration file. Relative paths in it start at its directory.
func LoadConfig(path string) (*Config, error) {
	return loadFile(path, nil)
}

func loadFile(path string, node *Node) (*Config, error) {
	text, err := yamlfile.Read(path)
	if err != nil {
		return nil, err
	}
	c := new(Config)
	if err = yamlfile.DecodeConfig(text, c, yamlfile.Amount("allowance")); err == nil {
		err = c.applyDefaults(text)
	}
	if c.Node = node; err == nil && node != nil {
		err = c.checkNodeSettings()
	}
	if err == nil {
		err = c.complete()
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	files := []*string{&c.DataDir, &c.TLS.CertFile, &c.TLS.KeyFile, &c.Cluster.CAFile, &c.Cluster.KeyFile, &c.Cluster.TokenFile}
	for i := range c.Deployments {
		files = append(files, &c.Deployments[i].KeyFile, &c.Deployments[i].ModelLimits, &c.Deployments[i].Google.CredentialsFile)
		if g := c.Deployments[i].Guardrail; g != nil {
			files = append(files, &g.KeyFile)
		}
	}
	for _, file := range files {
		if *file != "" && !filepath.IsAbs(*file) {
			*file = filepath.Join(filepath.Dir(path), *file)
		}
	}
	for i := range c.Deployments {
		if err := c.Deployments[i].LoadModelLimits(); err != nil {
			return nil, fmt.Errorf("%s: deployment %q: %w", path, c.Deployments[i].Name, err)
		}
	}
	return c, nil
}

// Values of Config.Admission.
const (
	AdmissionCommit = "commit" // each call waits for its own reservation; the default
	AdmissionAhead  = "ahead"  // a call can use a reservation from before it arrived
)

// CheckAdmission checks a value of Config.Admission, which can be empty.
func CheckAdmission(mode string) error {
	if mode != "" && mode != AdmissionCommit && mode != AdmissionAhead {
		return errors.New("write commit or ahead")
	}
	return nil
}

// complete fills in defaults and checks the settings.
func (c *Config) complete() error {
	c.Listen, c.DataDir = cmp.Or(c.Listen, DefaultListen), cmp.Or(c.DataDir, "data")
	c.MaxRequestBytes, c.Wait = cmp.Or(c.MaxRequestBytes, defaultMaxRequest), cmp.Or(c.Wait, defaultWait)
	host, _, err := net.SplitHostPort(c.Listen)
	switch {
	case err != nil:
		return fmt.Errorf("listen %q is not HOST:PORT", c.Listen)
	case (c.TLS.CertFile == "") != (c.TLS.KeyFile == "") || c.TLS.Disabled && c.TLS.CertFile != "":
		return errors.New("tls needs both cert_file and key_file, or only disabled")
	case c.TLS.CertFile == "" && !c.TLS.Disabled && !loopback.IsHost(host):
		return fmt.Errorf("listen %q would receive tokens and prompts in clear text; set tls.cert_file and tls.key_file, or tls.disabled behind a proxy", c.Listen)
	case c.Node == nil && (len(c.Cluster.Addresses) == 0 || c.Cluster.CAFile == "" || c.Cluster.KeyFile == "" || c.Cluster.TokenFile == ""):
		return errors.New("cluster needs addresses, ca_file, key_file and token_file; `creto inference register` writes them")
	case c.MaxRequestBytes < 1 || c.MaxRequestBytes > maxMaxRequest:
		return fmt.Errorf("max_request_bytes %d is not between 1 and %d", c.MaxRequestBytes, maxMaxRequest)
	case c.Wait < time.Millisecond || c.Wait > time.Hour:
		return fmt.Errorf("wait %s is not between 1ms and 1h", c.Wait)
	case CheckAdmission(c.Admission) != nil:
		return fmt.Errorf("admission is %q: %w", c.Admission, CheckAdmission(c.Admission))
	case c.NoProvider && len(c.Deployments) > 0:
		return errors.New("no_provider conflicts with deployments; remove one of them")
	case !c.NoProvider && len(c.Deployments) == 0 && (c.Node == nil || !c.Node.Selected):
		return errors.New("deployments is empty; add one with a name and a url")
	}
	models := map[string]string{} // by deployment
	for i := range c.Deployments {
		d := &c.Deployments[i]
		if _, twice := models[d.Name]; twice {
			return fmt.Errorf("deployment %q is listed twice", d.Name)
		}
		if err := d.Complete(); err != nil {
			return fmt.Errorf("deployment %q: %w", d.Name, err)
		}
		models[d.Name] = d.Model
	}
	// Setup checks this itself, but release 0.8's let older clusters pass, and their nodes must start.
	fromSetup := c.Node != nil && c.Defaults != ""
	if unknown := UnknownProviders(c.Deployments); len(unknown) > 0 && !fromSetup {
		return fmt.Errorf("deployment %q: %w", c.Deployments[unknown[0]].Name, ErrUnknownProvider)
	}
	for i, a := range c.Aliases {
		if slices.ContainsFunc(c.Aliases[:i], func(b AliasConfig) bool { return b.Name == a.Name }) {
			return fmt.Errorf("alias %q is listed twice", a.Name)
		}
		if err := a.check(models); err != nil {
			return fmt.Errorf("alias %q: %w", a.Name, err)
		}
	}
	return nil
}

// Complete fills in defaults and checks the settings.
func (d *DeploymentConfig) Complete() error {
	d.ContextWindow = cmp.Or(d.ContextWindow, defaultContextWindow)
	d.TemplateOverhead, d.Timeout = cmp.Or(d.TemplateOverhead, new(uint64(defaultTemplateOverhead))), cmp.Or(d.Timeout, defaultTimeout)
	if err := d.completePlatform(); err != nil {
		return err
	}
	u, err := url.Parse(d.URL)
	switch {
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		return errors.New("url must start with http:// or https://, as in https://api.openai.com/v1")
	case slices.ContainsFunc(servedAPIs, func(api wire.API) bool { return strings.HasSuffix(strings.TrimSuffix(u.Path, "/"), api.Path()) }):
		return errors.New("url must be the base URL, as in https://api.openai.com/v1; remove a path such as /chat/completions")
	case u.User != nil:
		return errors.New("url must not contain credentials; use key_file or key_env")
	case !namePattern.MatchString(d.Name) || slices.ContainsFunc([]string{d.Provider, d.Model, d.Region}, func(s string) bool { return s != "" && !namePattern.MatchString(s) }):
		return errors.New("name, provider, model and region must be 1 to 128 ASCII characters without spaces")
	case d.UpstreamModel != "" && d.Model == "":
		return errors.New("upstream_model needs model, the name in the price book")
	case d.KeyFile != "" && d.KeyEnv != "":
		return errors.New("set key_file or key_env, not both")
	case !headerPattern.MatchString(d.KeyHeader):
		return errors.New("key_header is not the name of an HTTP header")
	case len(d.APIs) == 0 || slices.ContainsFunc(d.APIs, func(api string) bool { return !slices.Contains(allAPIs, api) }):
		return fmt.Errorf("apis %v must be among %v", d.APIs, allAPIs)
	case !slices.Contains([]string{"", "auto", "max_tokens", "max_completion_tokens"}, d.LimitField):
		return fmt.Errorf("limit_field %q is not auto, max_tokens or max_completion_tokens", d.LimitField)
	case d.Timeout < time.Millisecond || d.Timeout > maxTimeout:
		return fmt.Errorf("timeout %s is not between 1ms and %s", d.Timeout, maxTimeout)
	case slices.ContainsFunc(d.UnbilledStatuses, func(status int) bool { return status < 400 || status > 599 }):
		return fmt.Errorf("unbilled_statuses %v must be between 400 and 599", d.UnbilledStatuses)
	}
	if err := d.checkCredentials(u); err != nil {
		return err
	}
	if err := d.checkPricing(); err != nil {
		return err
	}
	if err := d.checkGuardrail(); err != nil {
		return err
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = ""
		d.URL = u.JoinPath(platforms[d.Platform].basePath).String()
	}
	_, err = d.allowance()
	return err
}

// allowance returns the allowance as a quantity of the money meter.
func (d *DeploymentConfig) allowance() (uint64, error) {
	amount, err := price.Parse(cmp.Or(d.Allowance, "0"))
	if err != nil || amount.Sign() < 0 {
		return 0, fmt.Errorf("allowance %q is not an amount such as 0.50, in the price book's currency", d.Allowance)
	}
	return money.Units(amount)
}

func (a *AliasConfig) check(models map[string]string) error {
	if !namePattern.MatchString(a.Name) || len(a.Deployments) == 0 {
		return errors.New("it needs deployments, and a name of 1 to 128 ASCII characters without spaces")
	}
	for i, m := range a.Deployments {
		switch model, ok := models[m.Name]; {
		case !ok:
			return fmt.Errorf("there is no deployment %q", m.Name)
		case model == "":
			return fmt.Errorf("deployment %q needs a model to be part of an alias", m.Name)
		case slices.ContainsFunc(a.Deployments[:i], func(other AliasMember) bool { return other.Name == m.Name }):
			return fmt.Errorf("deployment %q is listed twice", m.Name)
		}
	}
	return nil
}
