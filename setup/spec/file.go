// Package spec loads and checks the file that describes a cluster to `creto setup`. It changes nothing.
package spec

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/nodeupdate"
)

// These limit the files that a description names, in bytes.
const (
	MaxKeySize  = 1 << 20 // also of certificates and secrets
	MaxListSize = litellm.MaxSize
)

const (
	issuerAdvice   = "write the provider's issuer URL, such as https://login.example.org"
	clientIDAdvice = "write the ID of the client that you registered at the provider"
)

// File describes a cluster. docs/reference/setup.md lists its keys.
type File struct {
	URL        string              `yaml:"url"` // an origin, without a trailing slash
	Hosts      []string            `yaml:"hosts"`
	TLS        *TLS                `yaml:"tls"`
	SignIn     *SignIn             `yaml:"sign_in"`
	Mail       *Mail               `yaml:"mail"`
	Admins     []string            `yaml:"admins"`
	TwoAdmins  *bool               `yaml:"two_admins"` // nil means true
	Proposers  []string            `yaml:"proposers"`  // people, and workloads of the teams
	Prices     string              `yaml:"prices"`     // a file or a URL
	Providers  []Provider          `yaml:"providers"`
	MCPServers []MCPServer         `yaml:"mcp_servers"`
	Admission  string              `yaml:"admission"` // Load sets the default
	Teams      []Team              `yaml:"teams"`
	Sandboxes  Sandboxes           `yaml:"sandboxes"`
	Roles      map[string][]string `yaml:"roles"`     // the groups of each reading role
	Retention  map[string]string   `yaml:"retention"` // the period of each class
	Archive    string              `yaml:"archive"`
	Backups    string              `yaml:"backups"`
	KeepLocal  time.Duration       `yaml:"keep_local"`
	Drain      Drain               `yaml:"drain"`
	Node       datadir.Config      `yaml:"node"`

	KeepSignatures time.Duration `yaml:"keep_signatures"`

	LabelRepositories bool `yaml:"label_repositories"`

	Witnesses    string `yaml:"witnesses"` // a policy file
	witnessesSum [32]byte

	// OtherTenants has the identity providers of tenants that setup does not manage.
	OtherTenants []datadir.OIDCConfig `yaml:"other_tenants"`

	Path     string   `yaml:"-"` // of the file itself
	Warnings []string `yaml:"-"`

	text            []byte
	doc             *yamlfile.Document
	declinesBackups bool              // the file has `backups: none`, and Backups is empty
	files           map[string]string // the paths that the description names, by key
}

// TLS is the certificate for the URL.
type TLS struct {
	CertFile string `yaml:"cert_file"`
	KeyFile  string `yaml:"key_file"`
}

// Drain has the times of a node's restart. A missing one has its default.
type Drain struct {
	Wait  *time.Duration `yaml:"wait"`
	Delay *time.Duration `yaml:"delay"`
}

// Times returns Wait and Delay, or their defaults.
func (d Drain) Times() (wait, delay time.Duration) {
	return *cmp.Or(d.Wait, new(nodeupdate.DefaultWait)), *cmp.Or(d.Delay, new(nodeupdate.DefaultDelay))
}

// SignIn is an OpenID Connect provider.
type SignIn struct {
	Issuer           string `yaml:"issuer"`
	ClientID         string `yaml:"client_id"`
	ClientSecretFile string `yaml:"client_secret_file"`
	SCIMTokenFile    string `yaml:"scim_token_file"`
	// OutageGrace is nil for the default.
	OutageGrace *time.Duration `yaml:"outage_grace"`
}

