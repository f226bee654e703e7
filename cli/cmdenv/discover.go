package cmdenv

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/devcluster"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/shellword"
	"github.com/creto-systems/creto/nhi/registry"
)

// FromDiscovery is the source of the settings that a discovered development cluster supplied.
const FromDiscovery = "development cluster"

// clusterSettings name a cluster, a tenant or a credential. Any of them turns discovery off.
var clusterSettings = []string{
	"addr", "api_url", "inference_url", "console_url", "ca", "tenant",
	"cert", "key", "token", "token_file", "authority", "admin", "owner", "key_dir",
	"identity_token_file", "identity_audience",
}

// modelKeyVariables hold an agent's token in a shell that has evaluated "creto agent env".
var modelKeyVariables = []string{"OPENAI_API_KEY", "ANTHROPIC_API_KEY"}

// noDiscovery marks commands that use only a cluster that is configured.
const noDiscovery = "creto.no-discovery"

// NoDiscovery keeps a command from using a development cluster or a login. It is for commands that
// work offline, whose result must not depend on what is running.
func NoDiscovery(c *cobra.Command) *cobra.Command {
	if c.Annotations == nil {
		c.Annotations = make(map[string]string)
	}
	c.Annotations[noDiscovery] = "1"
	return c
}

// NoDiscoveryIf is NoDiscovery for a command that works offline with some flags or arguments.
func NoDiscoveryIf(c *cobra.Command, offline func(args []string) bool) *cobra.Command {
	check := c.Args
	c.Args = func(c *cobra.Command, args []string) error { // runs before the settings are resolved
		err := check(c, args)
		if err == nil && offline(args) {
			NoDiscovery(c)
		}
		return err
	}
	return c
}

func discovers(c *cobra.Command) bool {
	return c.Annotations[LocalOnly] == "" && c.Annotations[noDiscovery] == "" && c.HasParent() &&
		!slices.Contains([]string{"help", "completion", cobra.ShellCompRequestCmd}, c.Name())
}

// DevRegistry returns the registry of the user's development clusters.
func DevRegistry(getenv func(string) string) (devcluster.Registry, error) {
	state := StateDir(getenv)
	if !filepath.IsAbs(state) {
		return devcluster.Registry{}, errors.New("the home directory is unknown")
	}
	return devcluster.Registry{Dir: filepath.Join(state, "creto", "dev")}, nil
}

// DevClusters returns the user's running development clusters. The error says which records were
// ignored, and the list is valid even then.
func DevClusters(getenv func(string) string) ([]*devcluster.Cluster, error) {
	r, err := DevRegistry(getenv)
	if err != nil {
		return nil, nil //nolint:nilerr // then none was recorded
	}
	return r.List()
}

// CrashedDevClusters returns the user's development clusters that ended without cleaning up.
func CrashedDevClusters(getenv func(string) string) []*devcluster.Cluster {
	r, err := DevRegistry(getenv)
	if err != nil {
		return nil
	}
	return r.Crashed()
}

// DiscoveryOff reports whether the setting "discovery" is off.
func (s *Settings) DiscoveryOff() bool { return s.Values["discovery"] == "off" }

// agentReason says why this process may belong to an agent, or returns "". Such a process never
// gets the credentials of a development cluster without --ready.
func (s *Settings) agentReason(getenv func(string) string) string {
	if s.DiscoveryOff() {
		return s.From["discovery"] + " turns discovery off"
	}
	for _, name := range modelKeyVariables {
		if strings.HasPrefix(getenv(name), registry.TokenPrefix) {
			return name + " holds an agent's token"
		}
	}
	if token, _ := s.readToken(); strings.HasPrefix(token, registry.TokenPrefix) {
		return "an agent's token is configured"
	}
	return ""
}

// NoDiscoveryReason says why these settings rule out discovery, or returns "".
func (s *Settings) NoDiscoveryReason(getenv func(string) string) string {
	for _, name := range clusterSettings {
		if source := s.From[name]; source != "" && !s.DiscoveryOff() {
			return source + " sets " + name
		}
	}
	if getenv("CRETO_READY") != "" {
		return "CRETO_READY is set"
	}
	// A name selects one of the cluster's own identities, but a key file is a credential.
	if info, err := os.Stat(s.As); s.As != "" && (err == nil && !info.IsDir() || agents.CheckName(s.As) != nil) {
		return s.From["as"] + " names a key file"
	}
	return s.agentReason(getenv)
}

