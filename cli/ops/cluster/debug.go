package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/server/bundle"
	"github.com/creto-systems/creto/server/datadir"
)

// maxBundleLog bounds the part of a log file that goes into a bundle, in bytes: its end.
const maxBundleLog = 4 << 20

// bundleView is a bundle that was written.
type bundleView struct {
	File     string           `json:"file"`
	Bytes    int64            `json:"bytes"`
	Redacted int              `json:"redacted"`
	Files    []bundle.File    `json:"files" table:"-"`
	Missing  []bundle.Missing `json:"missing" table:"-"`
}

func (b bundleView) QuietID() string { return b.File }

// NewDebugCmd returns the `creto debug` command.
func NewDebugCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("debug", "Troubleshoot a node", "Run these commands on the node's machine.", newDebugBundleCmd(env))
}

func newDebugBundleCmd(env *cmdenv.Env) *cobra.Command {
	var o struct{ dir, out, log string }
	c := &cobra.Command{
		Use: "bundle", Short: "Collect a support bundle with secrets redacted",
		Long: `Collect a node's configuration, status, metrics, goroutines, recent logs, certificate dates, file
list and any quarantine evidence into a .tar.gz file. MANIFEST.json lists the contents and
anything that could not be collected. Run it on the node's machine as the node's user; the node
may be stopped.

Keys, tokens, events and addenda are not collected. The node's secrets, email addresses and
anything that looks like a credential are redacted. Host names and addresses remain, so review the
bundle before sharing it.

The node keeps up to 1 MiB of recent logs. --log adds the end of a file or of stdin ("-").`,
		Example: `  creto debug bundle --dir /var/lib/creto
  journalctl -u creto -n 5000 | creto debug bundle --dir /var/lib/creto --log - --out bundle.tar.gz`,
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1", cmdenv.OwnConfig: "1"},
		RunE: func(c *cobra.Command, _ []string) error {
			path := env.Settings.ConfigFile
			if path == "" {
				if o.dir == "" {
					return exit.UsageError(errors.New("no directory"), "pass the node's directory with --dir, or its configuration with --config")
				}
				path = filepath.Join(o.dir, datadir.ConfigFile)
			}
			cfg, _, err := cmdenv.NodeConfig(env, c, path)
			if cfg == nil {
				return err
			}
			if err != nil {
				env.Infof("invalid configuration: %v", err) // that may be why somebody wants a bundle
			}
			now := time.Now()
			if o.out == "" {
				o.out = "creto-bundle-" + now.UTC().Format("20060102T150405Z") + ".tar.gz"
			}
			var log []byte
			if o.log != "" {
				if log, err = endOf(env, o.log); err != nil {
					return exit.LocalError(fmt.Errorf("read log: %w", err))
				}
			}
			f, err := os.OpenFile(o.out, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return exit.LocalError(fmt.Errorf("create bundle: %w", err), "choose another path with --out; existing files are not overwritten")
			}
			m, err := bundle.Write(c.Context(), bundle.Config{Config: *cfg, Version: cmdenv.BuildVersion().Version, Log: log, Now: now}, f)
			info, serr := f.Stat()
			if err := errors.Join(err, serr, f.Close()); err != nil {
				return exit.LocalError(errors.Join(err, os.Remove(o.out)))
			}
			for _, missing := range m.Missing {
				env.Infof("not in the bundle: %s: %s", missing.What, missing.Why)
			}
			return env.PrintObject(bundleView{o.out, info.Size(), m.Redacted, m.Files, m.Missing})
		},
	}
	c.Flags().StringVar(&o.dir, "dir", "", "the node's directory")
	c.Flags().StringVar(&o.out, "out", "", "file to write (default creto-bundle-TIME.tar.gz)")
	c.Flags().StringVar(&o.log, "log", "", `log file whose end is included; "-" is stdin`)
	return c
}

// endOf reads the end of a file, or of stdin.
func endOf(env *cmdenv.Env, name string) ([]byte, error) {
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return nil, err
		}
		if info.Size() > maxBundleLog {
			if _, err := f.Seek(-maxBundleLog, io.SeekEnd); err != nil {
				return nil, err
			}
		}
		end, err := io.ReadAll(io.LimitReader(f, maxBundleLog))
		return afterCut(end, info.Size() > maxBundleLog), err
	}
	cut := false
	var end []byte
	buf := make([]byte, 64<<10)
	for {
		n, err := env.In.Read(buf)
		end = append(end, buf[:n]...)
		if len(end) > 2*maxBundleLog {
			end, cut = bytes.Clone(end[len(end)-maxBundleLog:]), true
		}
		if errors.Is(err, io.EOF) {
			cut = cut || len(end) > maxBundleLog
			return afterCut(end[max(0, len(end)-maxBundleLog):], cut), nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// afterCut drops the line whose beginning was cut off: half a secret is not recognised as one.
func afterCut(end []byte, cut bool) []byte {
	if i := bytes.IndexByte(end, '\n'); cut {
		return end[i+1:]
	}
	return end
}
