package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/launch"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/gitignore"
	"github.com/creto-systems/creto/internal/numeral"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/egress"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/run"
	"github.com/creto-systems/creto/sandbox/runspec"
)

const runDir = guest.Home + "/work"

// Flags of "creto run" that apply only with --sandbox, and only without it.
var (
	sandboxedRunFlags = append([]string{"repo", "secret", "upload", "download", "evidence", "private-log", "env", "workdir", "tty", "budget"}, taskFlags...)
	localRunFlags     = []string{"platform", "inference-url", "approval-wait", "hook", "own-login"}
)

// jobVariables are set by CI systems, or for a workload's identity.
var jobVariables = []string{"CI", "TF_BUILD", "CRETO_IDENTITY_TOKEN_FILE", "CRETO_IDENTITY_AUDIENCE"}

// WithRuns adds --sandbox and its flags to the "creto run" command.
func WithRuns(env *cmdenv.Env, c *cobra.Command) *cobra.Command {
	r := &agentRun{env: env, Config: run.Config{Timeout: time.Hour}}
	var command commandOptions
	c.Long += `

With --sandbox, the program runs in a new sandbox instead, without your files, variables or own
MCP servers. Its model calls and pushes are checked and recorded, and so are Claude Code's tool calls.
The run ends with the program, at an interrupt, or after --timeout, whose default is then 1h.`
	c.Example += "\n  creto run --sandbox coder --upload . --download result --evidence run.creto-run -- claude -p 'Fix the test'" +
		"\n  creto run --sandbox coder --repo https://git.example.com/acme/app.git --secret git-token \\" +
		"\n    --issue 12 --pull-request --budget 5USD -- claude -p 'Fix the issue'"
	f := c.Flags()
	f.StringVar(&r.Options.Template, "sandbox", "", "run the program in a new sandbox of this template")
	f.StringVar(&r.Repo, "repo", "", "clone this https URL into the working directory")
	f.StringSliceVar(&r.Options.Secrets, "secret", nil, "name of a node's secret that the run may use; repeatable")
	addTaskFlags(f, &r.Task)
	f.StringVar(&r.Options.Budget, "budget", "", "the most that the run's model calls may cost, such as 5USD (default: the template's)")
	f.StringVar(&r.Upload, "upload", "", "copy this directory's contents into the working directory, except what git ignores")
	f.StringVar(&r.Download, "download", "", "copy the working directory to this new or empty directory at the end")
	f.StringVar(&r.evidence, "evidence", "", "write the run's evidence to this new file")
	f.BoolVar(&r.isLogPrivate, "private-log", false, "print the output in a CI job, whose log only your company reads (GitHub and GitLab say that themselves)")
	f.StringArrayVarP(&command.env, "env", "e", nil, "environment variable, as NAME=VALUE; repeatable")
	f.StringVarP(&command.dir, "workdir", "w", runDir, "working directory")
	f.BoolVarP(&command.tty, "tty", "t", false, "use a terminal (default: if standard input and output are terminals)")
	for _, name := range sandboxedRunFlags {
		f.Lookup(name).Usage = "with --sandbox: " + f.Lookup(name).Usage
	}
	runLocally := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if !f.Changed("sandbox") {
			if i := slices.IndexFunc(sandboxedRunFlags, f.Changed); i >= 0 {
				return exit.UsageError(fmt.Errorf("--%s requires --sandbox TEMPLATE", sandboxedRunFlags[i]))
			}
			return runLocally(c, args)
		}
		if err := cmp.Or(r.parse(c, command, args), r.checkPaths()); err != nil {
			return err
		}
		if err := r.findIgnored(c.Context()); err != nil {
			return err
		}
		return asAgent(c.Context(), env, func(a *agentClient) error {
			if hasPublicLog(env.Getenv, r.isLogPrivate) {
				return r.runInPublic(c.Context(), a)
			}
			return r.run(c.Context(), a)
		})
	}
	return c
}

