package cmdenv

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/devcluster"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/session"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/readyfile"
)

// Settings are what all client commands are told: by the configuration file, the environment and flags, the later one winning.
type Settings struct {
	Addrs          []string
	CA, Cert, key  string
	token          string // never a flag: a token on a command line is in the process list
	tokenFile      string
	Tenant         nhi.ID
	Trust          string
	As             string
	Authority      string
	Admin          string
	owner          string
	keyDir         string
	MailboxDir     string
	Link           nhi.LinkID
	Account        nhi.ID
	LoginPerson    nhi.ID // zero unless the token is from creto login
	PassphraseFile string
	heads          string // folder, "off", or "" for the user's configuration folder
	Output         string
	Timeout        time.Duration
	Quiet          bool
	NoWait         bool // for the confirmation of a change request

	ConfigFile string
	ReadyFile  string
	Ready      *readyfile.File
	Bad        error             // values that are not valid, of commands with showsBad
	From       map[string]string // setting → where its value came from
	Values     map[string]string

	discovered        *devcluster.Cluster
	noDiscoveryReason string
	discoveryWarning  error
	shortLived        shortLived
	Agent             *agents.Profile // selected by --agent
	renewing          bool            // the command itself renews the connection's certificate
}

// Setting is one row of the table of settings.
type Setting struct {
	Name   string // in the configuration file, and with dashes as flag
	Env    string
	short  string
	Usage  string
	def    string
	noFlag bool // environment and file only
	Secret bool // environment only, and never shown
	set    func(*Settings, string) error
}

