package daemon

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const validConfig = `
backends:
  - {type: gvisor, runsc: bin/runsc}
  - {type: containerd, runtime: io.containerd.kata-qemu.v2}
capacity: 8
lease: 30s
images: {registries: [registry.example], directories: [images], max_layers: 10}
egress: {allow_networks: [10.1.0.0/16]}
secrets:
  items:
    key: {file: key.txt, hosts: [api.example.com]}
`

func TestConfig(t *testing.T) {
	dir := t.TempDir()
	c, err := parseConfig(filepath.Join(dir, "node.yaml"), []byte(validConfig))
	must(t, err)
	if c.Capacity != 8 || c.Lease != 30*time.Second || c.Backends[0].Runsc != filepath.Join(dir, "bin", "runsc") ||
		c.Images.Directories[0] != filepath.Join(dir, "images") || c.Secrets.Dir != dir {
		t.Errorf("got %+v, want the file's values with paths below %s", c, dir)
	}
	c, err = LoadConfig("")
	if must(t, err); len(c.Backends) != 1 || c.Backends[0].Type != "gvisor" || c.Images.Any || c.Images.Host {
		t.Errorf("got defaults %+v, want gVisor and no image source", c)
	}
}

var invalidConfigs = map[string]string{
	"\ncapacity: 0":                 `line 2: capacity is "0": expected a number from 1 to 256`,
	"lease: 60":                     `line 1: lease is "60": expected a duration with a unit`,
	"lease: 1s":                     `line 1: lease is "1s": expected a duration from 2s`,
	"capacty: 4":                    `line 1: unknown key "capacty"`,
	"images: {any: true}":           `line 1: unknown key "any" in images`,
	"backends:\n- type: docker":     `line 2: backends[0].type is "docker": expected gvisor or containerd`,
	"backends:\n- type: containerd": `line 2: backends[0].runtime: name the runtime`,
	"backends:\n- type: gvisor\n  runtime: kata":   `line 3: backends[0].runtime is "kata": only type containerd`,
	"egress:\n  allow_networks: [10.0.0.1/99]":     `line 2: egress: `,
	"attestation:\n  tee: snp":                     `line 2: attestation: `,
	"secrets:\n  items:\n\n    key: {file: x.txt}": `line 4: secrets.items.key: `,

	"backends: [{type: containerd, runtime: io.containerd.kata-fc.v2, runtime_path: /shim}]": `line 1: backends[0].runtime_path is "/shim": also set runtime_config`,
}

func TestConfigErrors(t *testing.T) {
	for text, want := range invalidConfigs {
		if _, err := parseConfig("node.yaml", []byte(text)); err == nil || !strings.HasPrefix(err.Error(), "node.yaml: "+want) {
			t.Errorf("%q: got %v, want node.yaml: %s", text, err, want)
		}
	}
}

func FuzzConfig(f *testing.F) {
	f.Add(validConfig)
	for text := range invalidConfigs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "ca_file") {
			t.Skip("the configuration would read a file of the host")
		}
		if _, err := parseConfig("node.yaml", []byte(text)); err != nil && !strings.HasPrefix(err.Error(), "node.yaml: ") {
			t.Errorf("got %v, want an error that names the file", err)
		}
	})
}
