package setup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/lib/boundedfile"
	"github.com/creto-systems/creto/internal/lib/textfile"
	"github.com/creto-systems/creto/internal/lib/yamlfile"
	"github.com/creto-systems/creto/internal/sandboxd/egress"
	"github.com/creto-systems/creto/internal/sandboxd/secrets"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/kind"
)

// sandboxFilesDir has the files that sandbox.yaml names.
const sandboxFilesDir = "sandbox.d"

// validateSandboxConfig checks the hosts' settings as a node would, without the files on the hosts.
func (f *File) validateSandboxConfig() error {
	s := &f.Sandboxes
	noEgress := func(e egress.Settings) bool { return reflect.ValueOf(e).IsZero() }
	if len(s.Hosts) == 0 {
		return f.require(len(s.Secrets) == 0 && noEgress(s.Egress) && reflect.ValueOf(s.Node).IsZero(),
			"sandboxes.hosts", "secrets, egress and node apply only to these hosts; list at least one")
	}
	_, err := egress.New(egress.Config{Settings: s.Egress})
	errs := []error{
		f.require(err == nil, "sandboxes.egress", "%v", err),
		f.require(s.Node.Capacity >= 0 && s.Node.Capacity <= kind.MaxCapacity, "sandboxes.node.capacity", "write a number from 1 to %d", kind.MaxCapacity),
		f.require(noEgress(s.Node.Egress) && s.Node.Secrets.Items == nil, "sandboxes.node", "use sandboxes.egress and sandboxes.secrets for these settings"),
	}
	vault := s.Node.Secrets.Vault
	if vault != nil {
		vault = &secrets.VaultServer{Address: vault.Address, TokenFile: vault.TokenFile}
	}
	for _, name := range sortedKeys(s.Secrets) {
		_, err := secrets.Open(secrets.Config{Vault: vault, Items: map[string]secrets.Item{name: s.Secrets[name]}})
		errs = append(errs, f.require(err == nil, "sandboxes.secrets."+name, "%v", err))
	}
	return errors.Join(errs...)
}

// sandboxSettings returns the files of a sandbox host, other than its identity.
func sandboxSettings(f *File, tenant nhi.ID) (settings, error) {
	files := settings{"sandbox.env": fmt.Appendf(nil, "CRETO_TENANT=%s\n", tenant)}
	var errs []error
	config, configErr := sandboxConfig(f, func(name, source string) string {
		name = sandboxFilesDir + "/" + name
		data, err := boundedfile.Read(source, maxKeySize)
		files[name], errs = data, append(errs, err)
		return name
	})
	servers := map[string]string{} // a sandbox node only sorts by the keys
	for _, address := range f.grpcAddrs() {
		servers[address] = address
	}
	book, err := json.Marshal(servers)
	files["sandbox.yaml"], files[datadir.BookFile] = config, book
	return files, errors.Join(append(errs, configErr, err)...)
}

// sandboxConfig returns sandbox.yaml, with only the keys that the description has or implies.
// include is as in nodeConfig.
func sandboxConfig(f *File, include func(name, source string) string) ([]byte, error) {
	var written struct {
		Sandboxes struct {
			Node, Egress map[string]any
			Secrets      map[string]map[string]any
		}
	}
	if err := yaml.Unmarshal(textfile.DecodeOrKeep(f.text), &written); err != nil {
		return nil, err
	}
	s, config := &f.Sandboxes, map[string]any{}
	maps.Copy(config, written.Sandboxes.Node)
	config["egress"] = written.Sandboxes.Egress
	set := func(section, key string, value any) {
		values, _ := config[section].(map[string]any)
		if values == nil {
			values = map[string]any{}
		}
		values[key], config[section] = value, values
	}

	// The URL leads to any server, so model calls outlast the loss of one.
	set("egress", "inference_url", cmp.Or(s.Egress.InferenceURL, f.URL+"/inference/v1"))
	var authorities []string
	for i, source := range s.Egress.CAFiles {
		authorities = append(authorities, include(fmt.Sprintf("ca%d.pem", i+1), source))
	}
	set("egress", "ca_files", authorities)

	for name, item := range s.Secrets {
		if item.File != "" {
			written.Sandboxes.Secrets[name]["file"] = include(name+".secret", item.File)
		}
	}
	set("secrets", "items", written.Sandboxes.Secrets)

	sources := s.Node.Images.Sources
	for _, t := range s.Templates {
		_ = t.allowImage(&sources) // Load has checked it
	}
	set("images", "registries", slices.Compact(slices.Sorted(slices.Values(sources.Registries))))
	set("images", "directories", slices.Compact(slices.Sorted(slices.Values(sources.Directories))))
	set("images", "host", sources.Host)
	return yamlfile.MarshalConfig(config)
}
