package cmdenv

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/yamlfile"
)

// InputName returns what messages call a file argument.
func InputName(path string) string {
	if path == "-" {
		return "stdin"
	}
	return path
}

// ReadText reads a text file, or stdin for "-", of at most max bytes, as package textfile does.
func (env *Env) ReadText(path string, max int64) ([]byte, error) {
	if path == "-" {
		return textfile.ReadAll(InputName(path), env.In, max)
	}
	return textfile.Read(path, max)
}

// ReadJSON is ReadText for a JSON document. It reports the line of a syntax error.
func (env *Env) ReadJSON(path string, max int64) ([]byte, error) {
	text, err := env.ReadText(path, max)
	if err != nil {
		return nil, err
	}
	if err := yamlfile.CheckJSON(text); err != nil {
		return nil, fmt.Errorf("%s: %w", InputName(path), err)
	}
	return text, nil
}

// Open opens a file, or stdin for "-".
func (env *Env) Open(path string) (io.ReadCloser, error) {
	if path == "-" {
		return io.NopCloser(env.In), nil
	}
	return os.Open(path)
}

// ReadBytes reads a file, or stdin for "-", of at most max bytes, without changing a byte. Use it
// for contents that are signed or hashed.
func (env *Env) ReadBytes(path string, max int64) ([]byte, error) {
	if path != "-" {
		return boundedfile.Read(path, max)
	}
	b, err := io.ReadAll(io.LimitReader(bufio.NewReader(env.In), max+1))
	if err == nil && int64(len(b)) > max {
		err = fmt.Errorf("stdin has more than %d bytes", max)
	}
	return b, err
}

// Output writes data to a file that must not exist, or to stdout where none is named and that is no terminal.
func (env *Env) Output(path string, data []byte, text bool) error {
	if path == "" || path == "-" {
		if !text && IsTerminal(env.Out) {
			return exit.UsageError(errors.New("this is a binary file, and stdout is a terminal"), "name a file with --out")
		}
		_, err := env.Out.Write(data)
		return err
	}
	if err := durable.CreateFile(path, data); err != nil {
		return exit.LocalError(fmt.Errorf("write file: %w", err))
	}
	env.Infof("written to %s", path)
	return nil
}

// StateDir returns the user's directory for state that belongs to this machine, or "".
func StateDir(getenv func(string) string) string {
	if dir := getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return dir
	}
	if runtime.GOOS == "windows" {
		return getenv("LOCALAPPDATA")
	}
	if home := getenv("HOME"); home != "" {
		return filepath.Join(home, ".local", "state")
	}
	return ""
}
