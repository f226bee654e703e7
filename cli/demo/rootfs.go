package demo

import (
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// libraryLine matches "libc.so.6 => /lib/libc.so.6 (0x7f00)" in the output of a dynamic loader's
// --list option. glibc and musl share the option and the format.
var libraryLine = regexp.MustCompile(`(?m)^\s*(\S+) => (/.*) \(0x[0-9a-f]+\)$`)

// makeRootfs creates a root file system in dir that holds a copy of program, and returns the
// command that starts the copy. The demo passes its own executable, so it needs no other files.
//
// A dynamically linked program, which is what "go install" builds when cgo is enabled, also gets
// its loader and libraries in /lib. The command then runs the loader with that search path,
// because the host's library layout and ld.so.cache do not exist in the sandbox.
func makeRootfs(ctx context.Context, dir, program string) ([]string, error) {
	loader, err := dynamicLoader(program)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", program, err)
	}
	files := map[string]string{"/creto": program}
	command := []string{"/creto"}
	if loader != "" {
		list, err := exec.CommandContext(ctx, loader, "--list", program).CombinedOutput() //nolint:gosec // our own loader
		if err != nil {
			return nil, fmt.Errorf("list the libraries of %s: %w: %s", program, err, list)
		}
		for _, m := range libraryLine.FindAllStringSubmatch(string(list), -1) {
			files["/lib/"+filepath.Base(m[1])] = m[2]
		}
		inside := "/lib/" + filepath.Base(loader)
		files[inside] = loader
		command = []string{inside, "--library-path", "/lib", "/creto"}
	}
	for name, source := range files {
		if err := copyProgram(filepath.Join(dir, name), source); err != nil {
			return nil, err
		}
	}
	return command, nil
}

// dynamicLoader returns the path of a program's ELF interpreter, or "" for a static program.
func dynamicLoader(program string) (string, error) {
	f, err := elf.Open(program)
	if err != nil {
		return "", err
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			path, err := io.ReadAll(p.Open())
			return strings.TrimRight(string(path), "\x00"), err
		}
	}
	return "", nil
}

func copyProgram(target, source string) (err error) {
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil { //nolint:gosec // read by the sandbox's user
		return err
	}
	in, err := os.Open(source)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(target, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755) //nolint:gosec // run by the sandbox's user
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	_, err = io.Copy(out, in)
	return err
}
