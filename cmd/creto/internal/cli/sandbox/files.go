package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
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
		Long:    "List a directory of up to 10,000 entries. The default is the sandbox's home directory.",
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
		Long: `Copy a file into a sandbox, replacing any file of that name. LOCAL "-" reads standard input.

REMOTE is absolute, or relative to the sandbox's home directory. If it is omitted or ends with "/",
the copy keeps its name. With --recursive, REMOTE becomes a copy of the directory LOCAL, without
symbolic links and empty directories.`,
		Example: "  creto sandbox upload 120 main.py --agent bot\n  creto sandbox upload 120 -r src project --agent bot",
		Args:    argsBetween(1, "ID", "LOCAL"),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, local, remote := c.Context(), args[1], optionalArg(args, 2, "./")
			if strings.HasSuffix(remote, "/") {
				if local == "-" {
					return cmdenv.UsageError(errors.New("standard input has no file name"), "pass the name as REMOTE")
				}
				remote = path.Join(remote, filepath.Base(local))
			}
			return withSandbox(ctx, env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				if local == "-" {
					return s.Upload(ctx, remote, env.In, 0)
				}
				info, err := os.Stat(local)
				switch {
				case err != nil:
					return err
				case !info.IsDir():
					return uploadFile(ctx, s, local, remote)
				case !recursive:
					return cmdenv.UsageError(fmt.Errorf("%s is a directory", local), "pass --recursive")
				}
				return uploadTree(ctx, env, s, local, remote)
			})
		},
	}
	c.Flags().BoolVarP(&recursive, "recursive", "r", false, "copy a directory")
	return c
}

func uploadTree(ctx context.Context, env *cmdenv.Env, s *creto.Sandbox, local, remote string) error {
	return fs.WalkDir(os.DirFS(local), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if !entry.Type().IsRegular() {
			env.Infof("warning: skipped %q, which is not a regular file", name)
			return nil
		}
		return uploadFile(ctx, s, filepath.Join(local, name), path.Join(remote, name))
	})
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
	return s.Upload(ctx, remote, f, info.Mode()|0o600) // later chunks need a writable file
}
