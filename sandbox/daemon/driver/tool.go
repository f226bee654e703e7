package driver

import (
	"crypto/sha256"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// InitName is the name of the program that is the first process of every instance.
const InitName = "creto-sandbox-init"

// FindTool returns the absolute path of a program. It looks beside the running executable, in the
// tools directory there, and then in PATH.
func FindTool(name string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find %s: %w", name, err)
	}
	dir := filepath.Dir(self)
	tools := filepath.Join(dir, "tools")
	for _, candidate := range []string{filepath.Join(dir, name), filepath.Join(tools, name), name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return filepath.Abs(path)
		}
	}
	return "", fmt.Errorf("%s is not in %s, %s or PATH", name, dir, tools)
}

// FindStatic returns the absolute path of a Linux program that needs no shared libraries. If path
// is empty, FindTool looks for name.
func FindStatic(path, name string) (string, error) {
	var err error
	if path == "" {
		if path, err = FindTool(name); err != nil {
			return "", err
		}
	}
	f, err := elf.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("%s does not exist", path)
	} else if err != nil {
		return "", fmt.Errorf("%s is not a Linux program: %w", path, err)
	}
	defer f.Close()
	if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		return "", fmt.Errorf("%s is dynamically linked, but must be built with CGO_ENABLED=0", path)
	}
	return filepath.Abs(path)
}

// FileDigest returns the SHA-256 of a file in hexadecimal.
func FileDigest(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, f)
	return fmt.Sprintf("%x", hash.Sum(nil)), err
}

// Stderr keeps the beginning of what a runtime and the first process print.
type Stderr struct{ text []byte }

func (s *Stderr) Write(p []byte) (int, error) {
	s.text = append(s.text, p[:min(len(p), 512-len(s.text))]...)
	return len(p), nil
}

// DescribeExit says how a program that passes on the sandbox's exit code ended.
func (s *Stderr) DescribeExit(program string, state *os.ProcessState) string {
	detail := fmt.Sprintf("%s ended with %v", program, state)
	if code := state.ExitCode(); code > 128 && code <= 128+64 {
		detail = fmt.Sprintf("the sandbox was ended by signal %d", code-128)
	}
	if words := strings.Fields(strings.ToValidUTF8(string(s.text), "")); len(words) > 0 {
		detail += fmt.Sprintf(": %q", strings.Join(words, " "))
	}
	return detail
}
