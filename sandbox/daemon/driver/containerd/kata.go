package containerd

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/sandbox/kind"
)

// kataDir is where kata-deploy and Kata's release archives install.
const kataDir = "/opt/kata"

// A kataName holds the words of one of kata-deploy's runtime classes, such as kata-qemu-runtime-rs.
type kataName []string

// parseKataName returns nil unless runtime is io.containerd.kata.v2 or io.containerd.kata-VARIANT.v2.
func parseKataName(runtime string) kataName {
	parts := strings.Split(runtime, ".")
	if len(parts) != 4 || parts[0] != "io" || parts[1] != "containerd" || !strings.HasPrefix(parts[2]+"-", "kata-") {
		return nil
	}
	return strings.Split(parts[2], "-")
}

func (n kataName) hasAny(words ...string) bool {
	return slices.ContainsFunc(n, func(word string) bool { return slices.Contains(words, word) })
}

// classify returns a runtime's isolation, and whether its default configuration shares no directory
// with the guest.
func classify(runtime string) (class kind.Class, needsDisk bool) {
	switch name := parseKataName(runtime); {
	case name == nil:
		return kind.Container, false
	case name.hasAny("snp", "tdx", "se"):
		return kind.Confidential, true
	default: // qemu-coco-dev uses no confidential hardware
		return kind.VM, name.hasAny("fc", "firecracker", "coco") || name.hasAny("nvidia") && name.hasAny("rs")
	}
}

// runtimeFiles returns the paths of the shim and its configuration. An empty path leaves the choice
// to containerd or the shim.
//
// containerd derives a program's name from the runtime's, but kata-deploy installs no such programs.
// It lists paths below dir in the settings of containerd's CRI plugin, which only a kubelet uses.
func (c Config) runtimeFiles(dir string) (shim, config string) {
	name := parseKataName(c.Runtime)
	if name == nil || c.RuntimePath != "" {
		return c.RuntimePath, c.RuntimeConfig
	}
	if _, err := exec.LookPath("containerd-shim-" + strings.Join(name, "-") + "-v2"); err == nil {
		return "", c.RuntimeConfig
	}
	rustShim, goShim := filepath.Join(dir, "runtime-rs/bin/containerd-shim-kata-v2"), filepath.Join(dir, "bin/containerd-shim-kata-v2")
	variant := strings.Join(name[1:], "-")
	if variant == "" {
		return firstExisting(rustShim, goShim), c.RuntimeConfig
	}
	shim, defaults := goShim, filepath.Join(dir, "share/defaults/kata-containers")
	if name.hasAny("rs", "dragonball") {
		shim, defaults = rustShim, filepath.Join(defaults, "runtime-rs")
	}
	// kata-deploy copies each configuration to a directory that has its own drop-in files.
	file := "configuration-" + variant + ".toml"
	config = cmp.Or(c.RuntimeConfig, firstExisting(filepath.Join(defaults, "runtimes", variant, file), filepath.Join(defaults, file)))
	// Without the variant's configuration, the shim would start its default hypervisor.
	if config == "" || firstExisting(shim) == "" {
		return "", c.RuntimeConfig
	}
	return shim, config
}

func firstExisting(paths ...string) string {
	for _, path := range paths {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

// dropIns returns the files that Kata applies on top of a configuration, in order.
func dropIns(config string) (paths []string) {
	if config == "" {
		return nil
	}
	if target, err := filepath.EvalSymlinks(config); err == nil {
		config = target
	}
	dir := filepath.Join(filepath.Dir(config), "config.d")
	entries, _ := os.ReadDir(dir) // it is optional
	for _, entry := range entries {
		if !entry.IsDir() {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths
}
