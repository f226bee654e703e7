package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	creto "github.com/creto-systems/creto/sdk/go"
)

type fileView struct {
	Type string       `json:"type"`
	Mode string       `json:"mode"` // octal
	Size cmdenv.Count `json:"size"`
	Name untrusted    `json:"name"`
}

func (f fileView) QuietID() string { return f.Name.String() }

func newLsCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "ls ID [DIRECTORY]", Short: "List files in a sandbox",
		Long:    "List a directory of up to 10,000 entries. The default is the sandbox's working directory.",
		Example: "  creto sandbox ls 120 /tmp --agent bot",
		Args:    argsBetween(1, "ID"),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), env.Settings.Timeout)
			defer cancel()
			return withSandbox(ctx, env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				files, err := s.ListFiles(ctx, optionalArg(args, 1, ""))
				if err != nil {
					return err
				}
				rows := make([]fileView, len(files))
				for i, f := range files {
					rows[i] = fileView{untrusted(f.GetType()).String(), fmt.Sprintf("%04o", f.GetMode()), cmdenv.Count(f.GetSize()), untrusted(f.GetName())}
				}
				return cmdenv.PrintList(env, rows)
			})
		},
	}
}

func optionalArg(args []string, i int, otherwise string) string {
	if i < len(args) {
		return args[i]
	}
	return otherwise
}

func newUploadCmd(env *cmdenv.Env) *cobra.Command {
	var recursive bool
	c := &cobra.Command{
		Use: "upload ID LOCAL [REMOTE]", Short: "Copy files into a sandbox",
		Long: `Copy a file into a sandbox. A file of that name is replaced only when the copy is complete.
LOCAL "-" reads standard input.

REMOTE is absolute, or relative to the sandbox's working directory. If it is omitted or ends with "/",
the copy keeps its name. With --recursive, the contents of the directory LOCAL are copied into REMOTE,
with empty directories, symbolic links and modes.`,
		Example: "  creto sandbox upload 120 main.py --agent bot\n  creto sandbox upload 120 -r src project --agent bot",
		Args:    argsBetween(1, "ID", "LOCAL"),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, local, remote := c.Context(), args[1], optionalArg(args, 2, "./")
			if strings.HasSuffix(remote, "/") {
				if local == "-" {
					return exit.UsageError(errors.New("standard input has no file name"), "pass the name as REMOTE")
				}
				remote = joinRemote(remote, filepath.Base(local))
			}
			return withSandbox(ctx, env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				if local == "-" {
					return s.Upload(ctx, remote, interruptible(ctx, env.In), 0)
				}
				info, err := os.Stat(local)
				switch {
				case err != nil:
					return err
				case !info.IsDir():
					return uploadFile(ctx, s, local, remote)
				case !recursive:
					return exit.UsageError(fmt.Errorf("%s is a directory", local), "pass --recursive")
				}
				return s.UploadDir(ctx, local, cmp.Or(remote, "."), creto.UploadDirOptions{Skipped: warnSkipped(env)})
			})
		},
	}
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "copy a directory")
	return c
}

// joinRemote joins paths in a sandbox. Unlike path.Join, it does not turn "./~" into the home directory.
func joinRemote(dir, name string) string {
	return strings.TrimSuffix(cmp.Or(dir, "."), "/") + "/" + name
}

// interruptGrace is how long the end of standard input waits for an interrupt. Ctrl-C also ends the
// program that writes to a pipe, and its partial output must not pass for a complete file.
const interruptGrace = 50 * time.Millisecond

// interruptible returns a reader that fails when ctx ends, even while r blocks.
func interruptible(ctx context.Context, r io.Reader) io.Reader {
	pr, pw := io.Pipe()
	context.AfterFunc(ctx, func() { pw.CloseWithError(ctx.Err()) })
	go func() {
		_, err := io.Copy(pw, r)
		time.Sleep(interruptGrace)
		pw.CloseWithError(err)
	}()
	return pr
}

func warnSkipped(env *cmdenv.Env) func(name string) {
	return func(name string) { env.Infof("warning: skipped %q, which is a socket, FIFO or device", name) }
}

func uploadFile(ctx context.Context, s *creto.Sandbox, local, remote string) error {
	f, err := os.Open(local)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return s.Upload(ctx, remote, f, info.Mode()|0o600)
}