// Load reads a description and reports all its problems. It resolves the paths in it, except those
// under node, against the file's directory.
func Load(path string) (*File, error) {
	text, err := yamlfile.Read(path)
	if err != nil {
		return nil, err
	}
	if err := yamlfile.CheckKeyCounts(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	f := &File{Path: path, text: text, files: map[string]string{}}
	if f.doc, err = yamlfile.ParseConfig(text, f, yamlfile.Name("admins", "group", "groups", "people", "managers", "owner"),
		yamlfile.Count("budget", "max_budget", "member_budget", "quotas"), yamlfile.Amount("allowance", "input", "output")); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if err := errors.Join(f.validateURL(), f.validateHosts(), f.validateFiles(), f.validatePeople(), f.validateProviders(), f.validateMCP(),
		f.validateTeams(), f.validateSandboxes(), f.validateWorkloads(), f.validateProposers(),
		f.validateOtherTenants(), f.validateRoles(), f.validateRetention(), f.validateArchive(), f.validateBackups(), f.validateDrain(), f.validateNode()); err != nil {
		return nil, err
	}
	if err := f.checkEmptyKeys(); err != nil { // last, because the checks above say what their keys need
		return nil, err
	}
	f.limitWarnings()
	return f, nil
}

// ErrorAt returns an error with the file, the line and the value of a key such as "teams[0].budget".
func (f *File) ErrorAt(key, format string, args ...any) error {
	return fmt.Errorf("%s: %w", f.Path, f.doc.ErrorAt(key, shorten(fmt.Sprintf(format, args...))))
}

func (f *File) warnAt(key, text string) {
	f.Warnings = append(f.Warnings, f.ErrorAt(key, "%s", text).Error())
}

// Require returns nil if ok, and otherwise the error for a key.
func (f *File) Require(ok bool, key, format string, args ...any) error {
	if ok {
		return nil
	}
	return f.ErrorAt(key, format, args...)
}

// requireNoControl refuses a name that could change a terminal or break a line of a mail.
func (f *File) requireNoControl(key, name string) error {
	return f.Require(!strings.ContainsFunc(name, unicode.IsControl), key, "remove the control character")
}

// requirePrintable applies requireNoControl to a list of names, and reports the first error.
func (f *File) requirePrintable(key string, names []string) error {
	for i, name := range names {
		if err := f.requireNoControl(fmt.Sprintf("%s[%d]", key, i), name); err != nil {
			return err
		}
	}
	return nil
}

// Written returns the values of the file's top-level keys, without defaults.
func (f *File) Written() (values map[string]any, err error) {
	err = yaml.Unmarshal(f.text, &values)
	return values, err
}

// PricesURL reports whether Prices is a URL.
func (f *File) PricesURL() bool { return strings.Contains(f.Prices, "://") }

// OIDC returns the nodes' settings for sign_in, without the tenant. The first entry of
// node.console.oidc supplies the others, such as scopes.
func (f *File) OIDC() (c datadir.OIDCConfig) {
	if len(f.Node.Console.OIDC) > 0 {
		c = f.Node.Console.OIDC[0]
	}
	if c.Scopes == nil {
		c.Scopes = defaultScopes()
	}
	c.Issuer, c.ClientID, c.ClientSecretFile = f.SignIn.Issuer, f.SignIn.ClientID, f.SignIn.ClientSecretFile
	return c
}

func defaultScopes() []string { return []string{"profile", "email"} }

// OwnsKEK reports whether the nodes use the recovery file's key-encryption key.
func (f *File) OwnsKEK() bool { return len(f.Node.KEKs) == 0 }

// PlainHTTP reports whether the URL lacks TLS.
func (f *File) PlainHTTP() bool { return strings.HasPrefix(f.URL, "http://") }

func (f *File) validateURL() error {
	if f.URL = (&datadir.ConsoleConfig{URL: f.URL}).Origin(); f.URL == "" {
		return f.ErrorAt("url", "write https://NAME or http://localhost:PORT, without a path; passkeys do not work with an IP address")
	}
	return f.Require(f.TLS == nil || !f.PlainHTTP(), "tls", "url does not use TLS; remove tls, or use an https:// URL")
}

// validateFiles resolves the paths and checks that the files can be read.
func (f *File) validateFiles() error {
	var errs []error
	limited := func(key string, path *string, required bool, limit int64) {
		if *path == "" {
			errs = append(errs, f.Require(!required, key, "name a file"))
			return
		}
		if !filepath.IsAbs(*path) {
			*path = filepath.Join(filepath.Dir(f.Path), *path)
		}
		f.files[key] = *path
		text, err := boundedfile.Read(*path, limit)
		if _, ok := errors.AsType[*os.PathError](err); ok {
			err = fmt.Errorf("%w; paths start at this file's directory", err)
		}
		errs = append(errs, f.Require(err == nil, key, "%v", err), f.Require(err != nil || len(text) > 0, key, "the file is empty"))
	}
	file := func(key string, path *string, required bool) { limited(key, path, required, MaxKeySize) }
	if f.TLS != nil {
		file("tls.cert_file", &f.TLS.CertFile, true)
		file("tls.key_file", &f.TLS.KeyFile, true)
	}
	if f.SignIn != nil {
		file("sign_in.client_secret_file", &f.SignIn.ClientSecretFile, false)
		file("sign_in.scim_token_file", &f.SignIn.SCIMTokenFile, false)
	}
	for i := range f.OtherTenants {
		file(otherTenantKey(i)+".client_secret_file", &f.OtherTenants[i].ClientSecretFile, false)
		file(otherTenantKey(i)+".scim_token_file", &f.OtherTenants[i].SCIMTokenFile, false)
	}
	if f.Mail != nil {
		file("mail.password_file", &f.Mail.PasswordFile, false)
		file("mail.client_secret_file", &f.Mail.ClientSecretFile, false)
		_, err := f.Mail.Config()
		errs = append(errs, f.Require(err == nil || errors.Is(err, os.ErrNotExist), "mail", "%v", err))
	}
	limited("witnesses", &f.Witnesses, false, verify.MaxTrustSize)
	errs = append(errs, f.validateWitnesses())
	if !f.PricesURL() {
		limited("prices", &f.Prices, len(f.Providers) > 0, MaxListSize)
	}
	for i := range f.Providers {
		p, key := &f.Providers[i], fmt.Sprintf("providers[%d].", i)
		file(key+"key_file", &p.KeyFile, false)
		limited(key+"model_limits", &p.ModelLimits, false, MaxListSize)
		file(key+"google.credentials_file", &p.Google.CredentialsFile, false)
		if p.Guardrail != nil {
			file(key+"guardrail.key_file", &p.Guardrail.KeyFile, false)
		}
	}
	for i := range f.MCPServers {
		s, key := &f.MCPServers[i], fmt.Sprintf("mcp_servers[%d].", i)
		file(key+"key_file", &s.KeyFile, false)
		if s.OAuth != nil {
			file(key+"oauth.client_secret_file", &s.OAuth.SecretFile, false)
		}
	}
	for i := range f.Sandboxes.Egress.CAFiles {
		file(fmt.Sprintf("sandboxes.egress.ca_files[%d]", i), &f.Sandboxes.Egress.CAFiles[i], true)
	}
	for name, secret := range f.Sandboxes.Secrets {
		file("sandboxes.secrets."+name+".file", &secret.File, false)
		f.Sandboxes.Secrets[name] = secret
	}
	return errors.Join(errs...)
}

func (f *File) validatePeople() error {
	errs := []error{f.Require(len(f.Admins) > 0, "admins", "name at least one person, as in admins: [ada]"), f.requirePrintable("admins", f.Admins)}
	taken := map[string]bool{}
	for i, name := range f.Admins {
		errs = append(errs, f.Require(name != "" && !taken[name], fmt.Sprintf("admins[%d]", i), "give each admin a different name"))
		taken[name] = true
	}
	errs = append(errs, f.validateTwoAdmins())
	if s := f.SignIn; s != nil {
		u, err := url.Parse(s.Issuer)
		errs = append(errs, f.Require(err == nil && u.Host != "", "sign_in.issuer", issuerAdvice),
			f.Require(s.ClientID != "", "sign_in.client_id", clientIDAdvice))
		if s.OutageGrace != nil {
			err := openid.CheckOutageGrace(*s.OutageGrace)
			errs = append(errs, f.Require(err == nil, "sign_in.outage_grace", "%v", err))
		}
	}
	return errors.Join(errs...)
}

func (f *File) validateArchive() error {
	if err := datadir.CheckArchive(f.Archive); err != nil {
		return fmt.Errorf("%s: %w", f.Path, f.doc.ErrorAtSecret("archive", err.Error()))
	}
	err := datadir.CheckKeepLocal(f.KeepLocal, f.Archive)
	signaturesErr := datadir.CheckKeepSignatures(f.KeepSignatures, f.KeepLocal)
	if written, _ := f.Written(); f.KeepSignatures == 0 && written["keep_signatures"] != nil { // it would select the default
		signaturesErr = errors.New("write at least 2d; to keep signatures as long as their events, write the value of keep_local")
	}
	return cmp.Or(f.Require(err == nil, "keep_local", "%v", err), f.Require(signaturesErr == nil, "keep_signatures", "%v", signaturesErr))
}

// noBackups is the value of backups for a cluster that keeps its backups on its hosts.
const noBackups = "none"

func (f *File) validateBackups() error {
	if f.declinesBackups = f.Backups == noBackups; f.declinesBackups {
		f.Backups = ""
	}
	if err := datadir.CheckBackups(f.Backups); err != nil {
		return fmt.Errorf("%s: %w", f.Path, f.doc.ErrorAtSecret("backups", err.Error()))
	}
	if u, _ := url.Parse(f.Backups); u.Scheme == "s3" && !u.Query().Has("region") && !u.Query().Has("endpoint") { // it is valid
		f.warnAt("backups", "the nodes write no backup unless their service has AWS_REGION; add ?region=REGION to the URL")
	}
	return nil
}

// RequireBackups refuses the file of a new cluster on other machines if it says nothing about backups.
func (f *File) RequireBackups() error {
	isTrial := !slices.ContainsFunc(f.Nodes(), func(n datadir.InitNode) bool { return !OnThisMachine(n) })
	if f.Backups != "" || f.declinesBackups || isTrial {
		return nil
	}
	return fmt.Errorf("%s: `backups` is missing, so losing the hosts would lose the ledger; "+
		"add `backups: s3://BUCKET/PREFIX?region=REGION`, or `backups: %s` to accept that", f.Path, noBackups)
}

func (f *File) validateDrain() error {
	wait, delay := f.Drain.Times()
	return errors.Join(
		f.Require(wait >= time.Second && wait <= 2*time.Hour, "drain.wait", "write a time from 1s to 2h"),
		f.Require(delay >= 0 && delay <= time.Hour, "drain.delay", "write a time from 0s to 1h"),
	)
}

// validateNode refuses the node.yaml settings that setup chooses itself.
func (f *File) validateNode() error {
	n := &f.Node
	const derived = "setup sets this from url, hosts and tls; remove it"
	return errors.Join(
		f.Require(n.DataDir == "", "node.data_dir", derived),
		f.Require(n.Listen.Peer+n.Listen.GRPC == "", "node.listen", "setup sets peer and grpc from hosts; remove them"),
		f.Require(n.Advertise == datadir.AdvertiseConfig{}, "node.advertise", derived),
		f.Require(n.Peers == nil, "node.peers", derived),
		f.Require(n.Console.URL == "", "node.console.url", derived),
		f.Require(n.Archive == "" && n.KeepLocal == 0, "node", "move archive and keep_local to the top level of the file"),
		f.Require(n.KeepSignatures == 0, "node", "move keep_signatures to the top level of the file"),
		f.Require(n.Backups == "", "node.backups", "move it to the top level of the file"),
		f.Require(n.ContinuousBackups == nil, "node.continuous_backups", "backups are always continuous; remove it"),
		f.Require(n.SPIFFE == datadir.SPIFFEConfig{}, "node.spiffe", "setup uses the cluster's own CA; use `creto init` with a Workload API"),
	)
}