// discover takes the settings of the user's only development cluster, if none are configured.
func (s *Settings) discover(c *cobra.Command, getenv func(string) string) error {
	if s.Ready != nil || !discovers(c) {
		return nil
	}
	s.noDiscoveryReason = s.NoDiscoveryReason(getenv)
	if f := c.Flags().Lookup("authority"); f != nil && f.Changed { // a flag of a few commands
		s.noDiscoveryReason = "--authority names a key file"
	}
	if s.Values["use_login"] == "always" {
		s.noDiscoveryReason = s.From["use_login"] + " selects your login"
	}
	if s.noDiscoveryReason != "" {
		return nil
	}
	var list []*devcluster.Cluster
	list, s.discoveryWarning = DevClusters(getenv)
	switch {
	case len(list) == 0:
		return nil
	case len(list) > 1 && c.Annotations[ShowsBad] != "":
		s.discoveryWarning = errors.Join(s.discoveryWarning, severalClusters(list))
		return nil
	case len(list) > 1:
		return severalClusters(list)
	}
	s.discovered, s.Ready = list[0], &list[0].File
	values := ReadySettings(s.Ready)
	for _, t := range SettingTable {
		if err := s.supply(t.Name, values[t.Name], FromDiscovery); err != nil {
			return exit.LocalError(fmt.Errorf("%s: %w", s.discovered.ReadyFile, err))
		}
	}
	return nil
}

// reportDiscovery says on stderr which cluster was discovered, and why any was ignored.
func (env *Env) reportDiscovery() {
	if err := env.Settings.discoveryWarning; err != nil {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			env.Infof("warning: development cluster ignored: %s", line)
		}
	}
	if c := env.Settings.discovered; c != nil {
		env.Infof("using the development cluster at %s", c.GRPC[0])
	}
}

// ErrNoDevCluster means that the user has no running development cluster.
var ErrNoDevCluster = errors.New("no development cluster is running")

// FindDevCluster returns the user's development cluster for a command that prints its credentials.
// Among several, the configured address selects one. It fails if another cluster is configured.
func (env *Env) FindDevCluster() (*devcluster.Cluster, error) {
	s := &env.Settings
	if reason := s.agentReason(env.Getenv); reason != "" {
		return nil, exit.LocalError(errors.New(reason), "use a shell without that setting, or pass --ready FILE")
	}
	var list []*devcluster.Cluster
	list, s.discoveryWarning = DevClusters(env.Getenv)
	defer env.reportDiscovery()
	if i := slices.IndexFunc(list, s.Selects); i >= 0 {
		list = list[i : i+1]
	} else if reason := s.NoDiscoveryReason(env.Getenv); reason != "" && !s.fromDevEnv() {
		return nil, exit.LocalError(fmt.Errorf("another cluster is configured: %s", reason),
			append([]string{"this command prints only a development cluster's settings; use a shell without that setting, or pass --ready FILE"},
				ClusterChoices(list)...)...)
	}
	switch len(list) {
	case 0:
		if crashed := CrashedDevClusters(env.Getenv); len(crashed) > 0 {
			return nil, exit.LocalError(errors.New("the development cluster ended unexpectedly"), crashHints(crashed)...)
		}
		return nil, exit.LocalError(ErrNoDevCluster, "start one with `creto dev --detach`, or pass --ready FILE")
	case 1:
		s.discovered = list[0]
		return list[0], nil
	}
	return nil, severalClusters(list)
}

// fromDevEnv reports whether the settings are what "creto env" printed for a development cluster.
// The cluster and its files may be gone, so it checks for loopback addresses and for the layout of
// the cluster's data directory.
func (s *Settings) fromDevEnv() bool {
	for _, addr := range s.Addrs {
		if a, err := netip.ParseAddrPort(addr); err != nil || !a.Addr().IsLoopback() {
			return false
		}
	}
	dir := filepath.Dir(filepath.Dir(s.CA))
	return s.From["addr"] == "CRETO_ADDR" && filepath.IsAbs(dir) && filepath.Dir(s.CA) == filepath.Join(dir, "admin") &&
		s.keyDir == filepath.Join(dir, "keys") && s.Authority == filepath.Join(dir, "tenant", "authority.key")
}

// Selects reports whether the ready file, or else the configured address, is that of a cluster.
func (s *Settings) Selects(c *devcluster.Cluster) bool {
	if s.Ready != nil {
		return c.Matches(s.Ready)
	}
	return slices.ContainsFunc(s.Addrs, func(addr string) bool { return slices.Contains(c.GRPC, addr) })
}

func severalClusters(list []*devcluster.Cluster) error {
	return exit.LocalError(fmt.Errorf("%d development clusters are running", len(list)),
		append(ClusterChoices(list), "set CRETO_READY to one of these files to choose for a whole shell")...)
}

// ClusterChoices returns a hint for each cluster, with the flag that selects it.
func ClusterChoices(list []*devcluster.Cluster) []string {
	return Map(list, func(c *devcluster.Cluster) string {
		return fmt.Sprintf("for the one at %s (process %d), pass --ready %s", c.GRPC[0], c.PID, shellword.Quote(c.ReadyFile))
	})
}
