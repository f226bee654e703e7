package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/egress"
	"github.com/creto-systems/creto/sandbox/kind"
)

// validateSandboxConfig checks the hosts' settings as a node would, without the files on the hosts.
func (f *File) validateSandboxConfig() error {
	s := &f.Sandboxes
	noEgress := func(e egress.Settings) bool { return reflect.ValueOf(e).IsZero() }
	if len(s.Hosts) == 0 {
		return f.Require(len(s.Secrets) == 0 && noEgress(s.Egress) && reflect.ValueOf(s.Node).IsZero(),
			"sandboxes.hosts", "secrets, egress and node apply only to these hosts; list at least one")
	}
	_, err := egress.New(egress.Config{Settings: s.Egress})
	errs := []error{
		f.Require(err == nil, "sandboxes.egress", "%v", err),
		f.Require(s.Node.Capacity >= 0 && s.Node.Capacity <= kind.MaxCapacity, "sandboxes.node.capacity", "write a number from 1 to %d", kind.MaxCapacity),
		f.Require(noEgress(s.Node.Egress) && s.Node.Secrets.Items == nil, "sandboxes.node", "use sandboxes.egress and sandboxes.secrets for these settings"),
	}
	vault := s.Node.Secrets.Vault
	if vault != nil {
		vault = &secrets.VaultServer{Address: vault.Address, TokenFile: vault.TokenFile}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Secrets)) {
		_, err := secrets.Open(secrets.Config{Vault: vault, Items: map[string]secrets.Item{name: s.Secrets[name]}})
		errs = append(errs, f.Require(err == nil, "sandboxes.secrets."+name, "%v", err))
	}
	return errors.Join(errs...)
}

// SandboxConfig returns sandbox.yaml, with only the keys that the description has or implies.
func (f *File) SandboxConfig(include Include) ([]byte, error) {
	var written struct {
		Sandboxes struct {
			Node, Egress map[string]any
			Secrets      map[string]map[string]any
		}
	}
	if err := yaml.Unmarshal(f.text, &written); err != nil {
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
