package server

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/devcluster"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/server/readyfile"
)

// devReady is a ready file as a command's output.
type devReady struct {
	*readyfile.File
	LogFile string `json:"log_file,omitempty"` // with --detach
}

func (r devReady) QuietID() string { return r.Tenant }

// welcome says where everything is and what to try.
func welcome(env *cmdenv.Env, r *devcluster.Record, took time.Duration, sample bool) error {
	defer warnOfOtherClusters(env, r) // last, so that it is seen
	export := `eval "$(creto env --ready ` + shellword.Quote(r.ReadyFile) + `)"`
	setup, sdks, stop := "", "For the SDKs, run: "+export+"\n", "creto dev stop"
	if !discoverable(env, r) {
		setup, sdks, stop = "  "+export+"\n", "", stop+" --ready "+shellword.Quote(r.ReadyFile)
	}
	if env.Settings.Quiet || env.Settings.Output != "table" {
		if r.LogFile != "" && !env.Settings.Quiet {
			env.Infof("logging to %s; stop the cluster with: %s", r.LogFile, stop)
		}
		return env.PrintObject(devReady{&r.File, r.LogFile})
	}
	where, log, shell, end := "in this process", "", ", in another shell", "Press Ctrl-C to stop."
	if r.LogFile != "" {
		where, log, shell = fmt.Sprintf("in background process %d", r.PID), "\n  log        "+r.LogFile, ""
		end = "Stop the cluster with: " + stop
	}
	words := ""
	if b, err := os.ReadFile(r.Trust); err == nil {
		if t, err := verify.ParseTrust(b); err == nil {
			words = "\n             " + t.Fingerprint()
		}
	}
	data := r.DataDir
	if r.Temporary {
		data += "  (deleted on exit; --dir keeps it)"
	}
	services, try := "", `  creto agent create bot --quota tokens=1000/day
  creto usage add tokens=900 --agent bot
  creto usage add tokens=200 --agent bot   # refused
  creto event list
  creto ledger proof 0 --out leaf0.creto-proof && creto verify leaf0.creto-proof --trust `+shellword.Quote(r.Trust)+`
  creto load --events 2000`
	if r.InferenceURL != "" {
		services, try = "\n  inference  "+r.InferenceURL, `  creto agent create bot --budget 5USD/day
  (eval "$(creto agent env bot)"; python3 app.py)   # any program with an OpenAI or Anthropic client
  creto usage cost --agent bot --group-by model`
	}
	if sample {
		try = `  creto budget get research   # or open the console, and continue as ` + devOwner + `
  creto usage cost --agent eval-runner --group-by model
  creto approval list --state pending`
	}
	if r.SandboxNode != "" {
		services += "\n  sandboxes  one node; template " + devTemplate
		if r.InferenceURL == "" {
			try = "  creto agent create bot"
		} else if sample {
			try += "\n  creto agent create bot"
		}
		try += "\n  echo hello | creto sandbox run --agent bot --template " + devTemplate + " -- python3 -c 'print(input())'"
	}
	_, err := fmt.Fprintf(env.Out, `Three nodes are ready after %.1f s, %s.
For development only: the clock can be moved, keys have no passphrase.

  console    %s
  grpc       %s
  http       %s/v1%s
  tenant     %s  (demo)
  humans     `+devOwner+`, `+devApprover+`
  tiles      %s
             %s
  metrics    %s/metrics
  trust      %s%s
  log key    %s
  data       %s
  ready file %s%s

Try%s:

%s%s

%s%s
`, took.Seconds(), where, r.ConsoleURL, strings.Join(r.GRPC, " "), r.API, services, r.Tenant, r.TenantURL, r.SpineURL, strings.Join(first(r.Metrics), ""), r.Trust, words, r.SpineVKey,
		data, r.ReadyFile, log, shell, setup, try, sdks, end)
	return err
}

// warnOfOtherClusters says how to choose a cluster if r is not the only one.
func warnOfOtherClusters(env *cmdenv.Env, r *devcluster.Record) {
	if env.Settings.DiscoveryOff() {
		return
	}
	list, _ := cmdenv.DevClusters(env.Getenv)
	if len(list) < 2 {
		return
	}
	env.Infof("warning: %d development clusters are running, so commands need --ready FILE or CRETO_READY to choose one", len(list))
	for i, choice := range cmdenv.ClusterChoices(list) {
		if list[i].Matches(&r.File) {
			choice += " (just started)"
		}
		env.Infof("  hint: %s", choice)
	}
	env.Infof("  hint: `creto dev stop --ready FILE` stops one, and `creto dev stop --all` stops all")
}

// discoverable reports whether other commands with this environment will find the cluster.
func discoverable(env *cmdenv.Env, r *devcluster.Record) bool {
	list, _ := cmdenv.DevClusters(env.Getenv)
	return len(list) == 1 && list[0].Matches(&r.File) && env.Settings.NoDiscoveryReason(env.Getenv) == ""
}

func first(list []string) []string { return list[:min(1, len(list))] }
