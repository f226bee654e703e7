package hosts

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/nodeupdate"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
)

// Settings are the files of a node that follow from the description, by relative path. They include
// no identity and no state, so they can replace those of a running node.
type Settings map[string][]byte

func (s *Set) settings(i int) (Settings, error) {
	files, _, err := nodeSettings(s.File, &s.Recovery.Data, i, s.Limits)
	return files, err
}

// updateFiles returns the settings of host i with the gateway's key. Without the recovery file, the host
// keeps its own.
func (s *Set) updateFiles(i int) (Settings, error) {
	files, err := s.settings(i)
	if err != nil || !s.Recovery.HasKeys() {
		return files, err
	}
	files[datadir.GatewayKeyFile], err = keyfile.EncodePlain(s.Recovery.Gateway)
	return files, err
}

// CompleteNode writes the settings of host i to a new node's directory, or to an update.
func (s *Set) CompleteNode(i int, dir string) error {
	files, err := s.updateFiles(i)
	if err != nil {
		return err
	}
	return files.Write(dir)
}

// nodeSettings returns the settings of host i, and the source of each file that it has copied. list is
// LiteLLM's price list, or nil.
func nodeSettings(f *spec.File, r *recovery.Data, i int, list []byte) (_ Settings, sources map[string]string, _ error) {
	if j := slices.IndexFunc(f.OtherTenants, func(c datadir.OIDCConfig) bool { return c.Tenant == r.Tenant }); j >= 0 {
		return nil, nil, f.ErrorAt(fmt.Sprintf("other_tenants[%d].tenant", j), "this is the file's own tenant, whose provider is sign_in")
	}
	if err := checkStricterDefaults(f, r); err != nil {
		return nil, nil, err
	}
	s := Settings{}
	sources = map[string]string{}
	var errs []error
	include := func(name, source string) string {
		if source == "" {
			return ""
		}
		data, err := boundedfile.Read(source, spec.MaxListSize)
		s[name], errs = data, append(errs, err)
		sources[name] = source
		return name
	}
	cfg := nodeConfig(f, r, i, include)
	sums := map[string]string{} // by file, including those that a host keeps
	if r.Rotations() > 0 {
		errs = append(errs, s.addRotatedKeys(f, r, &cfg, sums))
	}
	gateway, err := f.GatewayConfig(list != nil, include)
	s[datadir.GatewayConfigFile] = gateway
	if len(f.MCPServers) > 0 {
		servers, err := f.MCPConfig(include)
		s[datadir.MCPConfigFile], errs = servers, append(errs, err)
	}
	text, yamlErr := cfg.YAML()
	if err := errors.Join(append(errs, err, yamlErr)...); err != nil {
		return nil, nil, err
	}
	check, err := datadir.ParseConfig(text) // a copy, so that node.yaml does not freeze today's defaults
	if err == nil {
		check.DataDir = "."
		check.EnsureDefaults()
		err = check.Validate()
	}
	if err != nil {
		return nil, nil, f.ErrorAt("node", "%v", err)
	}

	// A node reports the hash of node.yaml, so node.yaml has that of the other files. A list from
	// a URL changes daily, which is no reason to restart the nodes.
	for name, data := range s {
		sums[name] = fmt.Sprintf("%x", sha256.Sum256(data))
	}
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		fmt.Fprintf(sum, "%s %s\n", name, sums[name])
	}
	if list != nil {
		if s[spec.LimitsFile] = list; !f.PricesURL() {
			sum.Write(list)
		}
	}
	s[datadir.ConfigFile] = fmt.Appendf(nil, "%s; edit its file instead. Revision %.8x\n%s", datadir.SetupMark, sum.Sum(nil), text)
	return s, sources, nil
}

// addRotatedKeys adds the keys that a node has had since its first start, until a rotation. Without the
// recovery file, it adds only their hashes to sums, and the host keeps the keys.
func (s Settings) addRotatedKeys(f *spec.File, r *recovery.Data, cfg *datadir.Config, sums map[string]string) error {
	keys, err1 := r.RotatedKeys()
	keySums, err2 := r.RotatedKeySums()
	maps.Copy(s, keys)
	maps.Copy(sums, keySums)
	s[nodeupdate.RotationsFile] = []byte(strconv.Itoa(r.Rotations()))

	var retired [][]byte
	if r.Rotation != nil {
		retired = r.Rotation.KEKs
	}
	switch {
	case !f.OwnsKEK() && len(retired) > 0:
		return f.ErrorAt("node.keks", "finish the rotation before you add this")
	case !f.OwnsKEK():
		delete(s, datadir.KEKFile)
		delete(sums, datadir.KEKFile)
	case len(retired) > 0:
		cfg.KEKs = s.AddKEKs(r.KEK, retired)
	}
	return errors.Join(err1, err2)
}

