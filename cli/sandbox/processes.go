package sandbox

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	creto "github.com/creto-systems/creto/sdk/go"
)

type processView struct {
	Process  string    `json:"process"`
	Running  bool      `json:"running"`
	ExitCode int32     `json:"exit_code"` // -1 if it is unknown
	Daemon   bool      `json:"daemon"`
	Command  untrusted `json:"command"`
}

func (p processView) QuietID() string { return p.Process }

func newPsCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "ps ID", Short: "List a sandbox's commands",
		Long:    "List up to 128 running and ended commands, oldest first. The exit code is -1 until it is known.",
		Example: "  creto sandbox ps 120 --agent bot",
		Args:    cmdenv.ExactArgs("ID"),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), env.Settings.Timeout)
			defer cancel()
			return withSandbox(ctx, env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				list, err := s.Processes(ctx)
				if err != nil {
					return err
				}
				rows := make([]processView, len(list))
				for i, p := range list {
					rows[i] = processView{p.GetProcessId(), p.GetRunning(), p.GetExitCode(), p.GetDaemon(), untrusted(strings.Join(p.GetCommand(), " "))}
				}
				return cmdenv.PrintList(env, rows)
			})
		},
	}
}

func startDetached(ctx context.Context, env *cmdenv.Env, s *creto.Sandbox, c creto.Command) error {
	c.Stdin, c.Stdout, c.Stderr = nil, nil, nil
	id, err := s.StartDetached(ctx, c)
	if err != nil {
		return err
	}
	return env.PrintObject(processView{id, true, -1, c.Daemon, untrusted(strings.Join(c.Args, " "))})
}

func newAttachCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "attach ID PROCESS", Short: "Follow a command's output",
		Long: `Stream a command's unread output, and exit with its exit code. Ctrl-C leaves the command running.
Unread output remains available for up to 10 minutes after the sandbox has ended.`,
		Example: "  creto sandbox attach 120 \"$job\" --agent bot",
		Args:    cmdenv.ExactArgs("ID", "PROCESS"),
		RunE: func(c *cobra.Command, args []string) error {
			if env.Settings.Output != "table" {
				return exit.UsageError(errors.New("attach streams the command's own output"), "omit -o; `creto sandbox ps -o json` has the exit code")
			}
			return withSandbox(c.Context(), env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				p, err := s.AttachProcess(c.Context(), args[1], nil, env.Out, env.Err)
				if err != nil {
					return err
				}
				code, err := p.Wait()
				return exitWith(c.Context(), code, err)
			})
		},
	}
}

// linuxSignals has the sandbox's numbers, which can differ from those of the local system.
var linuxSignals = map[string]int{"HUP": 1, "INT": 2, "QUIT": 3, "KILL": 9, "USR1": 10, "USR2": 12, "TERM": 15, "CONT": 18, "STOP": 19}

func parseSignal(text string) (syscall.Signal, error) {
	n, err := strconv.Atoi(text)
	if err != nil {
		n = linuxSignals[strings.TrimPrefix(strings.ToUpper(text), "SIG")]
	}
	if n < 1 || n > 64 {
		return 0, exit.UsageError(fmt.Errorf("unknown signal %q", text), "use a name such as TERM or KILL, or a number from 1 to 64")
	}
	return syscall.Signal(n), nil
}

func newSignalCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "signal ID PROCESS [SIGNAL]", Short: "Send a signal to a command",
		Long:    "Send a signal to a command's process group. SIGNAL is a name or a Linux number; the default is TERM.",
		Example: "  creto sandbox signal 120 \"$job\" KILL --agent bot",
		Args:    argsBetween(1, "ID", "PROCESS"),
		RunE: func(c *cobra.Command, args []string) error {
			signal, err := parseSignal(optionalArg(args, 2, "TERM"))
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), env.Settings.Timeout)
			defer cancel()
			return withSandbox(ctx, env, args[0], func(_ *agentClient, s *creto.Sandbox) error {
				return s.SignalProcess(ctx, args[1], signal)
			})
		},
	}
}
