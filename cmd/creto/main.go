package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	_ "time/tzdata" // a machine may have no time zones

	"github.com/creto-systems/creto/cli"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/server"
)

// levels is set by the linker (-X main.levels=1) to simulate a later release in upgrade tests.
var levels string

// The linker sets these in packaged builds; see deploy/packages/version.sh.
var version, commit, commitTime string

func main() { os.Exit(mainCode()) }

// mainCode runs the program and returns its exit code. Tests run it as a command of their scripts.
func mainCode() int {
	server.PoolBuffers()
	cmdenv.ExtraLevels = levels
	cmdenv.Packaged = cmdenv.Build{Version: version, Commit: commit, Time: commitTime}

	// The first interrupt ends the command in an orderly way, the second one at once.
	// A terminal that is closed interrupts as well, unless whoever started the program had it ignore that, as nohup does.
	ends := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) {
		ends = append(ends, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), ends...)
	defer stop()
	go func() {
		<-ctx.Done()
		stop()
	}()
	env := &cmdenv.Env{
		Args: os.Args[1:], In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Getenv: os.Getenv, Environ: os.Environ,
	}
	return cli.Run(ctx, env)
}
