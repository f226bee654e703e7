package cluster

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"github.com/creto-systems/creto/test/lane"
)

// Binary returns the creto binary that CRETO_BIN names, or builds one in dir.
func Binary(dir string) (string, error) {
	if bin := os.Getenv("CRETO_BIN"); bin != "" {
		return filepath.Abs(bin)
	}
	wd, err := os.Getwd()
	if err != nil {
		return "", err
	}
	root, err := moduleRoot(wd)
	if err != nil {
		return "", err
	}
	return build(root, filepath.Join(dir, "creto"), "")
}

// NextBinary builds the version after this one: the same source that knows one feature level more.
func NextBinary(dir string) (string, error) {
	wd, err := os.Getwd()
	if err != nil {
		return "", err
	}
	root, err := moduleRoot(wd)
	if err != nil {
		return "", err
	}
	return build(root, filepath.Join(dir, "creto-next"), "-X main.levels=1")
}

// LatestRelease is the release in test/compat that the upgrade tests start from.
const LatestRelease = "45d7268e"

// ReleaseBinary copies the binary of a released version from the user's cache to dir. If it is missing,
// it is built from the sources in test/compat: a checkout need not have tags or history.
func ReleaseBinary(dir, tag string) (string, error) {
	cached, err := cachedRelease(tag)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(cached); err != nil {
		src, err := ReleaseSource(dir, tag)
		if err != nil {
			return "", err
		}
		// Another checkout may be building the same release, so only a finished binary gets its name.
		built, err := build(src, fmt.Sprintf("%s.%d", cached, os.Getpid()), "")
		if err != nil {
			return "", err
		}
		if err := os.Rename(built, cached); err != nil {
			return "", err
		}
	}
	// If this process wrote the copy, a concurrent fork could inherit the open file and make it busy.
	if out, err := exec.Command("cp", cached, dir).CombinedOutput(); err != nil {
		return "", fmt.Errorf("copy %s: %w\n%s", cached, err, out)
	}
	return filepath.Join(dir, filepath.Base(cached)), nil
}

// cachedRelease returns a path that changes with the release's source and the toolchain.
func cachedRelease(tag string) (string, error) {
	wd, err := os.Getwd()
	if err != nil {
		return "", err
	}
	root, err := moduleRoot(wd)
	if err != nil {
		return "", err
	}
	source, err := os.ReadFile(filepath.Join(root, "test", "compat", "testdata", tag, "source.tar.gz"))
	if err != nil {
		return "", err
	}
	cache, err := lane.CacheDir()
	if err != nil {
		return "", err
	}
	key := sha256.Sum256(append(source, runtime.Version()+runtime.GOOS+runtime.GOARCH...))
	return filepath.Join(cache, "releases", fmt.Sprintf("%x", key[:8]), "creto-"+tag), nil
}

// ReleaseSource unpacks the module of a released version in dir and returns its root.
func ReleaseSource(dir, tag string) (string, error) {
	wd, err := os.Getwd()
	if err != nil {
		return "", err
	}
	root, err := moduleRoot(wd)
	if err != nil {
		return "", err
	}
	src := filepath.Join(dir, tag)
	if err := os.Mkdir(src, 0o700); err != nil {
		return "", err
	}
	archive := filepath.Join(root, "test", "compat", "testdata", tag, "source.tar.gz")
	if out, err := exec.Command("tar", "-xzf", archive, "-C", src).CombinedOutput(); err != nil {
		return "", fmt.Errorf("unpack %s: %w\n%s", tag, err, out)
	}
	return src, nil
}

// build builds the creto of the module in root, as `make build` does. set says what else the linker is told.
// It inherits GOFLAGS, so a release shares the build cache with the caller.
func build(root, bin, set string) (string, error) {
	cmd := exec.Command("go", "build", "-trimpath", "-ldflags=-w "+set, "-o", bin, "./cmd/creto")
	cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build creto: %w\n%s", err, out)
	}
	return bin, nil
}

func moduleRoot(dir string) (string, error) {
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("find module: no go.mod above the working directory")
		}
		dir = parent
	}
}
