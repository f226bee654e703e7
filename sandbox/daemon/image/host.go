package image

import (
	"archive/tar"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"runtime"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
)

// hostImage describes the development image: the host's system directories and its Python.
type hostImage struct {
	python     string // as Python reports it, which resolves a pyenv or asdf shim
	pythonHash nhi.Digest
	dirs       []string          // mounted read-only
	links      map[string]string // the symbolic links that lead to dirs
	files      []string          // copied if they exist
}

var (
	hostDirs = []string{"/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/etc/alternatives"}
	// replacedDirs are mount points in a sandbox, which hide the image's files and links below them.
	replacedDirs = []string{"/tmp", "/dev", "/proc", "/sys", guest.Home, guest.RunDir}
	// hostFiles hold nothing about the host's users or network.
	hostFiles = []string{"/etc/ld.so.cache", "/etc/os-release", "/etc/protocols", "/etc/services", "/etc/mime.types"}
	// caBundles are copied instead of mounted, because their directories can hold private keys.
	caBundles = []string{"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/pki/tls/cert.pem", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"}
)

func describeHost(ctx context.Context) (*hostImage, error) {
	if runtime.GOOS != "linux" {
		return nil, fmt.Errorf("%w: the host image needs Linux", ErrPlatform)
	}
	const script = `import sys; print(sys.executable, sys.prefix, sys.base_prefix, sep="\0", end="")`
	out, err := exec.CommandContext(ctx, "python3", "-I", "-X", "utf8", "-c", script).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %.300s", err, strings.TrimSpace(string(exit.Stderr)))
	}
	paths := strings.Split(string(out), "\x00")
	if err == nil && (len(paths) != 3 || slices.ContainsFunc(paths, func(p string) bool { return !path.IsAbs(p) })) {
		err = fmt.Errorf("it reported its location as %.200q", out)
	}
	if err != nil {
		return nil, fmt.Errorf("the host image needs a working python3 in PATH; install Python or use an OCI image: %w", err)
	}
	h := &hostImage{python: paths[0], links: map[string]string{}, files: append([]string{path.Join(paths[1], "pyvenv.cfg")}, hostFiles...)}
	binary, err := os.ReadFile(h.python)
	if err != nil {
		return nil, err
	}
	h.pythonHash = sha256.Sum256(binary)

	// A prefix can be a home or project directory, so only Python's parts of it are mounted.
	wanted := slices.Clone(hostDirs)
	for _, prefix := range paths[1:] {
		wanted = append(wanted, prefix+"/bin", prefix+"/lib", prefix+"/lib64")
	}
	h.follow(h.python)
	for _, name := range wanted {
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			h.dirs = append(h.dirs, h.follow(name))
		}
	}
	slices.Sort(h.dirs)
	h.dirs = slices.Compact(h.dirs)
	h.dirs = slices.DeleteFunc(slices.Clone(h.dirs), h.mounted)
	home, _ := os.UserHomeDir()
	for _, dir := range h.dirs {
		if within("/etc", dir) || within(home, dir) && dir != "/usr" {
			return nil, fmt.Errorf("the host image would expose %s; use another python3 or an OCI image", dir)
		}
	}
	if !h.mounted(h.follow(h.python)) {
		return nil, fmt.Errorf("%s is outside its prefix %s; use another python3 or an OCI image", h.python, paths[2])
	}
	maps.DeleteFunc(h.links, func(name, _ string) bool { return h.mounted(name) })
	h.files = slices.DeleteFunc(h.files, h.mounted)
	for _, name := range slices.Concat(h.dirs, slices.Collect(maps.Keys(h.links))) {
		if i := slices.IndexFunc(replacedDirs, func(dir string) bool { return within(name, dir) }); i >= 0 {
			return nil, fmt.Errorf("the host image cannot use %s, because a sandbox has its own %s; "+
				"create the virtual environment in another directory, or put another python3 first in PATH", h.python, replacedDirs[i])
		}
	}
	return h, nil
}

// within reports whether the clean path name is dir or is below it.
func within(name, dir string) bool {
	return name == dir || strings.HasPrefix(name, strings.TrimSuffix(dir, "/")+"/")
}

// mounted reports whether name is below a mounted directory.
func (h *hostImage) mounted(name string) bool {
	return slices.ContainsFunc(h.dirs, func(dir string) bool { return name != dir && within(name, dir) })
}

// follow returns the real path of an existing file and records the symbolic links on the way.
func (h *hostImage) follow(name string) string {
	resolved := "/"
	for hops := 0; name != ""; {
		var element string
		element, name, _ = strings.Cut(name, "/")
		next := path.Join(resolved, element)
		target, err := os.Readlink(next)
		if err != nil || hops == maxLinkHops {
			resolved = next
			continue
		}
		hops++
		h.links[next] = target
		if name = target + "/" + name; path.IsAbs(target) {
			resolved = "/"
		}
	}
	return resolved
}

// digest covers the interpreter and the layout, but not the content of the mounted directories.
func (h *hostImage) digest() nhi.Digest {
	return sha256.Sum256(fmt.Appendf(nil, "creto/sandbox/host-image/v1\n%s %q %x %q %q", runtime.GOARCH, h.python, h.pythonHash, h.dirs, h.links))
}

func (h *hostImage) env() []string {
	const system = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	return []string{"PATH=" + path.Dir(h.python) + ":" + system, "LANG=C.UTF-8"}
}

func (h *hostImage) build(u *unpacker) error {
	var errs []error
	for name, target := range h.links {
		errs = append(errs, u.apply(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}, nil))
	}
	for _, name := range h.files {
		if content, err := os.ReadFile(name); err == nil {
			errs = append(errs, u.put(name, content))
		}
	}
	for _, name := range caBundles {
		if content, err := os.ReadFile(name); err == nil {
			errs = append(errs, u.put(name, content), u.put(caBundles[0], content))
		}
	}
	return errors.Join(append(errs, u.put("/etc/nsswitch.conf", []byte("passwd: files\ngroup: files\nhosts: files dns\n")))...)
}