func (r *agentRun) parse(c *cobra.Command, o commandOptions, args []string) (err error) {
	env, given := r.env, c.Flags().Changed
	if i := slices.IndexFunc(localRunFlags, given); i >= 0 {
		return exit.UsageError(fmt.Errorf("--%s does not apply with --sandbox, where the node provides the gateway and the hook", localRunFlags[i]))
	}
	for _, name := range []string{"sandbox", "repo", "upload", "download", "evidence", "budget"} {
		if value := c.Flag(name).Value.String(); given(name) && (value == "" || value == "-") {
			return exit.UsageError(fmt.Errorf("--%s cannot be %q", name, value))
		}
	}
	if err := numeral.Check(r.Options.Budget); err != nil {
		return exit.UsageError(fmt.Errorf("--budget %w", err))
	}
	if r.evidence != "" && hasPublicLog(env.Getenv, r.isLogPrivate) {
		return exit.UsageError(errors.New("--evidence is refused in a job whose artifacts outsiders may download"),
			"leave it out; the workload's owner downloads the evidence from the run's page", privateLogHint)
	}
	if !path.IsAbs(o.dir) {
		return exit.UsageError(fmt.Errorf("--workdir %q must be an absolute path in the sandbox", o.dir))
	}
	if given("timeout") {
		r.Timeout, env.Settings.Timeout = env.Settings.Timeout, minCallTimeout
	}
	if r.Repo, err = cloneURL(r.Repo); err != nil {
		return err
	}
	if err := cmp.Or(checkLifetime("--timeout", r.Timeout), parseTask(c.Flags(), &r.Task, r.Repo, args)); err != nil {
		return err
	}
	if env.Settings.From["output"] != "--output" { // CRETO_OUTPUT must not hold back the program's output
		env.Settings.Output = "table"
	}
	if !given("tty") {
		o.tty = cmdenv.IsTerminal(env.In) && cmdenv.IsTerminal(env.Out) && env.Settings.Output == "table"
	}
	o.env = slices.Concat(gitDefaults, o.env)
	if r.Command, err = o.parse(env, args); err != nil {
		return err
	}
	inside := launch.Guest{Home: guest.Home, Dir: path.Clean(o.dir), InferenceHost: egress.InferenceHost}
	inside.Repository = origin.RepositoryLabel(r.Repo) // the node's gateway decides whether to record it
	if r.Repo == "" && r.Upload != "" {
		inside.Repository = origin.RepositoryLabel(launch.Remote(c.Context(), r.Upload))
	}
	program, err := launch.PrepareSandboxed(inside, c.Flag("client").Value.String(), &r.Command)
	if err != nil {
		return exit.UsageError(err)
	}
	program.Infof = env.Infof
	r.Program, r.Options.Dir, r.Options.HookClient = program, inside.Dir, program.HookClient
	r.Options.Timeout = min(r.Timeout+runspec.Grace, time.Duration(kind.MaxWall))
	if isJob(env) {
		r.Options.IdleTimeout, r.Command.Daemon = run.AbandonedAfter, true
	}
	r.CloneHints = []string{"the template's destinations, and the hosts and paths of the secret, must cover the repository"}
	if !given("secret") {
		r.CloneHints = []string{"a private repository needs --secret NAME"}
	}
	r.Options.Secrets = append(r.Options.Secrets, kind.InferenceSecret, kind.RunSecret)
	slices.Sort(r.Options.Secrets)
	r.Options.Secrets = slices.Compact(r.Options.Secrets)
	return nil
}

// isJob reports whether a CI job runs the command. Its run ends without the command, whereas a
// person's must outlast the sleep of their machine.
func isJob(env *cmdenv.Env) bool {
	return slices.ContainsFunc(jobVariables, func(name string) bool { return env.Getenv(name) != "" && env.Getenv(name) != "false" })
}

// cloneURL checks --repo. It drops a user name, which some hosts' pages put in the URL.
func cloneURL(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || strings.Contains(u.User.String(), ":") || strings.ContainsAny(text, "?#") {
		// The URL is not shown because it may contain a password.
		return "", exit.UsageError(errors.New("--repo must look like https://HOST/PATH, without credentials or a query"),
			"name the repository's credential with --secret; for a local directory, use --upload")
	}
	if u.User == nil {
		return text, nil
	}
	u.User = nil
	return u.String(), nil
}

// checkPaths finds the mistakes that would otherwise lose a run's results after it has been paid for.
func (r *agentRun) checkPaths() error {
	if r.Upload != "" {
		if _, err := os.ReadDir(r.Upload); err != nil {
			return exit.LocalError(fmt.Errorf("--upload: %w", err))
		}
	}
	if r.evidence != "" {
		if err := durable.CreateFile(r.evidence, nil); err != nil {
			return exit.LocalError(fmt.Errorf("--evidence: %w", err))
		}
		// It exists during the next check, which so refuses a path that the download could write.
		defer os.Remove(r.evidence)
	}
	if r.Download != "" {
		if err := checkEmptyDir(r.Download); err != nil {
			return exit.LocalError(fmt.Errorf("--download: %w", err),
				"choose a new or empty directory whose parent exists, and keep --evidence outside it")
		}
	}
	return nil
}

// findIgnored notes what --upload leaves out, before the run has cost anything.
func (r *agentRun) findIgnored(ctx context.Context) (err error) {
	if r.Upload == "" {
		return nil
	}
	if r.NotUploaded, err = gitignore.Find(ctx, r.Upload); err != nil {
		return exit.LocalError(fmt.Errorf("--upload: %w", err))
	}
	return nil
}

// checkEmptyDir returns an error unless dir can be created, or is empty and writable.
func checkEmptyDir(dir string) error {
	probe := filepath.Join(dir, ".creto-probe")
	switch entries, err := os.ReadDir(dir); {
	case errors.Is(err, fs.ErrNotExist):
		probe = dir
	case err != nil:
		return err
	case len(entries) > 0:
		return fmt.Errorf("%s is not empty", dir)
	}
	if err := os.Mkdir(probe, 0o700); err != nil {
		return err
	}
	return os.Remove(probe)
}
