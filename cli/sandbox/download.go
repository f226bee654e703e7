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

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newDownloadCmd(env *cmdenv.Env) *cobra.Command {
	var recursive, force, externalLinks bool
	var maxSize string
	c := &cobra.Command{
		Use: "download ID REMOTE [LOCAL]", Short: "Copy files out of a sandbox",
		Long: `Copy a file out of a sandbox. REMOTE is absolute, or relative to the sandbox's working directory.
LOCAL "-" writes to standard output. If LOCAL is omitted or is a directory, the copy keeps its name.

With --recursive, the contents of the directory REMOTE are copied into the directory LOCAL, with
empty directories, symbolic links and modes. Nothing is written outside LOCAL. If links can lead
outside LOCAL, everything else is copied and the command fails, unless you pass --external-links.`,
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
				return exit.UsageError(errors.New("--recursive needs a directory to write to"), "pass it as LOCAL")
			}
			return withSandbox(ctx, env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				d := &downloader{from: s, force: force, bytesLeft: limit}
				switch {
				case local == "-":
					return d.copy(ctx, remote, env.Out)
				case recursive:
					return explainDownload(s.DownloadDir(ctx, cmp.Or(remote, "."), local, creto.DownloadDirOptions{
						MaxBytes: max(limit, 1), Replace: force, ExternalLinks: externalLinks, Skipped: warnSkipped(env),
					}))
				}
				return d.saveFile(ctx, remote, local)
			})
		},
	}
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "copy a directory")
	c.Flags().BoolVar(&force, "force", false, "replace local files that exist")
	c.Flags().BoolVar(&externalLinks, "external-links", false, "also copy symbolic links that can lead outside LOCAL")
	c.Flags().StringVar(&maxSize, "max-size", "1GiB", "fail after this much data")
	return c
}

// A downloader copies a single file.
type downloader struct {
	from      *creto.Sandbox
	force     bool
	bytesLeft uint64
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
		return exit.UsageError(fmt.Errorf("%q is not a file", remote), "to copy a directory, pass --recursive")
	}
	root, err := os.OpenRoot(cmp.Or(dir, "."))
	if err != nil {
		return err
	}
	defer root.Close()
	return d.writeFile(ctx, root, remote, name)
}

// explainDownload names the flag that lets a recursive download succeed.
func explainDownload(err error) error {
	switch {
	case errors.Is(err, fs.ErrExist):
		return exit.LocalError(err, "pass --force to replace it")
	case errors.Is(err, creto.ErrDownloadTooLarge):
		return exit.LocalError(err, "raise --max-size")
	case errors.Is(err, creto.ErrExternalLinks):
		return exit.LocalError(err, "such links can point at your own files; to copy them anyway, pass --external-links --force")
	}
	return err
}

// writeFile writes to a temporary file first, so that a failure leaves no partial file.
func (d *downloader) writeFile(ctx context.Context, root *os.Root, remote, name string) error {
	mode := fs.FileMode(0o644)
	if info, err := root.Lstat(name); err == nil {
		local := filepath.Join(root.Name(), name)
		if !info.Mode().IsRegular() {
			return exit.LocalError(fmt.Errorf("%q exists and is not a regular file", local), `choose another path, or "-" for standard output`)
		}
		if !d.force {
			return exit.LocalError(fmt.Errorf("%q exists", local), "pass --force to replace it")
		}
		mode = info.Mode().Perm()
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
		return 0, exit.LocalError(creto.ErrDownloadTooLarge, "raise --max-size")
	}
	*l.left -= uint64(len(p))
	return l.w.Write(p)
}
