// Package secrets reads the secrets that a sandbox node gives to sandboxes, from files or from a
// Vault-compatible server. It says where a secret may be sent. Who may use it is the policy action
// secret.use, which package egress checks.
//
// No value appears in an error or in the formatted or JSON form of any type here.
package secrets

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
)

// Config is the secrets section of a node's configuration file.
type Config struct {
	Vault *VaultServer    `yaml:"vault"`
	Items map[string]Item `yaml:"items"` // by name

	// Dir is the directory of relative file names.
	Dir string `yaml:"-"`
}

// Delivery is how a secret reaches its destination.
type Delivery string

// The deliveries.
const (
	Proxy  Delivery = "proxy"  // the sandbox gets a placeholder, which the egress proxy replaces
	Memory Delivery = "memory" // the sandbox gets the value
)

// Item configures one secret. It has either a File or a Vault source.
type Item struct {
	Env      string        `yaml:"env"`      // the default is the name in upper case, with _ for - and .
	Delivery Delivery      `yaml:"delivery"` // the default is Proxy
	TTL      time.Duration `yaml:"ttl"`      // from the sandbox's start; 0 means until it ends

	File  string    `yaml:"file"`
	Vault *VaultKey `yaml:"vault"`

	// The proxy injects the secret only into requests that match all of these. Hosts is required,
	// and any other empty list matches everything.
	Hosts   []string `yaml:"hosts"` // a name, or *.example.com for all of its subdomains
	Ports   []uint16 `yaml:"ports"`
	Methods []string `yaml:"methods"`
	Paths   []string `yaml:"paths"` // prefixes of whole segments

	// Git limits the secret to the git requests of runs. The node sends it as the password of Username.
	Git      bool   `yaml:"git"`
	Username string `yaml:"username"` // the default is x-access-token
	Scheme   string `yaml:"scheme"`   // basic, which is the default, or bearer
	// API lets the node also use a git secret to read issues and open pull requests. It is the type of
	// the git host: github, gitlab or gitea.
	API string `yaml:"api"`
}

var (
	nameSyntax   = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,63}$`)
	envSyntax    = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	hostSyntax   = regexp.MustCompile(`^(\*\.[a-z0-9_-]+\.)?([a-z0-9_-]+\.)*[a-z][a-z0-9-]*$`)
	methodSyntax = regexp.MustCompile(`^[A-Z]+$`)
)

// A Store holds the secrets of a node. It is safe for concurrent use, and a nil Store is empty.
type Store struct {
	secrets map[string]*Secret
	vault   *vault // nil unless it is configured
}

// Open validates the configuration. It reads no value, so a node can start while a source is down.
func Open(cfg Config) (*Store, error) {
	var server *vault
	if cfg.Vault != nil {
		var err error
		if server, err = openVault(*cfg.Vault, cfg.path); err != nil {
			return nil, fmt.Errorf("secrets.vault: %w", err)
		}
	}
	store := &Store{secrets: map[string]*Secret{}, vault: server}
	for _, name := range slices.Sorted(maps.Keys(cfg.Items)) {
		item := cfg.Items[name]
		item.File = cfg.path(item.File)
		s, err := newSecret(name, item, server)
		if err != nil {
			return nil, fmt.Errorf("secret %q: %w", name, err)
		}
		store.secrets[name] = s
	}
	return store, nil
}

// Get returns the secret of that name.
func (s *Store) Get(name string) (*Secret, bool) {
	if s == nil {
		return nil, false
	}
	secret, ok := s.secrets[name]
	return secret, ok
}

func (c Config) path(name string) string {
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(c.Dir, name)
}

func newSecret(name string, item Item, server *vault) (*Secret, error) {
	item.Env = cmp.Or(item.Env, strings.NewReplacer("-", "_", ".", "_").Replace(strings.ToUpper(name)))
	item.Delivery = cmp.Or(item.Delivery, Proxy)
	if !nameSyntax.MatchString(name) {
		return nil, errors.New("the name must have the form [a-z0-9][a-z0-9._-]* and at most 64 characters")
	}
	if err := item.check(); err != nil {
		return nil, err
	}
	read := fileSource(item.File)
	if item.Vault != nil {
		var err error
		if read, err = server.source(*item.Vault); err != nil {
			return nil, err
		}
	}
	return &Secret{
		Name: name, Env: item.Env, Delivery: item.Delivery, TTL: item.TTL, Git: item.Git, Username: cmp.Or(item.Username, "x-access-token"),
		Bearer: item.Scheme == "bearer", API: item.API, scope: item, read: cached(read, cacheTime),
	}, nil
}

func (it *Item) check() error {
	switch {
	case !envSyntax.MatchString(it.Env):
		return fmt.Errorf("env %q is not the name of an environment variable", it.Env)
	case it.Delivery != Proxy && it.Delivery != Memory:
		return fmt.Errorf("delivery %q must be proxy or memory", it.Delivery)
	case it.Git && it.Delivery == Memory:
		return errors.New("a git secret never enters a sandbox; remove delivery")
	case it.Username != "" && !it.Git, strings.Contains(it.Username, ":"):
		return errors.New("username needs git: true, and must not contain a colon")
	case !it.Git && it.Scheme+it.API != "":
		return errors.New("scheme and api need git: true")
	case it.Scheme != "" && it.Scheme != "basic" && it.Scheme != "bearer":
		return fmt.Errorf("scheme %q must be basic or bearer", it.Scheme)
	case it.API != "" && !slices.Contains(forge.Types, it.API):
		return fmt.Errorf("api %q must be github, gitlab or gitea; use gitea for Forgejo", it.API)
	case it.TTL < 0:
		return errors.New("ttl must not be negative")
	case (it.File == "") == (it.Vault == nil):
		return errors.New("set either file or vault")
	case it.Delivery == Proxy && len(it.Hosts) == 0:
		return errors.New("set hosts to the names that may receive the secret")
	case it.Delivery == Memory && len(it.Hosts)+len(it.Ports)+len(it.Methods)+len(it.Paths) > 0:
		return errors.New("hosts, ports, methods and paths cannot limit a secret that is delivered in memory; remove them or use delivery proxy")
	case slices.Contains(it.Ports, 0):
		return errors.New("ports must be from 1 to 65535")
	}
	for _, host := range it.Hosts {
		if !hostSyntax.MatchString(host) {
			return fmt.Errorf("host %q must be a lower-case DNS name such as api.example.com or *.example.com", host)
		}
	}
	for _, method := range it.Methods {
		if !methodSyntax.MatchString(method) {
			return fmt.Errorf("method %q must be in upper case, such as GET", method)
		}
	}
	for _, path := range it.Paths {
		if !strings.HasPrefix(path, "/") || strings.ContainsAny(path, "*?#") || mayTraverse(path) {
			return fmt.Errorf("path %q must be a prefix such as /v1/messages, without wildcards, a query or dot segments", path)
		}
	}
	return nil
}
