package containerd

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestRuntimeFiles(t *testing.T) {
	dir := t.TempDir()
	install := func(name string) string {
		path := filepath.Join(dir, name)
		check(os.MkdirAll(filepath.Dir(path), 0o700))
		check(os.WriteFile(path, nil, 0o700))
		return path
	}
	const defaults = "share/defaults/kata-containers/"
	rustShim, goShim := install("runtime-rs/bin/containerd-shim-kata-v2"), install("bin/containerd-shim-kata-v2")
	qemu := install(defaults + "runtime-rs/runtimes/qemu-runtime-rs/configuration-qemu-runtime-rs.toml")
	install(defaults + "runtime-rs/configuration-qemu-runtime-rs.toml")
	install(defaults + "configuration-clh.toml")
	t.Setenv("PATH", filepath.Dir(install("wrappers/containerd-shim-kata-clh-v2")))
	for _, c := range []struct {
		name         string
		given        Config
		shim, config string
	}{
		{name: "runc"},
		{name: "kata", shim: rustShim},
		{name: "kata-qemu-runtime-rs", shim: rustShim, config: qemu},
		{name: "kata-dragonball", shim: rustShim, config: install(defaults + "runtime-rs/configuration-dragonball.toml")},
		{name: "kata-rs-fc", shim: rustShim, config: install(defaults + "runtime-rs/configuration-rs-fc.toml")},
		{name: "kata-fc", shim: goShim, config: install(defaults + "runtimes/fc/configuration-fc.toml")},
		{name: "kata-fc", given: Config{RuntimeConfig: "/own.toml"}, shim: goShim, config: "/own.toml"},
		{name: "kata-fc", given: Config{RuntimePath: "/shim", RuntimeConfig: "/own.toml"}, shim: "/shim", config: "/own.toml"},
		{name: "kata-clh"},                 // the operator has a wrapper
		{name: "kata-qemu-snp-runtime-rs"}, // not installed
	} {
		c.given.Runtime = "io.containerd." + c.name + ".v2"
		if shim, config := c.given.runtimeFiles(dir); shim != c.shim || config != c.config {
			t.Errorf("%+v: got %q and %q, want %q and %q", c.given, shim, config, c.shim, c.config)
		}
	}
	want := []string{install(defaults + "runtime-rs/runtimes/qemu-runtime-rs/config.d/10-debug.toml")}
	if got := dropIns(qemu); !slices.Equal(got, want) {
		t.Errorf("got drop-in files %q, want %q", got, want)
	}
}
