package sandbox

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Limits of a recursive download. The sandbox could otherwise describe an endless tree.
const (
	maxDownloadEntries = 100_000
	maxDownloadDepth   = 64
)

func newDownloadCmd(env *cmdenv.Env) *cobra.Command {
	var recursive, force bool
	var maxSize string
	c := &cobra.Command{
		Use: "download ID REMOTE [LOCAL]", Short: "Copy files out of a sandbox",
		Long: `Copy a file out of a sandbox. REMOTE is absolute, or relative to the sandbox's home directory.
LOCAL "-" writes to standard output. If LOCAL is omitted or is a directory, the copy keeps its name.

With --recursive, the contents of the directory REMOTE are copied into the directory LOCAL, without
symbolic links. Nothing is written outside LOCAL.`,
		Example: "  creto sandbox download 120 result.csv --agent bot\n  creto sandbox download 120 -r out results --agent bot",
		Args:    argsBetween(1, "ID", "REMOTE"),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, remote := c.Context(), args[1]
			local := optionalArg(args, 2, path.Base(remote))
			limit, err := parseSize(maxSize)
			if err != nil {
				return err
			}
			if recursive && (local == "-" || len(args) < 3 && (!isFileName(local) || local == "~")) {
				return cmdenv.UsageError(errors.New("--recursive needs a directory to write to"), "pass it as LOCAL")
			}
			return withSandbox(ctx, env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				d := &downloader{env: env, from: s, force: force, bytesLeft: limit}
				switch {
				case local == "-":
					return d.copy(ctx, remote, env.Out)
				case recursive:
					return d.saveTree(ctx, remote, local)
				}
				return d.saveFile(ctx, remote, local)
			})
		},
	}
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "copy a directory")
	c.Flags().BoolVar(&force, "force", false, "replace local files that exist")
	c.Flags().StringVar(&maxSize, "max-size", "1GiB", "fail after this much data")
	return c
}

// fileSource is the part of a sandbox that a download reads. Its answers are untrusted.
type fileSource interface {
	Download(ctx context.Context, path string, w io.Writer) error
	ListFiles(ctx context.Context, path string) ([]*cretov1.SandboxFile, error)
}

type downloader struct {
	env       *cmdenv.Env
	from      fileSource
	force     bool
	bytesLeft uint64
	entries   int
	misnamed  []string // entries that were skipped because their names are not valid UTF-8
}

// isFileName reports whether name is a single element of a local path.
func isFileName(name string) bool {
	return name != "." && filepath.IsLocal(name) && !strings.ContainsAny(name, "/\x00"+string(filepath.Separator))
}

func (d *downloader) saveFile(ctx context.Context, remote, local string) error {
	dir, name := filepath.Split(local)
	if info, err := os.Stat(local); name == "" || err == nil && info.IsDir() {
		dir, name = local, path.Base(remote)
	}
	if !isFileName(name) {
		return cmdenv.UsageError(fmt.Errorf("%q is not a file", remote), "to copy a directory, pass --recursive")
	}
	root, err := os.OpenRoot(cmp.Or(dir, "."))
	if err != nil {
		return err
	}
	defer root.Close()
	return d.writeFile(ctx, root, remote, name, 0o644)
}

func (d *downloader) saveTree(ctx context.Context, remote, local string) error {
	files, err := d.from.ListFiles(ctx, remote)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(local, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(local)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := d.writeEntries(ctx, root, remote, ".", files); err != nil || len(d.misnamed) == 0 {
		return err
	}
	return &cmdenv.Failure{
		Code: cmdenv.ExitRefused, Err: fmt.Errorf("copied all except %q, whose names are not valid UTF-8", d.misnamed),
		Hints: []string{"rename them in the sandbox, or create an archive there and download that"},
	}
}

// writeEntries copies the entries of the directory remote/dir to dir.
func (d *downloader) writeEntries(ctx context.Context, root *os.Root, remote, dir string, files []*cretov1.SandboxFile) error {
	if d.entries += len(files); d.entries > maxDownloadEntries || strings.Count(dir, "/") >= maxDownloadDepth {
		return cmdenv.LocalError(fmt.Errorf("%q has more than %d entries or %d levels", remote, maxDownloadEntries, maxDownloadDepth),
			"create an archive in the sandbox and download that")
	}
	seen := make(map[string]bool)
	for _, f := range files {
		if !isFileName(f.GetName()) {
			return fmt.Errorf("the sandbox listed the invalid file name %q", f.GetName())
		}
		name := path.Join(dir, f.GetName())
		// A listing has U+FFFD in place of invalid bytes. Such a name leads to no file, or to another one.
		suspect := strings.ContainsRune(f.GetName(), unicode.ReplacementChar)
		var err error = creto.ErrFile
		if !suspect || !seen[name] {
			seen[name], err = true, d.writeEntry(ctx, root, remote, name, f)
		}
		if suspect && errors.Is(err, creto.ErrFile) {
			d.misnamed = append(d.misnamed, name)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (d *downloader) writeEntry(ctx context.Context, root *os.Root, remote, name string, f *cretov1.SandboxFile) error {
	switch f.GetType() {
	case "file":
		return d.writeFile(ctx, root, joinRemote(remote, name), name, 0o644|fs.FileMode(f.GetMode())&0o111)
	case "directory":
		children, err := d.from.ListFiles(ctx, joinRemote(remote, name))
		if err != nil {
			return err
		}
		if err := root.MkdirAll(name, 0o755); err != nil {
			return err
		}
		return d.writeEntries(ctx, root, remote, name, children)
	}
	d.env.Infof("warning: skipped %q, which is not a regular file", name)
	return nil
}

// writeFile writes to a temporary file first, so that a failure leaves no partial file.
func (d *downloader) writeFile(ctx context.Context, root *os.Root, remote, name string, mode fs.FileMode) error {
	if info, err := root.Lstat(name); err == nil {
		local := filepath.Join(root.Name(), name)
		if !info.Mode().IsRegular() {
			return cmdenv.LocalError(fmt.Errorf("%q exists and is not a regular file", local), `choose another path, or "-" for standard output`)
		}
		if !d.force {
			return cmdenv.LocalError(fmt.Errorf("%q exists", local), "pass --force to replace it")
		}
	}
	temporary := path.Join(path.Dir(name), ".creto-"+rand.Text())
	f, err := root.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	if err = cmp.Or(d.copy(ctx, remote, f), f.Close()); err == nil {
		err = root.Rename(temporary, name)
	}
	if err != nil {
		_ = root.Remove(temporary) // the first error matters more
	}
	return err
}

func (d *downloader) copy(ctx context.Context, remote string, w io.Writer) error {
	return d.from.Download(ctx, remote, &limitedWriter{w, &d.bytesLeft})
}

type limitedWriter struct {
	w    io.Writer
	left *uint64
}

func (l *limitedWriter) Write(p []byte) (int, error) {
	if uint64(len(p)) > *l.left {
		return 0, cmdenv.LocalError(errors.New("the size limit was reached"), "raise --max-size")
	}
	*l.left -= uint64(len(p))
	return l.w.Write(p)
}
