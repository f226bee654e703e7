package setup

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/cmd/creto/internal/nodeupdate"
	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/inference"
	"github.com/creto-systems/creto/internal/lib/boundedfile"
	"github.com/creto-systems/creto/internal/lib/textfile"
	"github.com/creto-systems/creto/internal/lib/yamlfile"
	"github.com/creto-systems/creto/nhi/keyfile"
)

const (
	limitsFile        = "model-limits.json"
	defaultBackupDir  = "backups/state"
	defaultKeyringDir = "backups/keyrings"
)

// settings are the files of a node that follow from the description, by relative path. They include
// no identity and no state, so they can replace those of a running node.
type settings map[string][]byte

// nodeSettings returns the settings of host i. list is LiteLLM's price list, or nil.
func nodeSettings(f *File, r *Recovery, i int, list []byte) (settings, error) {
	s := settings{}
	var errs []error
	include := func(name, source string) string {
		if source == "" {
			return ""
		}
		data, err := boundedfile.Read(source, maxListSize)
		s[name], errs = data, append(errs, err)
		return name
	}
	cfg := nodeConfig(f, r, i, include)
	if len(r.Retired) > 0 {
		errs = append(errs, s.addRotatedKeys(f, r, &cfg))
	}
	gateway, err := gatewayConfig(f, r, list != nil, include)
	s[datadir.GatewayConfigFile] = gateway
	if len(f.MCPServers) > 0 {
		servers, err := mcpConfig(f, include)
		s[datadir.MCPConfigFile], errs = servers, append(errs, err)
	}
	text, yamlErr := cfg.YAML()
	if err := errors.Join(append(errs, err, yamlErr)...); err != nil {
		return nil, err
	}
	check, err := datadir.ParseConfig(text) // a copy, so that node.yaml does not freeze today's defaults
	if err == nil {
		check.DataDir = "."
		check.EnsureDefaults()
		err = check.Validate()
	}
	if err != nil {
		return nil, f.ErrorAt("node", "%v", err)
	}

	// A node reports the hash of node.yaml, so node.yaml has that of the other files. A list from
	// a URL changes daily, which is no reason to restart the nodes.
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(sum, "%s %x\n", name, sha256.Sum256(s[name]))
	}
	if list != nil {
		if s[limitsFile] = list; !f.PricesURL() {
			sum.Write(list)
		}
	}
	s[datadir.ConfigFile] = fmt.Appendf(nil, "%s; edit its file instead. Revision %.8x\n%s", datadir.SetupMark, sum.Sum(nil), text)
	return s, nil
}

// addRotatedKeys adds the keys that a node has had since its first start, until a rotation.
func (s settings) addRotatedKeys(f *File, r *Recovery, cfg *datadir.Config) error {
	var retired [][]byte
	if r.Rotation != nil {
		retired = r.Rotation.KEKs
	}
	if f.ownsKEK() {
		cfg.KEKs = s.addKEKs(r.KEK, retired)
	} else if len(retired) > 0 {
		return f.ErrorAt("node.keks", "finish the rotation before you add this")
	}
	s[nodeupdate.RotationsFile] = []byte(strconv.Itoa(len(r.Retired)))

	// IDs of stored responses stay sealed with the first key, so that conversations continue.
	keys := r.keysOf(r.Gateway)
	idKey, err1 := inference.DeriveIDKey(keys[len(keys)-1].Seed)
	key, err2 := keyfile.EncodePlain(r.Gateway)
	s[datadir.GatewayKeyFile], s[datadir.GatewayKeyFile+inference.IDKeySuffix] = key, idKey
	return errors.Join(err1, err2)
}

// addKEKs adds key-encryption keys, and returns their list for node.yaml. The retired ones come first,
// because the first one wraps until the ledger names another.
func (s settings) addKEKs(current []byte, retired [][]byte) (list []datadir.KEKConfig) {
	s[datadir.KEKFile] = current
	if len(retired) == 0 {
		return nil
	}
	for i, kek := range retired {
		name := nodeupdate.RetiredKEKPrefix + strconv.Itoa(i+1)
		s[name], list = kek, append(list, datadir.KEKConfig{File: name})
	}
	return append(list, datadir.KEKConfig{File: datadir.KEKFile})
}

