package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	creto "github.com/creto-systems/creto/sdk/go"
)

// The exit codes that a shell reports for these signals.
const (
	exitInterrupted = 130
	exitBrokenPipe  = 141
)

var errExitCode = errors.New("the command exited")

// commandOptions are the flags that run and exec share.
type commandOptions struct {
	env []string
	dir string
	tty bool
}

func (o *commandOptions) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringArrayVarP(&o.env, "env", "e", nil, "environment variable of the command, as NAME=VALUE; repeatable")
	f.StringVarP(&o.dir, "workdir", "w", "", "working directory of the command (default: the sandbox's)")
	f.BoolVarP(&o.tty, "tty", "t", false, "run the command on a terminal")
}

func (o *commandOptions) parse(env *cmdenv.Env, args []string) (creto.Command, error) {
	c := creto.Command{Args: args, Dir: o.dir, Env: make(map[string]string), Stdin: env.In, Stdout: env.Out, Stderr: env.Err}
	if !utf8.ValidString(strings.Join(args, " ") + " " + strings.Join(o.env, " ") + " " + o.dir) {
		return c, exit.UsageError(errors.New("the command, --env and --workdir must be valid UTF-8"), "pass binary data on standard input or in a file")
	}
	if o.tty {
		if env.Settings.Output != "table" {
			return c, exit.UsageError(fmt.Errorf("a terminal cannot be combined with -o %s", env.Settings.Output))
		}
		c.Terminal, c.Env["TERM"] = terminalSize(env), cmp.Or(env.Getenv("TERM"), "xterm")
	}
	for _, pair := range o.env {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" {
			return c, exit.UsageError(fmt.Errorf("--env %q is not NAME=VALUE", pair))
		}
		c.Env[name] = value
	}
	return c, nil
}

func newExecCmd(env *cmdenv.Env) *cobra.Command {
	var o commandOptions
	var timeout time.Duration
	var detach, daemon bool
	c := &cobra.Command{
		Use: "exec ID -- PROGRAM [ARG…]", Short: "Run a command in an existing sandbox",
		Long: `Run a command in an existing sandbox. No shell interprets the arguments. Standard input and output
are streamed, and creto exits with the command's exit code. With -o json, it prints one object with
the captured output instead. Ctrl-C kills the command and leaves the sandbox running.`,
		Example: "  creto sandbox exec 120 --agent bot -- python3 main.py",
		Args:    argsBetween(math.MaxInt32-2, "ID", "PROGRAM"),
		RunE: func(c *cobra.Command, args []string) error {
			command, err := o.parse(env, args[1:])
			if err != nil {
				return err
			}
			if daemon && !detach || detach && o.tty {
				return exit.UsageError(errors.New("--daemon requires --detach, and --detach cannot be combined with --tty"))
			}
			command.Timeout, command.Daemon = timeout, daemon
			stderr := &watchedWriter{Writer: command.Stderr}
			command.Stderr = stderr
			return withSandbox(c.Context(), env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				if detach {
					return startDetached(c.Context(), env, s, command)
				}
				err := execute(c.Context(), env, s, command)
				// Denials are recorded late and name no command, so exec can only point to them. A
				// command that fails silently, such as test or grep, stays silent.
				if errors.Is(err, errExitCode) && stderr.written {
					env.Infof("creto: if the command needed the network, `creto sandbox log %d` lists denied egress after some seconds", s.ID())
				}
				return err
			})
		},
	}
	o.flags(c)
	c.Flags().DurationVar(&timeout, "timeout", 0, "kill the command after this long (default: no limit)")
	c.Flags().BoolVar(&detach, "detach", false, "start the command without input, and print its ID for attach and signal")
	c.Flags().BoolVar(&daemon, "daemon", false, "with --detach: let the sandbox reach its idle timeout while the command runs")
	return c
}

type watchedWriter struct {
	io.Writer
	written bool
}

func (w *watchedWriter) Write(p []byte) (int, error) {
	w.written = w.written || len(p) > 0
	return w.Writer.Write(p)
}

func newShellCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "shell ID", Short: "Open a shell in a sandbox",
		Long:    "Open bash in a sandbox, or sh if the image has no bash. The sandbox keeps running when the shell exits.",
		Example: "  creto sandbox shell 120 --agent bot",
		Args:    cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			o := commandOptions{tty: cmdenv.IsTerminal(env.In)}
			command, err := o.parse(env, []string{"sh", "-c", "command -v bash >/dev/null && exec bash; exec sh"})
			if err != nil {
				return err
			}
			return withSandbox(c.Context(), env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				return execute(c.Context(), env, s, command)
			})
		},
	}
}

// resultView is a command's captured output. Output that is not UTF-8 is in the base64 fields.
type resultView struct {
	Claim        cmdenv.Count `json:"claim"`
	ExitCode     int          `json:"exit_code"` // -1 if it is unknown
	Stdout       string       `json:"stdout"`
	Stderr       string       `json:"stderr"`
	StdoutBase64 []byte       `json:"stdout_base64,omitempty"`
	StderrBase64 []byte       `json:"stderr_base64,omitempty"`
	Reason       string       `json:"reason,omitempty"` // why the command did not run to its end

	// Where a run's work is.
	Branch      string `json:"branch,omitempty"`
	PullRequest string `json:"pull_request,omitempty"`
	WorkSaved   bool   `json:"work_saved,omitempty"` // the servers have what the git host lacks
}

func (r resultView) QuietID() string { return r.Claim.String() }

func splitBinary(output []byte) (text string, binary []byte) {
	if utf8.Valid(output) {
		return string(output), nil
	}
	return "", output
}

// execute runs a command, and returns an error that makes creto exit with the command's code.
func execute(ctx context.Context, env *cmdenv.Env, s *creto.Sandbox, c creto.Command) error {
	code, err := executeWith(ctx, env, s, c, func(v resultView) error { return env.PrintObject(v) })
	return exitWith(ctx, code, err)
}

// executeWith runs a command, and returns its exit code. With -o json, it passes its output to captured.
func executeWith(ctx context.Context, env *cmdenv.Env, s *creto.Sandbox, c creto.Command, captured func(resultView) error) (int, error) {
	// Without a handler, a closed pipe would end creto and leave the command running.
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	defer signal.Stop(pipe)

	switch {
	case c.Terminal != nil:
		return execOnTerminal(ctx, env, s, c)
	case env.Settings.Output == "table":
		return s.Exec(ctx, c)
	}
	return execCaptured(ctx, s, c, captured)
}

// exitWith converts the result of a command to that of creto.
func exitWith(ctx context.Context, code int, err error) error {
	switch {
	case cmdenv.Interrupted(ctx, err):
		return &exit.Failure{Code: exitInterrupted, Err: errors.New("interrupted")}
	case errors.Is(err, syscall.EPIPE):
		return &exit.Failure{Code: exitBrokenPipe, Err: err, Silent: true}
	case err != nil || code == 0:
		return err
	case code < 0 || code > 255: // the sandbox chooses it, and 256 would look like success
		return fmt.Errorf("the sandbox reported the invalid exit code %d", code)
	}
	return &exit.Failure{Code: code, Err: fmt.Errorf("%w with %d", errExitCode, code), Silent: true}
}

func execCaptured(ctx context.Context, s *creto.Sandbox, c creto.Command, captured func(resultView) error) (int, error) {
	r, err := s.Run(ctx, c)
	v := resultView{Claim: cmdenv.Count(s.ID()), ExitCode: r.ExitCode}
	if e, ok := errors.AsType[*creto.SandboxError](err); ok {
		v.Reason = string(e.Reason)
	} else if err != nil {
		return r.ExitCode, err
	}
	v.Stdout, v.StdoutBase64 = splitBinary(r.Stdout)
	v.Stderr, v.StderrBase64 = splitBinary(r.Stderr)
	return r.ExitCode, cmp.Or(err, captured(v))
}
