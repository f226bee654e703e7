package cmdenv

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/server/datadir"
)

// nodeSetting is one field of a node's configuration that environment and flags can override.
type nodeSetting struct {
	Name  string // in node.yaml, dots for nesting
	Env   string
	Flag  string
	Usage string
	Get   func(*datadir.Config) string
	set   func(*datadir.Config, string) error
}

// NodeSettings is the one list: flags of `creto server`, its environment, and `creto config print`.
var NodeSettings = []nodeSetting{
	textSetting("data_dir", "DATA_DIR", "data-dir", "data directory (default: the directory of the configuration file)", func(c *datadir.Config) *string { return &c.DataDir }),
	textSetting("listen.peer", "LISTEN_PEER", "listen-peer", "address for Raft between nodes", func(c *datadir.Config) *string { return &c.Listen.Peer }),
	textSetting("listen.grpc", "LISTEN_GRPC", "listen-grpc", "address for the gRPC API", func(c *datadir.Config) *string { return &c.Listen.GRPC }),
	textSetting("listen.api", "LISTEN_API", "listen-api", "address for the HTTP API", func(c *datadir.Config) *string { return &c.Listen.API }),
	textSetting("listen.read", "LISTEN_READ", "listen-read", "address for tiles and checkpoints", func(c *datadir.Config) *string { return &c.Listen.Read }),
	textSetting("listen.admin", "LISTEN_ADMIN", "listen-admin", "admin socket: \"unix:PATH\" or \"off\"", func(c *datadir.Config) *string { return &c.Listen.Admin }),
	textSetting("listen.metrics", "LISTEN_METRICS", "listen-metrics", "address for /metrics, /livez, /readyz", func(c *datadir.Config) *string { return &c.Listen.Metrics }),
	textSetting("listen.health", "LISTEN_HEALTH", "listen-health", "address for /livez and /readyz without TLS", func(c *datadir.Config) *string { return &c.Listen.Health }),
	textSetting("advertise.peer", "ADVERTISE_PEER", "advertise-peer", "Raft address that other nodes connect to", func(c *datadir.Config) *string { return &c.Advertise.Peer }),
	textSetting("advertise.grpc", "ADVERTISE_GRPC", "advertise-grpc", "gRPC address that clients connect to", func(c *datadir.Config) *string { return &c.Advertise.GRPC }),
	textSetting("advertise.read", "ADVERTISE_READ", "advertise-read", "URL prefix of the tiles", func(c *datadir.Config) *string { return &c.Advertise.Read }),
	textSetting("ca_dir", "CA_DIR", "ca-dir", "certificate authority directory, if this node has one", func(c *datadir.Config) *string { return &c.CADir }),
	textSetting("api_tls.cert", "API_TLS_CERT", "api-tls-cert", "certificate file for the HTTP API", func(c *datadir.Config) *string { return &c.APITLS.Cert }),
	textSetting("api_tls.key", "API_TLS_KEY", "api-tls-key", "private key file for the HTTP API", func(c *datadir.Config) *string { return &c.APITLS.Key }),
	textSetting("api_min_tls", "API_MIN_TLS", "api-min-tls", "oldest TLS version of the HTTP API: 1.2 or 1.3", func(c *datadir.Config) *string { return &c.APIMinTLS }),
	boolSetting("plain_api", "PLAIN_API", "plain-api", "serve the HTTP API without TLS; loopback only", func(c *datadir.Config) *bool { return &c.PlainAPI }),
	boolSetting("plain_read", "PLAIN_READ", "plain-read", "serve tiles without TLS; loopback only", func(c *datadir.Config) *bool { return &c.PlainRead }),
	boolSetting("plain_metrics", "PLAIN_METRICS", "plain-metrics", "serve metrics without TLS; loopback only", func(c *datadir.Config) *bool { return &c.PlainMetrics }),
	textSetting("log.level", "LOG_LEVEL", "log-level", "debug, info, warn or error", func(c *datadir.Config) *string { return &c.Log.Level }),
	textSetting("log.format", "LOG_FORMAT", "log-format", "text or json", func(c *datadir.Config) *string { return &c.Log.Format }),
	durationSetting("raft.heartbeat", "RAFT_HEARTBEAT", "raft-heartbeat", "Raft heartbeat timeout", func(c *datadir.Config) *time.Duration { return &c.Raft.Heartbeat }),
	durationSetting("raft.election", "RAFT_ELECTION", "raft-election", "Raft election timeout", func(c *datadir.Config) *time.Duration { return &c.Raft.Election }),
	durationSetting("raft.leader_lease", "RAFT_LEADER_LEASE", "raft-leader-lease", "Raft leader lease timeout", func(c *datadir.Config) *time.Duration { return &c.Raft.LeaderLease }),
	sizeSetting("raft_log.keep_bytes", "RAFT_LOG_KEEP_BYTES", "raft-log-keep-bytes", "bytes of Raft log to retain, except entries older than retention terms --log-days", func(c *datadir.Config) *int64 { return &c.RaftLog.KeepBytes }),
	durationSetting("raft_log.keep_for", "RAFT_LOG_KEEP_FOR", "raft-log-keep-for", "how long to retain the Raft log, within its maximum size", func(c *datadir.Config) *time.Duration { return &c.RaftLog.KeepFor }),
	sizeSetting("raft_log.max_bytes", "RAFT_LOG_MAX_BYTES", "raft-log-max-bytes", "maximum size of the Raft log, in bytes", func(c *datadir.Config) *int64 { return &c.RaftLog.MaxBytes }),
	sizeSetting("transfer.rate_bytes", "TRANSFER_RATE_BYTES", "transfer-rate-bytes", "rate limit for state transfers to other nodes, in bytes per second", func(c *datadir.Config) *int64 { return &c.Transfer.RateBytes }),
	intSetting("membership.min_quorum", "MEMBERSHIP_MIN_QUORUM", "membership-min-quorum", "minimum number of voters after a removal", func(c *datadir.Config) *int { return &c.Membership.MinQuorum }),
	durationSetting("membership.stabilization", "MEMBERSHIP_STABILIZATION", "membership-stabilization", "how long a node must be healthy before it becomes a voter", func(c *datadir.Config) *time.Duration { return &c.Membership.Stabilization }),
	intSetting("limits.connections", "LIMITS_CONNECTIONS", "limits-connections", "maximum connections per listener", func(c *datadir.Config) *int { return &c.Limits.Connections }),
	intSetting("limits.streams", "LIMITS_STREAMS", "limits-streams", "maximum concurrent calls per connection", func(c *datadir.Config) *int { return &c.Limits.Streams }),
}