// SettingTable is the one list of client settings: flags, environment, configuration file and `creto config print` follow it.
var SettingTable = []Setting{
	{Name: "addr", Env: "CRETO_ADDR", Usage: "URL of the cluster, or gRPC addresses of the nodes (host:port) separated by commas", set: func(s *Settings, v string) error {
		s.Addrs = nil
		for a := range strings.SplitSeq(v, ",") {
			if a = strings.TrimSpace(a); a == "" {
				continue
			}
			if creto.IsURL(a) {
				var err error
				if a, err = session.ParseURL(a); err != nil {
					return err
				}
			} else if _, port, err := net.SplitHostPort(a); err != nil || port == "" {
				return fmt.Errorf("%q is not HOST:PORT or an https:// URL", a)
			}
			s.Addrs = append(s.Addrs, a)
		}
		return nil
	}},
	{Name: "ca", Env: "CRETO_CA", Usage: "file with the cluster's trust bundle, PEM", set: func(s *Settings, v string) error { s.CA = v; return nil }},
	{Name: "cert", Env: "CRETO_CERT", Usage: "client certificate (SVID) file, PEM", set: func(s *Settings, v string) error { s.Cert = v; return nil }},
	{Name: "key", Env: "CRETO_KEY", Usage: "private key file of the client certificate, PEM", set: func(s *Settings, v string) error { s.key = v; return nil }},
	{Name: "token", Env: "CRETO_TOKEN", noFlag: true, Secret: true, Usage: "API token (environment only)", set: func(s *Settings, v string) error { s.token = v; return nil }},
	{Name: "token_file", Env: "CRETO_TOKEN_FILE", Usage: "file containing the API token", set: func(s *Settings, v string) error { s.tokenFile = v; return nil }},
	{Name: "tenant", Env: "CRETO_TENANT", Usage: "tenant id", set: func(s *Settings, v string) (err error) { s.Tenant, err = nhi.ParseID(v); return err }},
	{Name: "trust", Env: "CRETO_TRUST", Usage: "trust file that proofs are checked against", set: func(s *Settings, v string) error { s.Trust = v; return nil }},
	{Name: "as", Env: "CRETO_AS", Usage: "sign as this identity: a key file, or a name in the key directory", set: func(s *Settings, v string) error { s.As = v; return nil }},
	{Name: "authority", Env: "CRETO_AUTHORITY", noFlag: true, Usage: "key of the tenant's authority, a tenant admin or a registrar; signs tenant administration unless --as is set", set: func(s *Settings, v string) error { s.Authority = v; return nil }},
	{Name: "admin", Env: "CRETO_ADMIN", noFlag: true, Usage: "key file of an admin; signs cluster administration unless --as is set", set: func(s *Settings, v string) error { s.Admin = v; return nil }},
	{Name: "owner", Env: "CRETO_OWNER", noFlag: true, Usage: "key file or name of the human who owns new agents, unless --as is set", set: func(s *Settings, v string) error { s.owner = v; return nil }},
	{Name: "key_dir", Env: "CRETO_KEY_DIR", noFlag: true, Usage: "directory for the credentials of named agents and humans (default creto/keys in the user's configuration directory)", set: func(s *Settings, v string) error { s.keyDir = v; return nil }},
	{Name: "mailbox_dir", Env: "CRETO_MAILBOX_DIR", noFlag: true, Usage: "directory for the mailbox stores of agents; exclude it from backups (default creto/mailboxes in the user's state directory)", set: func(s *Settings, v string) error { s.MailboxDir = v; return nil }},
	{Name: "api_url", Env: "CRETO_API_URL", noFlag: true, Usage: "HTTP API URLs of the nodes, separated by commas; for token exchange and the Python and TypeScript clients", set: func(*Settings, string) error { return nil }},
	{Name: "inference_url", Env: "CRETO_INFERENCE_URL", noFlag: true, Usage: "base URL of the inference gateway, ending in /v1; printed for new agents", set: func(*Settings, string) error { return nil }},
	{Name: "console_url", Env: "CRETO_CONSOLE_URL", noFlag: true, Usage: "address of the web console; for browsers and scripts", set: func(*Settings, string) error { return nil }},
	{Name: "link", Env: "CRETO_LINK", Usage: "id of the delegation to act under", set: func(s *Settings, v string) (err error) { s.Link, err = nhi.ParseLinkID(v); return err }},
	{Name: "account", Env: "CRETO_ACCOUNT", Usage: "account to charge: name, path or id", set: func(s *Settings, v string) error {
		s.Account, _ = nhi.ParseID(v) // Prepare resolves a name
		return nil
	}},
	{Name: "passphrase_file", Env: "CRETO_PASSPHRASE_FILE", Usage: "file whose first line is the passphrase of key files", set: func(s *Settings, v string) error { s.PassphraseFile = v; return nil }},
	{Name: "heads", Env: "CRETO_HEADS", noFlag: true, Usage: "directory that stores each cluster's last checkpoint to detect rollbacks, or off (default creto/heads in the user's configuration directory)", set: func(s *Settings, v string) error { s.heads = v; return nil }},
	{Name: "discovery", Env: "CRETO_DISCOVERY", noFlag: true, Usage: "on or off: use your running development cluster if no address, tenant or credential is set", def: "on", set: func(_ *Settings, v string) error {
		if v != "on" && v != "off" {
			return fmt.Errorf("%q is not on or off", v)
		}
		return nil
	}},
	{Name: "use_login", Env: "CRETO_USE_LOGIN", noFlag: true, Usage: "when to use the stored login: auto (if no other cluster or credential is set), always (also with other addresses) or never", def: "auto", set: oneOf("auto", "always", "never")},
	{Name: "credential_store", Env: "CRETO_CREDENTIAL_STORE", noFlag: true, Usage: "what protects the login's refresh credential: auto (the system's keyring if it works), keyring or file", def: "auto", set: oneOf("auto", "keyring", "file")},
	{Name: "identity_token_file", Env: "CRETO_IDENTITY_TOKEN_FILE", noFlag: true, Usage: "file with a workload's JWT, which is exchanged for short-lived tokens at api_url", set: func(*Settings, string) error { return nil }},
	{Name: "identity_audience", Env: "CRETO_IDENTITY_AUDIENCE", noFlag: true, Usage: "audience of the GitHub Actions ID token that is exchanged for short-lived tokens at api_url", set: func(*Settings, string) error { return nil }},
	{Name: "output", Env: "CRETO_OUTPUT", short: "o", Usage: "output format: " + strings.Join(formats, ", "), def: "table", set: func(s *Settings, v string) error {
		if !slices.Contains(formats, v) {
			return fmt.Errorf("%q is not one of %s", v, strings.Join(formats, ", "))
		}
		s.Output = v
		return nil
	}},
	{Name: "timeout", Env: "CRETO_TIMEOUT", Usage: "time limit, including retries", def: "30s", set: func(s *Settings, v string) (err error) {
		s.Timeout, err = time.ParseDuration(v)
		if err == nil && s.Timeout <= 0 {
			err = errors.New("must be positive")
		}
		return err
	}},
}