// nodeConfig returns the node.yaml of host i. include adds a file to the node, and returns its name there.
func nodeConfig(f *File, r *Recovery, i int, include func(name, source string) string) datadir.Config {
	n, c := f.nodes()[i], f.Node
	c.Listen.Peer, c.Listen.GRPC = n.Peer, n.GRPC
	c.Listen.Read, c.Listen.Metrics, c.Listen.API = cmp.Or(c.Listen.Read, n.Read), cmp.Or(c.Listen.Metrics, n.Metrics), cmp.Or(c.Listen.API, f.apiAddress(i))
	c.Peers = slices.DeleteFunc(slices.Clone(r.Founders), func(p datadir.PeerConfig) bool { return p.Peer == n.Peer })
	c.CADir, c.Certificates.ShareCA, c.PlainAPI = datadir.CADir, true, c.PlainAPI || f.plainHTTP()
	if r.NewDefaults {
		c.APIMinTLS = cmp.Or(c.APIMinTLS, datadir.TLS12)
	}
	c.Console.URL, c.Console.SinglePort = f.URL, true
	c.Inference = datadir.InferenceConfig{Tenant: r.Tenant, Config: datadir.GatewayConfigFile, KeyFile: datadir.GatewayKeyFile}
	if len(f.MCPServers) > 0 || c.MCP.Enabled() {
		c.MCP.Tenant = cmp.Or(c.MCP.Tenant, r.Tenant)
	}
	c.Archive, c.KeepLocal, c.Backups = f.Archive, f.KeepLocal, f.Backups
	if c.Backup.Dir == "" {
		c.Backup.Dir = defaultBackupDir
	}
	c.Backup.KeyringDir = cmp.Or(c.Backup.KeyringDir, defaultKeyringDir)
	if f.TLS != nil {
		c.APITLS = datadir.APITLSConfig{Cert: include("keys/tls.crt", f.TLS.CertFile), Key: include("keys/tls.key", f.TLS.KeyFile)}
	}
	if f.Mail != nil {
		c.Channels.SMTPRelay = f.Mail.SMTP
	}
	if f.SignIn != nil {
		oidc := f.OIDC()
		oidc.Tenant, oidc.ClientSecretFile = r.Tenant, include("keys/oidc-secret", oidc.ClientSecretFile)
		oidc.SCIMTokenFile = cmp.Or(include("keys/scim-token", f.SignIn.SCIMTokenFile), oidc.SCIMTokenFile)
		c.Console.OIDC = append([]datadir.OIDCConfig{oidc}, c.Console.OIDC[min(1, len(c.Console.OIDC)):]...)
	}
	// The file's author cannot know the tenant's ID before the first run.
	c.WorkloadIssuers, c.Stripe = slices.Clone(c.WorkloadIssuers), slices.Clone(c.Stripe)
	for _, team := range f.Teams {
		for _, w := range team.Workloads {
			if !slices.ContainsFunc(c.WorkloadIssuers, func(have datadir.WorkloadIssuerConfig) bool { return have.Issuer == w.Issuer }) {
				c.WorkloadIssuers = append(c.WorkloadIssuers, datadir.WorkloadIssuerConfig{Issuer: w.Issuer})
			}
		}
	}
	for j := range c.WorkloadIssuers {
		c.WorkloadIssuers[j].Tenant = cmp.Or(c.WorkloadIssuers[j].Tenant, r.Tenant)
	}
	for j := range c.Stripe {
		c.Stripe[j].Tenant = cmp.Or(c.Stripe[j].Tenant, r.Tenant)
	}
	return c
}

// apiAddress returns the API listener of host i. Of the nodes on one machine, only the first has the URL's port.
func (f *File) apiAddress(i int) string {
	nodes := f.nodes()
	host, ownPort, _ := net.SplitHostPort(nodes[i].API)
	first := slices.IndexFunc(nodes, func(n datadir.InitNode) bool { return hostOf(n) == host }) == i
	u, _ := url.Parse(f.URL) // Load has checked it
	switch {
	case f.plainHTTP() && first:
		return net.JoinHostPort("127.0.0.1", cmp.Or(u.Port(), "80"))
	case f.plainHTTP():
		return net.JoinHostPort("127.0.0.1", ownPort)
	case f.TLS == nil || !first:
		return nodes[i].API
	case !onThisMachine(nodes[i]):
		host = "" // the URL can lead to another interface than the one between the nodes
	}
	return net.JoinHostPort(host, cmp.Or(u.Port(), "443"))
}

func hostOf(n datadir.InitNode) string {
	host, _, _ := net.SplitHostPort(n.Peer)
	return host
}

func onThisMachine(n datadir.InitNode) bool {
	return hostOf(n) == "localhost" || net.ParseIP(hostOf(n)).IsLoopback()
}

// gatewayConfig returns gateway.yaml. It copies only the keys that the description has, because
// even a false or a 0 would override a recommended default.
func gatewayConfig(f *File, r *Recovery, haveLimits bool, include func(name, source string) string) ([]byte, error) {
	var written struct{ Providers []map[string]any }
	if err := yaml.Unmarshal(textfile.DecodeOrKeep(f.text), &written); err != nil {
		return nil, err
	}
	deployments := slices.DeleteFunc(written.Providers, func(d map[string]any) bool { return d == nil })
	for i, p := range f.Providers {
		d, prefix := deployments[i], nodeupdate.ProviderPrefix+url.QueryEscape(p.Name)
		p.addDefaults(d, r.NewDefaults)
		if p.KeyFile != "" {
			d["key_file"] = include(prefix+".key", p.KeyFile)
		}
		if google, ok := d["google"].(map[string]any); ok && p.Google.CredentialsFile != "" {
			google["credentials_file"] = include(prefix+".json", p.Google.CredentialsFile)
		}
		if guardrail, ok := d["guardrail"].(map[string]any); ok && p.Guardrail.KeyFile != "" {
			guardrail["key_file"] = include(prefix+".guardrail", p.Guardrail.KeyFile)
		}
		if p.ModelLimits != "" {
			d["model_limits"] = include(prefix+".limits", p.ModelLimits)
		} else if haveLimits {
			d["model_limits"] = limitsFile
		}
	}
	config := map[string]any{
		"price_book": PriceBookID, "admission": f.Admission, "defaults": inference.RecommendedDeployment().Defaults, "deployments": deployments,
	}
	if len(f.Providers) == 0 {
		config["no_provider"] = true
	}
	if f.LabelRepositories { // older nodes refuse the key
		config["label_repositories"] = true
	}
	return yamlfile.MarshalConfig(config)
}

// sum is what a node that runs with these settings reports.
func (s settings) sum() string { return fmt.Sprintf("%x", sha256.Sum256(s[datadir.ConfigFile])) }

// write replaces the settings in dir. node.yaml comes last, so that it vouches for the others.
func (s settings) write(dir string) error {
	for _, sub := range []string{datadir.KeysDir, defaultBackupDir, defaultKeyringDir} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			return err
		}
	}
	files := nodeupdate.Files(s)
	if err := files.CheckRotations(dir); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if err := files.Write(dir); err != nil {
		return err
	}
	return files.RemoveUnused(dir)
}
