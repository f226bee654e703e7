package cmdenv

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/creto-systems/creto/cli/devcluster"
	"github.com/creto-systems/creto/cli/exit"
)

var (
	errNoCluster = errors.New("no cluster is configured")
	errNoAddress = errors.New("no address")
)

// ExplainDiscovery adds to a failure why the command did not use a development cluster or a login.
func (env *Env) ExplainDiscovery(f *exit.Failure) {
	defer env.Settings.explainLogin(f)
	s := &env.Settings
	switch {
	case errors.Is(f.Err, errNoCluster), errors.Is(f.Err, errNoAddress):
		s.explainNoCluster(env.Getenv, f)
	case s.DiscoveryOff():
	case f.Usage && len(s.Addrs) == 0 && s.noDiscoveryReason != "":
		if list, _ := DevClusters(env.Getenv); len(list) > 0 {
			f.Hints = slices.Insert(f.Hints, 0, s.notUsedHint(env.Getenv))
		}
	case f.Code == exit.Unavailable || isEndedDevFile(f.Err):
		s.explainEndedCluster(env.Getenv, f)
	}
}

func (s *Settings) explainNoCluster(getenv func(string) string, f *exit.Failure) {
	if s.DiscoveryOff() {
		f.Hints = slices.Insert(f.Hints, 0, s.From["discovery"]+" turns discovery off, so no development cluster is used; "+
			"Creto turns it off for programs that it starts for an agent, such as the server behind `creto mcp`")
		return
	}
	if list, _ := DevClusters(getenv); len(list) > 0 {
		f.Hints = slices.Insert(f.Hints, 0, s.notUsedHint(getenv))
		return
	}
	if crashed := CrashedDevClusters(getenv); len(crashed) > 0 {
		f.Err = fmt.Errorf("%w, and the development cluster ended unexpectedly", f.Err)
		f.Hints = append(crashHints(crashed), f.Hints...)
	} else {
		f.Hints = append(f.Hints, "`creto dev` starts a cluster on this machine")
	}
	if reason := s.agentReason(getenv); reason != "" {
		f.Hints = append(f.Hints, "this shell will not use a development cluster because "+reason)
	}
}

func (s *Settings) notUsedHint(getenv func(string) string) string {
	reason := cmp.Or(s.agentReason(getenv), s.noDiscoveryReason)
	if reason == "" {
		return "this command does not look for the running development cluster; pass --ready FILE"
	}
	return "the running development cluster is not used because " + reason + "; use a shell without that setting, or pass --ready FILE"
}

// explainEndedCluster replaces the hints if the settings are those of a development cluster that has
// crashed or was replaced by another one.
func (s *Settings) explainEndedCluster(getenv func(string) string, f *exit.Failure) {
	configured := func(c *devcluster.Cluster) bool { return s.Selects(c) && s.Values["tenant"] == c.Tenant }
	list, _ := DevClusters(getenv)
	if slices.ContainsFunc(list, configured) {
		return
	}
	crashed := CrashedDevClusters(getenv)
	if i := slices.IndexFunc(crashed, configured); i >= 0 {
		f.Hints = crashHints(crashed[i : i+1])
	} else if len(list) > 0 && s.Ready == nil && s.fromDevEnv() {
		f.Hints = []string{`this shell has the settings of a development cluster that has stopped; for the running one, run: eval "$(creto env)"`}
	}
}

func isEndedDevFile(err error) bool {
	p, ok := errors.AsType[*fs.PathError](err)
	return ok && errors.Is(err, fs.ErrNotExist) && ofEndedDev(p.Path)
}

func crashHints(crashed []*devcluster.Cluster) []string {
	return append(Map(crashed, DescribeCrash), "`creto dev stop` cleans up, and `creto dev --detach` cleans up and starts a new cluster")
}

// DescribeCrash says that a cluster has crashed, and where its log is.
func DescribeCrash(c *devcluster.Cluster) string {
	log := "it ran in the foreground, so it has no log file"
	if c.LogFile != "" {
		log = "its log is " + c.LogFile
	}
	return fmt.Sprintf("the development cluster at %s (process %d) ended unexpectedly; %s", c.GRPC[0], c.PID, log)
}