func oneOf(choices ...string) func(*Settings, string) error {
	return func(_ *Settings, v string) error {
		if !slices.Contains(choices, v) {
			return fmt.Errorf("%q is not one of %s", v, strings.Join(choices, ", "))
		}
		return nil
	}
}

func (t Setting) flag() string { return strings.ReplaceAll(t.Name, "_", "-") }

// LocalOnly marks commands that talk to no server: their help does not list the connection's flags.
const LocalOnly = "creto.local"

// WritesCSV marks commands that also accept the output format CSV, and print it themselves.
const WritesCSV = "creto.writes-csv"

// CSV is the output format for spreadsheets.
const CSV = "csv"

// ShowsBad marks the command that shows settings whose values are not valid, instead of failing at the first.
const ShowsBad = "creto.shows-bad"

func (s *Settings) Flags(root *cobra.Command) {
	f := root.PersistentFlags()
	for _, t := range SettingTable {
		if t.noFlag {
			continue
		}
		// Values are read in resolve, where environment and file are known too.
		f.StringP(t.flag(), t.short, "", t.Usage+" ["+t.Env+"]"+defaultOf(t))
	}
	OneOf(root, "output", formats...)
	f.String("agent", "", "act as this agent: use its key, delegation and account")
	f.BoolVarP(&s.Quiet, "quiet", "q", false, "print ids only")
	f.BoolVar(&s.NoWait, "no-wait", false, "print a change request and return, instead of waiting for an admin to confirm it")
	f.StringVar(&s.ConfigFile, "config", "", "configuration file [CRETO_CONFIG] (default creto/config.yaml in the user's configuration folder)")
	f.StringVar(&s.ReadyFile, "ready", "", "ready file with the connection settings of a development cluster [CRETO_READY]")
}

// SetFormat selects an output format, and reports whether there is one of that name. It is for a
// command whose own --output flag hides the global one.
func (s *Settings) SetFormat(name string) bool {
	if !slices.Contains(formats, name) {
		return false
	}
	s.Output = name
	return true
}

func defaultOf(t Setting) string {
	if t.def == "" {
		return ""
	}
	return " (default " + t.def + ")"
}

// Resolve finds the value of each setting and remembers where it came from. If no cluster is
// configured, it discovers a development cluster.
func (s *Settings) Resolve(c *cobra.Command, getenv func(string) string) error {
	s.From, s.Values = make(map[string]string), make(map[string]string)
	file, path, err := s.readConfig(c, getenv)
	if err != nil {
		return err
	}
	readySource := "--ready"
	if s.ReadyFile == "" && c.Annotations[LocalOnly] == "" {
		s.ReadyFile, readySource = getenv("CRETO_READY"), "CRETO_READY"
	}
	var ready map[string]string
	if s.ReadyFile != "" && c.Annotations[LocalOnly] == "" {
		if s.Ready, err = ReadReady(s.ReadyFile); err != nil {
			return exit.LocalError(err)
		}
		ready = ReadySettings(s.Ready)
	}
	for _, t := range SettingTable {
		value, source := t.def, "default"
		if v, ok := file[t.Name]; ok {
			value, source = v, path
		}
		if v, ok := ready[t.Name]; ok && readySource == "CRETO_READY" {
			value, source = v, "CRETO_READY ("+s.ReadyFile+")"
		}
		if v := getenv(t.Env); v != "" {
			value, source = v, t.Env
		}
		if v, ok := ready[t.Name]; ok && readySource == "--ready" {
			value, source = v, "--ready "+s.ReadyFile
		}
		if f := lookup(c, t.flag()); f != nil && f.Changed {
			value, source = f.Value.String(), "--"+t.flag()
		}
		if value == "" {
			continue
		}
		if t.Name == "output" && value == CSV && c.Annotations[WritesCSV] != "" {
			s.Output = CSV
		} else if err := t.set(s, value); err != nil {
			err = fmt.Errorf("%s: %w", source, err)
			if c.Annotations[ShowsBad] != "" && t.Name != "output" {
				s.From[t.Name], s.Values[t.Name] = source+" (not valid)", value
				s.Bad = errors.Join(s.Bad, err)
				continue
			}
			if strings.HasPrefix(source, "--") {
				return exit.UsageError(err)
			}
			return exit.LocalError(err, "`creto config print` shows where each value comes from")
		}
		s.From[t.Name], s.Values[t.Name] = source, value
	}
	return s.discover(c, getenv)
}

