package gvisor

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
)

// helperDir is the directory beside runsc that holds gVisor's other programs, including its kernel.
const helperDir = "gvisor-bin"

// programs are the binaries that the driver runs.
type programs struct {
	runsc, init string
	version     string                 // of runsc
	files       map[string]programFile // by a name that is the same on all hosts
	digests     []string               // "NAME DIGEST", sorted
}

type programFile struct {
	path string
	info fs.FileInfo
}

func (c Config) inspect() (*programs, error) {
	init, hostErr := driver.CheckHost(c.Init)
	runsc, runscErr := driver.FindStatic(c.Runsc, "runsc")
	if runscErr != nil {
		runscErr = fmt.Errorf("%w; install a gVisor release (runsc and %s/), or run `make tools`", runscErr, helperDir)
	}
	if err := errors.Join(hostErr, runscErr); err != nil {
		return nil, err
	}
	return hashPrograms(runsc, init)
}

func hashPrograms(runsc, init string) (*programs, error) {
	files, err := listPrograms(runsc, init)
	if err != nil {
		return nil, err
	}
	p := &programs{runsc: runsc, init: init, version: version(runsc), files: files}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		sum, err := driver.FileDigest(files[name].path)
		if err != nil {
			return nil, err
		}
		p.digests = append(p.digests, name+" "+sum)
	}
	return p, nil
}

// listPrograms includes every file in helperDir, because the set of helpers differs by release.
func listPrograms(runsc, init string) (map[string]programFile, error) {
	runsc, err := filepath.EvalSymlinks(runsc) // runsc looks beside its real path
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(filepath.Dir(runsc), helperDir)
	helpers, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list gVisor's helper programs: %w", err)
	}
	paths := map[string]string{"runsc": runsc, driver.InitName: init}
	for _, helper := range helpers {
		paths[helperDir+"/"+helper.Name()] = filepath.Join(dir, helper.Name())
	}
	files := map[string]programFile{}
	for name, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, err
		}
		if info.Mode().IsRegular() { // runsc runs nothing else
			files[name] = programFile{path, info}
		}
	}
	return files, nil
}

// changed reports whether a program was added, removed or replaced since it was hashed.
func (p *programs) changed() bool {
	files, err := listPrograms(p.runsc, p.init)
	return err != nil || !maps.EqualFunc(files, p.files, func(a, b programFile) bool {
		return os.SameFile(a.info, b.info) && a.info.Size() == b.info.Size() && a.info.ModTime().Equal(b.info.ModTime())
	})
}

// explain adds the fix to boot errors with a known cause.
func (p *programs) explain(err error) error {
	switch {
	case err == nil:
	case strings.Contains(err.Error(), "sidecar"): // runsc's term for a helper
		return fmt.Errorf("%w; install the %s directory of the same gVisor release in %s, readable and executable by all users",
			err, helperDir, filepath.Dir(p.files["runsc"].path))
	case strings.Contains(err.Error(), "cpuset.cpus"):
		return fmt.Errorf("%w; gVisor needs the cpuset controller; enable it in the parent of the container's cgroup", err)
	case strings.Contains(err.Error(), "not defined: -oom-fd"):
		return fmt.Errorf("%s is too old; install the %s of this release", p.init, driver.InitName)
	}
	return err
}

// version prefers the module version, because a runsc from `go install` prints none.
func version(runsc string) string {
	if info, err := buildinfo.ReadFile(runsc); err == nil && strings.HasPrefix(info.Main.Version, "v") {
		return info.Main.Version
	}
	out, _ := exec.Command(runsc, "--version").Output()
	line, _, _ := strings.Cut(string(out), "\n")
	if version, ok := strings.CutPrefix(line, "runsc version "); ok {
		return version
	}
	return "unknown"
}