func textSetting(name, env, flag, usage string, p func(*datadir.Config) *string) nodeSetting {
	return nodeSetting{name, "CRETO_" + env, flag, usage,
		func(c *datadir.Config) string { return *p(c) },
		func(c *datadir.Config, v string) error { *p(c) = v; return nil }}
}

func boolSetting(name, env, flag, usage string, p func(*datadir.Config) *bool) nodeSetting {
	return nodeSetting{name, "CRETO_" + env, flag, usage + " (true or false)",
		func(c *datadir.Config) string { return strconv.FormatBool(*p(c)) },
		func(c *datadir.Config, v string) (err error) { *p(c), err = strconv.ParseBool(v); return err }}
}

func durationSetting(name, env, flag, usage string, p func(*datadir.Config) *time.Duration) nodeSetting {
	return nodeSetting{name, "CRETO_" + env, flag, usage,
		func(c *datadir.Config) string { return p(c).String() },
		func(c *datadir.Config, v string) (err error) { *p(c), err = time.ParseDuration(v); return err }}
}

func intSetting(name, env, flag, usage string, p func(*datadir.Config) *int) nodeSetting {
	return nodeSetting{name, "CRETO_" + env, flag, usage,
		func(c *datadir.Config) string { return strconv.Itoa(*p(c)) },
		func(c *datadir.Config, v string) (err error) { *p(c), err = strconv.Atoi(v); return err }}
}

func sizeSetting(name, env, flag, usage string, p func(*datadir.Config) *int64) nodeSetting {
	return nodeSetting{name, "CRETO_" + env, flag, usage,
		func(c *datadir.Config) string { return strconv.FormatInt(*p(c), 10) },
		func(c *datadir.Config, v string) (err error) { *p(c), err = strconv.ParseInt(v, 10, 64); return err }}
}

// NodeConfig reads a node's configuration: its file, then the environment, then flags. sources says where each value came
// from. Defaults are filled in, and everything that is wrong is reported.
func NodeConfig(env *Env, c *cobra.Command, path string) (cfg *datadir.Config, sources map[string]string, err error) {
	base, err := datadir.LoadConfig(path)
	if err != nil {
		return nil, nil, exit.LocalError(err, "`creto init` creates node directories and their configuration")
	}
	sources = make(map[string]string)
	unset := new(datadir.Config)
	for _, s := range NodeSettings {
		if s.Get(base) != s.Get(unset) {
			sources[s.Name] = path
		}
		value, source := env.Getenv(s.Env), s.Env
		if f := c.Flags().Lookup(s.Flag); f != nil && f.Changed {
			value, source = f.Value.String(), "--"+s.Flag
		}
		if value == "" {
			continue
		}
		if err := s.set(base, value); err != nil {
			return nil, nil, exit.UsageError(fmt.Errorf("%s: invalid value %q for %s", source, value, s.Name))
		}
		sources[s.Name] = source
	}
	before := make(map[string]string)
	for _, s := range NodeSettings {
		before[s.Name] = s.Get(base)
	}
	base.EnsureDefaults()
	for _, s := range NodeSettings {
		if s.Get(base) != before[s.Name] || sources[s.Name] == "" {
			sources[s.Name] = "default"
		}
	}
	if err := base.Validate(); err != nil {
		return base, sources, exit.LocalError(err)
	}
	return base, sources, nil
}