// AddKEKs adds key-encryption keys, and returns their list for node.yaml. The retired ones come first,
// because the first one wraps until the ledger names another.
func (s Settings) AddKEKs(current []byte, retired [][]byte) (list []datadir.KEKConfig) {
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

// nodeConfig returns the node.yaml of host i.
func nodeConfig(f *spec.File, r *recovery.Data, i int, include spec.Include) datadir.Config {
	n, c := f.Nodes()[i], f.Node
	c.Listen.Peer, c.Listen.GRPC = n.Peer, n.GRPC
	c.Listen.Read, c.Listen.Metrics, c.Listen.API = cmp.Or(c.Listen.Read, n.Read), cmp.Or(c.Listen.Metrics, n.Metrics), cmp.Or(c.Listen.API, f.APIAddress(i))
	c.Peers = slices.DeleteFunc(slices.Clone(r.Founders), func(p datadir.PeerConfig) bool { return p.Peer == n.Peer })
	c.CADir, c.Certificates.ShareCA, c.PlainAPI = datadir.CADir, true, c.PlainAPI || f.PlainHTTP()
	c.APIMinTLS = cmp.Or(c.APIMinTLS, datadir.TLS12)
	c.Console.URL, c.Console.SinglePort = f.URL, true
	c.Inference = datadir.InferenceConfig{Tenant: r.Tenant, Config: datadir.GatewayConfigFile, KeyFile: datadir.GatewayKeyFile}
	if len(f.MCPServers) > 0 || c.MCP.Enabled() {
		c.MCP.Tenant = cmp.Or(c.MCP.Tenant, r.Tenant)
	}
	c.Archive, c.KeepLocal, c.Backups = f.Archive, f.KeepLocal, f.Backups
	c.KeepSignatures = f.KeepSignatures
	// Each local backup is one more copy of the store on the data disk.
	if f.Backups == "" || c.Backup != (datadir.BackupConfig{}) {
		c.Backup.Dir, c.Backup.KeyringDir = cmp.Or(c.Backup.Dir, datadir.BackupDir), cmp.Or(c.Backup.KeyringDir, datadir.KeyringDir)
	}
	if f.TLS != nil {
		c.APITLS = datadir.APITLSConfig{Cert: include("keys/tls.crt", f.TLS.CertFile), Key: include("keys/tls.key", f.TLS.KeyFile)}
	}
	if f.Witnesses != "" {
		c.Witness.Policy = include(f.WitnessPolicy(), f.Witnesses)
	}
	if f.Mail != nil {
		c.Channels.SMTPRelay = f.Mail.SMTP
	}
	if f.SignIn != nil {
		oidc := f.OIDC()
		oidc.Tenant, oidc.ClientSecretFile = r.Tenant, include("keys/oidc-secret", oidc.ClientSecretFile)
		oidc.SCIMTokenFile = cmp.Or(include("keys/scim-token", f.SignIn.SCIMTokenFile), oidc.SCIMTokenFile)
		if grace := f.SignIn.OutageGrace; grace != nil {
			oidc.OutageGrace = *grace
		} else {
			oidc.OutageGrace = cmp.Or(oidc.OutageGrace, openid.MaxOutageGrace)
		}
		c.Console.OIDC = append([]datadir.OIDCConfig{oidc}, c.Console.OIDC[min(1, len(c.Console.OIDC)):]...)
	}
	for _, other := range f.OtherTenants { // after the file's own tenant, which stays the default
		prefix := nodeupdate.OtherTenantPrefix + other.Tenant.String()
		other.ClientSecretFile = include(prefix+"-oidc-secret", other.ClientSecretFile)
		other.SCIMTokenFile = include(prefix+"-scim-token", other.SCIMTokenFile)
		c.Console.OIDC = append(c.Console.OIDC, other)
	}
	// The file's author cannot know the tenant's ID before the first run.
	c.WorkloadIssuers, c.Stripe = slices.Clone(c.WorkloadIssuers), slices.Clone(c.Stripe)
	for _, issuer := range f.WorkloadIssuers() {
		if !slices.ContainsFunc(c.WorkloadIssuers, func(have datadir.WorkloadIssuerConfig) bool { return have.Issuer == issuer }) {
			c.WorkloadIssuers = append(c.WorkloadIssuers, datadir.WorkloadIssuerConfig{Issuer: issuer})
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

// sum is what a node that runs with these settings reports.
func (s Settings) sum() string { return fmt.Sprintf("%x", sha256.Sum256(s[datadir.ConfigFile])) }

// Write replaces the settings in dir. node.yaml comes last, so that it vouches for the others.
func (s Settings) Write(dir string) error {
	for _, sub := range []string{datadir.KeysDir, datadir.BackupDir, datadir.KeyringDir} {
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

// checkStricterDefaults asks for each setting that today's default would weaken in an older cluster.
func checkStricterDefaults(f *spec.File, r *recovery.Data) error {
	statesGrace := f.SignIn == nil || f.SignIn.OutageGrace != nil || len(f.Node.Console.OIDC) > 0 && f.Node.Console.OIDC[0].OutageGrace != 0
	return errors.Join(
		f.Require(r.OutageGrace || statesGrace, "sign_in",
			"add `outage_grace: 8h` to let logins outlast an outage of the provider, as in a new cluster, or `outage_grace: 0s` to end them as so far"),
		f.Require(r.NewDefaults || f.Node.APIMinTLS != "", "node",
			"add `api_min_tls: \"1.2\"` to accept TLS 1.2, as a new cluster does, or `api_min_tls: \"1.3\"` to refuse it as so far"))
}
