package launch

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/oversight/githook"
	"github.com/creto-systems/creto/oversight/hook"
)

// gitHook is git's pre-push hook for one run.
type gitHook struct {
	session         githook.Session
	program, client string
}

// InstallGitHook makes git check the pushes of the client's commands. program is the path of creto, and
// stateDir and agent are as in [githook.StartRun]. The caller ends the run in OnEnd.
func (c *Command) InstallGitHook(client, program, stateDir, agent string) (*githook.Run, error) {
	client = cmp.Or(client, detect(c.Args[0]))
	// The clients' own sandboxes let commands write to the temporary directory, as git's trace must.
	dir, err := os.MkdirTemp("", "creto-git-")
	if err != nil {
		return nil, err
	}
	absolute, err := filepath.Abs(dir)
	session := githook.Session(absolute)
	var variables map[string]string
	if err == nil {
		variables, err = githook.Install(session, stateDir, c.Env[githook.ParametersVariable])
	}
	var wrapper string
	if err == nil {
		wrapper, err = githook.InstallWrapper(stateDir)
	}
	var run *githook.Run
	if err == nil {
		run, err = githook.StartRun(session, stateDir, agent, client)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if path := c.Env["PATH"]; wrapper != "" && path != "" {
		variables["PATH"] = wrapper + string(os.PathListSeparator) + path
	}
	maps.Copy(c.Env, variables)
	c.Env[githook.SessionVariable] = absolute
	c.git = &gitHook{session, program, client}
	if client == string(hook.Codex) { // its settings can keep commands from inheriting variables
		for _, name := range slices.Sorted(maps.Keys(variables)) {
			_, end := c.options(client)
			c.Args = slices.Insert(c.Args, end, "-c", "shell_environment_policy.set."+name+"="+tomlString(variables[name]))
		}
	}
	return run, nil
}

// startGitHook gives git's hook the client's settings, which are complete only at its start.
func (c *Command) startGitHook() error {
	if c.git == nil {
		return nil
	}
	return c.git.session.SetCheck(c.git.program, c.git.client, githook.CheckVariables(c.environ()))
}