// lookup finds a flag of the root, unless the command has one of its own with that name.
func lookup(c *cobra.Command, name string) *pflag.Flag {
	if c.LocalNonPersistentFlags().Lookup(name) != nil {
		return nil
	}
	return c.Root().PersistentFlags().Lookup(name)
}

const MaxConfig = 64 << 10

// readConfig reads the configuration file: the one that was named, or the user's if there is one.
func (s *Settings) readConfig(c *cobra.Command, getenv func(string) string) (values map[string]string, path string, err error) {
	named := true
	if path = s.ConfigFile; path == "" {
		path = getenv("CRETO_CONFIG")
	}
	if path == "" {
		named = false
		dir, err := os.UserConfigDir()
		if err != nil {
			return nil, "", nil // no home, no configuration
		}
		path = filepath.Join(dir, "creto", "config.yaml")
	}
	if c.Annotations[OwnConfig] != "" {
		return nil, "", nil
	}
	b, err := textfile.Read(path, MaxConfig)
	if errors.Is(err, os.ErrNotExist) && !named {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", exit.LocalError(fmt.Errorf("read configuration: %w", err))
	}
	values, err = parseClientConfig(b)
	if err != nil {
		return nil, "", exit.LocalError(fmt.Errorf("read configuration %s: %w", path, err))
	}
	s.ConfigFile = path
	return values, path, nil
}

// OwnConfig marks commands whose --config is the file of a node, not of the client.
const OwnConfig = "creto.own-config"

// parseClientConfig parses a client's configuration strictly: every key is a setting.
func parseClientConfig(b []byte) (map[string]string, error) {
	var raw map[string]yaml.Node
	if err := yamlfile.DecodeConfig(b, &raw); err != nil {
		return nil, err
	}
	values := make(map[string]string, len(raw))
	var unknown []string
	for name, n := range raw {
		known := slices.ContainsFunc(SettingTable, func(t Setting) bool { return t.Name == name && !t.Secret })
		switch {
		case !known:
			unknown = append(unknown, name)
		case n.Kind == yaml.SequenceNode && name == "addr":
			var list []string
			if n.Decode(&list) != nil {
				return nil, fmt.Errorf("line %d: addr is not a list of addresses", n.Line)
			}
			values[name] = strings.Join(list, ",")
		case n.Kind == yaml.ScalarNode:
			values[name] = n.Value
		default:
			return nil, fmt.Errorf("line %d: %s is not a single value", n.Line, name)
		}
	}
	if len(unknown) > 0 {
		slices.Sort(unknown)
		return nil, fmt.Errorf("line %d: unknown key %s", raw[unknown[0]].Line, strings.Join(unknown, ", "))
	}
	return values, nil
}

// ReadReady reads a ready file, and explains a missing one.
func ReadReady(path string) (*readyfile.File, error) {
	r, err := readyfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, exit.LocalError(err, "the file exists only while the cluster runs: is `creto dev --ready "+shellword.Quote(path)+"` running?")
	}
	return r, err
}

// ReadySettings returns what a ready file says about the settings.
func ReadySettings(r *readyfile.File) map[string]string {
	m := map[string]string{
		"addr": strings.Join(r.GRPC, ","), "ca": r.CA, "cert": r.AdminCert, "key": r.AdminKey, "token": r.ReadToken,
		"tenant": r.Tenant, "trust": r.Trust, "authority": r.AuthorityKey, "admin": r.AdminSigner,
		"owner": r.OwnerKey, "key_dir": r.KeyDir, "inference_url": r.InferenceURL, "api_url": strings.Join(r.APIURLs, ","),
		"console_url": r.ConsoleURL, "mailbox_dir": r.MailboxDir,
	}
	for k, v := range m {
		if v == "" {
			delete(m, k)
		}
	}
	return m
}
