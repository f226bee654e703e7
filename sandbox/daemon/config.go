package daemon

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/sandbox/daemon/attest"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/egress"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Defaults of a Config.
const (
	DefaultCapacity = 32
	DefaultLease    = time.Minute
)

// Config is a node's configuration file. docs/operations/sandbox-nodes.md describes the settings.
type Config struct {
	Backends    []Backend       `yaml:"backends"`
	Capacity    int             `yaml:"capacity"`
	Lease       time.Duration   `yaml:"lease"`
	Images      Images          `yaml:"images"`
	Egress      egress.Settings `yaml:"egress"`
	Secrets     secrets.Config  `yaml:"secrets"`
	Attestation *attest.Config  `yaml:"attestation"`

	file     string
	document *yamlfile.Document
}

// Images says where a node may read images, and how large they may be.
type Images struct {
	image.Sources `yaml:",inline"`
	MaxBytes      uint64 `yaml:"max_bytes"`
	MaxFiles      uint32 `yaml:"max_files"`
	MaxLayers     uint16 `yaml:"max_layers"`
}

// LoadConfig reads and checks a configuration file. Relative paths in it start at its directory.
// An empty name gives the defaults.
func LoadConfig(file string) (*Config, error) {
	var text []byte
	if file != "" {
		var err error
		if text, err = yamlfile.Read(file); err != nil {
			return nil, err
		}
	}
	return parseConfig(file, text)
}

func parseConfig(file string, text []byte) (_ *Config, err error) {
	c := &Config{Capacity: DefaultCapacity, Lease: DefaultLease, file: file}
	if c.document, err = yamlfile.ParseConfig(text, c); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if len(c.Backends) == 0 {
		c.Backends = []Backend{{Type: gvisorBackend}}
	}
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, err
	}
	c.resolvePaths(dir)
	if err := c.check(); err != nil {
		return nil, err
	}
	if _, _, _, err := c.open(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Config) resolvePaths(dir string) {
	c.Egress.Dir, c.Secrets.Dir = dir, dir
	var paths []*string
	for i := range c.Backends {
		b := &c.Backends[i]
		paths = append(paths, &b.Init, &b.Runsc, &b.Address, &b.RuntimePath, &b.RuntimeConfig)
	}
	for i := range c.Images.Directories {
		paths = append(paths, &c.Images.Directories[i])
	}
	if c.Attestation != nil {
		paths = append(paths, &c.Attestation.CAFile)
	}
	for _, path := range paths {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(dir, *path)
		}
	}
}

func (c *Config) check() error {
	switch {
	case c.Capacity < 1 || c.Capacity > kind.MaxCapacity:
		return c.errorAt("capacity", fmt.Sprintf("expected a number from 1 to %d", kind.MaxCapacity))
	case int64(c.Lease) < kind.MinLease || int64(c.Lease) > kind.MaxLease:
		return c.errorAt("lease", "expected a duration from 2s to 1h")
	}
	for i, b := range c.Backends {
		if key, problem := b.check(); problem != "" {
			return c.errorAt(fmt.Sprintf("backends[%d].%s", i, key), problem)
		}
	}
	return nil
}

// open returns the secrets, the egress gateway, and the source of attestation results if there is
// one. It contacts no server.
func (c *Config) open() (*secrets.Store, *egress.Gateway, attest.Source, error) {
	store, err := secrets.Open(c.Secrets)
	if err != nil {
		return nil, nil, nil, c.errorAt(c.invalidSecret(), err.Error())
	}
	gateway, err := egress.New(egress.Config{Settings: c.Egress, Secrets: store})
	if err != nil {
		return nil, nil, nil, c.errorAt("egress", err.Error())
	}
	if c.Attestation == nil {
		return store, gateway, nil, nil
	}
	trustee, err := attest.NewTrustee(*c.Attestation)
	if err != nil {
		return nil, nil, nil, c.errorAt("attestation", err.Error())
	}
	return store, gateway, trustee, nil
}

// invalidSecret returns the path of the part of the secrets that cannot be opened.
func (c *Config) invalidSecret() string {
	part := c.Secrets
	part.Items = nil
	if _, err := secrets.Open(part); err != nil {
		return "secrets.vault"
	}
	for _, name := range slices.Sorted(maps.Keys(c.Secrets.Items)) {
		part.Items = map[string]secrets.Item{name: c.Secrets.Items[name]}
		if _, err := secrets.Open(part); err != nil {
			return "secrets.items." + name
		}
	}
	return "secrets"
}

func (c *Config) openImages(dir string) (*image.Store, error) {
	limits := image.Limits{Bytes: int64(min(c.Images.MaxBytes, 1<<60)), Files: int(c.Images.MaxFiles), Layers: int(c.Images.MaxLayers)}
	transport, err := c.Egress.ImageTransport()
	if err != nil {
		return nil, c.errorAt("egress", err.Error())
	}
	store, err := image.NewStore(image.Config{Dir: dir, Transport: transport, Sources: c.Images.Sources, Limits: limits})
	if err != nil && len(c.Images.Registries) > 0 {
		return nil, c.errorAt("images", err.Error())
	}
	return store, err
}

// errorAt returns an error that names the file, and the line and value of a setting.
func (c *Config) errorAt(path, problem string) error {
	return fmt.Errorf("%s: %w", cmp.Or(c.file, "configuration"), c.document.ErrorAt(path, problem))
}
