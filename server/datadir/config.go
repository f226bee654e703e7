package datadir

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/billing/stripe/remote"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

// ConfigFile is the name of the configuration file in a node's directory.
const ConfigFile = "node.yaml"

// LargestRequest is how many bytes of a request a node reads: what is a little too large is refused with a reason.
const LargestRequest = 4<<20 + 64<<10

// Bounds of a node's lists.
const (
	maxKEKs    = 16
	maxAnchors = 8
)

// minAuditLag leaves time to publish an epoch, audit it and tell the other nodes.
const minAuditLag = 10 * time.Second

// maxConfigSize bounds a configuration file, in bytes.
const maxConfigSize = 1 << 20

// Config is a node's configuration, as in node.yaml. Flags and environment variables override
// single fields. Relative paths are resolved against DataDir. The field comments in this file
// generate docs/reference/node-config.md.
type Config struct {
	// The node's data directory. Nodes cannot share one. Default: the directory of node.yaml.
	DataDir string `yaml:"data_dir,omitempty"`
	// Listen addresses, as host:port. Port 0 picks a free port. An optional listener without an
	// address or default is disabled.
	Listen ListenConfig `yaml:"listen"`
	// Addresses at which others reach this node. Default: the listen addresses.
	Advertise AdvertiseConfig `yaml:"advertise,omitempty"`
	// Addresses of other nodes. Membership and Raft addresses come from the log, and nodes also
	// learn gRPC addresses from each other.
	Peers []PeerConfig `yaml:"peers,omitempty"`
	// Directory of the cluster's certificate authority. A node that has it can admit nodes and
	// renew its own certificate. Default: `ca`, if it exists.
	CADir string `yaml:"ca_dir,omitempty"`
	// Certificates that this node issues if it has the CA. Use the same settings on every node.
	Certificates CertificatesConfig `yaml:"certificates,omitempty"`
	// Serve `listen.api`, including the console, with your own certificate instead of the node's
	// SVID. The node reloads both files within seconds of a change.
	APITLS APITLSConfig `yaml:"api_tls,omitempty"`
	// Oldest TLS version that `listen.api` accepts: `1.3` (the default), or `1.2` with ECDHE and
	// AES-GCM only. New clusters are created with `1.2`. The other listeners always require TLS 1.3.
	APIMinTLS string `yaml:"api_min_tls,omitempty"`
	// Get the node's SVID and trust bundle from a SPIFFE Workload API instead of the cluster's CA.
	// Cannot be combined with `ca_dir`.
	SPIFFE SPIFFEConfig `yaml:"spiffe,omitempty"`
	// Serve `listen.read` without TLS. Requires a loopback address.
	PlainRead bool `yaml:"plain_read,omitempty"`
	// Serve `listen.api` without TLS. Requires a loopback address.
	PlainAPI bool `yaml:"plain_api,omitempty"`
	// Serve `listen.metrics` without mutual TLS. Requires a loopback address.
	PlainMetrics bool `yaml:"plain_metrics,omitempty"`
	// Also serve `/metrics` on `listen.health`, without TLS or authentication.
	HealthMetrics bool `yaml:"health_metrics,omitempty"`
	// IDs of monitoring certificates, from `creto setup --monitor`, that this node refuses.
	RevokedMonitors []nhi.ID `yaml:"revoked_monitors,omitempty"`
	// Refuse to deliver messages to an agent that a kill switch stops. They stay pending until they
	// expire. Use the same value on every node. Default: `true`.
	KillSwitchStopsReceiving *bool `yaml:"kill_switch_stops_receiving,omitempty"`
	// Logging settings.
	Log LogConfig `yaml:"log,omitempty"`
	// Raft timeouts. On a slow network, increase all three by the same factor.
	Raft RaftConfig `yaml:"raft,omitempty"`
	// Connection and rate limits for clients.
	Limits LimitsConfig `yaml:"limits,omitempty"`
	// Clock settings. A clock that may be off by more than 125 ms does not count toward consensus
	// time.
	Time TimeConfig `yaml:"time,omitempty"`
	// External witnesses that cosign spine checkpoints. Use the same settings on every node.
	Witness WitnessConfig `yaml:"witness,omitempty"`
	// Retention of Raft entries that are already durable in the state store. A node that needs
	// deleted entries catches up by state transfer.
	RaftLog RaftLogConfig `yaml:"raft_log,omitempty"`
	// Limits on state transfers to nodes that are too far behind for the Raft log.
	Transfer TransferConfig `yaml:"transfer,omitempty"`
	// Safety checks for membership changes.
	Membership MembershipConfig `yaml:"membership,omitempty"`
	// Key-encryption keys, at most 16. Each entry has exactly one of `file`, `vault` or `pkcs11`.
	// The active key wraps the record keys of new addenda; the others only unwrap. The first key is
	// active until the ledger rotates to another. Every voter needs the same keys and the same
	// first entry. Default: the file `keys/kek`.
	KEKs []KEKConfig `yaml:"keks,omitempty"`
	// Stripe accounts, at most one per tenant. Use the same list on every voter: the leader sends
	// usage, and any node can receive webhooks. Secret files are read on each use, so you can
	// rotate them without a restart.
	Stripe []StripeConfig `yaml:"stripe,omitempty"`
	// The web console, which `listen.api` serves under `/console/`. Use the same settings on every
	// node.
	Console ConsoleConfig `yaml:"console,omitempty"`
	// Run the inference gateway in this node. `listen.api` serves it under `/inference/`. Use the
	// same settings on every node.
	Inference InferenceConfig `yaml:"inference,omitempty"`
	// Run the MCP gateway in this node. `listen.api` serves it under `/mcp/`. Use the same section
	// on every node.
	MCP MCPConfig `yaml:"mcp,omitempty"`
	// JWT issuers whose workloads can exchange tokens, as `creto workload bind` allows. Use the same
	// list on every node.
	WorkloadIssuers []WorkloadIssuerConfig `yaml:"workload_issuers,omitempty"`
	// Outbound connections of notification channels.
	Channels ChannelsConfig `yaml:"channels,omitempty"`
	// Mail to the admins of `inference.tenant` about the cluster's failures. It needs
	// `channels.smtp_relay` and that tenant's e-mail channel `mail`. Use the same settings on every
	// node.
	Alerts AlertsConfig `yaml:"alerts,omitempty"`
	// Free space and integrity checks for the data directory.
	Disk DiskConfig `yaml:"disk,omitempty"`
	// Scheduled backups. The node verifies each backup before it deletes an older one.
	Backup BackupConfig `yaml:"backup,omitempty"`
	// Where the leader writes continuous backups: `s3://BUCKET/PREFIX` without Object Lock, or
	// `file:///DIR` for an existing directory on storage that all nodes share. S3 is configured as for
	// `archive`. Use the same URL on every node. Independent of `backup`.
	Backups string `yaml:"backups,omitempty"`
	// Ignored. `backups` are always continuous.
	ContinuousBackups *bool `yaml:"continuous_backups,omitempty"`
	// Where the cluster archives sealed history: `s3://BUCKET/PREFIX`, or `file:///DIR` on storage
	// that all nodes share. S3 uses the standard AWS variables, profiles and roles; add
	// `?endpoint=URL&region=REGION` to override them. Use the same URL on every node.
	Archive string `yaml:"archive,omitempty"`
	// Time that nodes keep events that are also in the archive, such as `30d`. At least `2d`.
	// Requires `archive`. Use the same value on every node. Coding clients' allowed tool calls leave
	// only once their arguments have expired. Default: nodes keep everything.
	KeepLocal time.Duration `yaml:"keep_local,omitempty"`
	// Time that nodes keep the signatures of archived usage and approval events. From `2d` to
	// `keep_local`, which it needs. Default: `2d`.
	KeepSignatures time.Duration `yaml:"keep_signatures,omitempty"`
}

// ListenConfig holds the listen addresses.
type ListenConfig struct {
	// Raft traffic between nodes. Required.
	Peer string `yaml:"peer"`
	// The gRPC API. Required.
	GRPC string `yaml:"grpc"`
	// Log tiles and checkpoints over HTTP.
	Read string `yaml:"read,omitempty"`
	// The HTTP/JSON API and the web console.
	API string `yaml:"api,omitempty"`
	// The admin socket, as `unix:PATH` or `off`. Default: `unix:admin.sock`.
	Admin string `yaml:"admin,omitempty"`
	// The `/metrics`, `/livez` and `/readyz` endpoints.
	Metrics string `yaml:"metrics,omitempty"`
	// The `/livez` and `/readyz` endpoints, without TLS or authentication, for Kubernetes and load
	// balancers.
	Health string `yaml:"health,omitempty"`
}

// CertificatesConfig holds the settings of a node that has the CA.
type CertificatesConfig struct {
	// Lifetime of renewed certificates and of those for joining nodes, from 5m to 720h. A test
	// cluster allows 5s. Nodes renew at half of the lifetime. Default: 720h.
	TTL time.Duration `yaml:"ttl,omitempty"`
	// Give the CA's key to voters that join through this node, so that they renew their own
	// certificates. `creto init --ca-on-nodes` sets it.
	ShareCA bool `yaml:"share_ca,omitempty"`
}

// TLS12 is the Config.APIMinTLS of new clusters.
const TLS12 = "1.2"

// APITLSConfig names the HTTP API's certificate files.
type APITLSConfig struct {
	// PEM file with the certificate, followed by its intermediates.
	Cert string `yaml:"cert,omitempty"`
	// PEM file with the unencrypted private key.
	Key string `yaml:"key,omitempty"`
}

// AdvertiseConfig holds the addresses that others dial.
type AdvertiseConfig struct {
	// Raft address, as host:port.
	Peer string `yaml:"peer,omitempty"`
	// Address of the gRPC API, as host:port.
	GRPC string `yaml:"grpc,omitempty"`
	// URL prefix of the read listener, such as `https://logs.example.org`.
	Read string `yaml:"read,omitempty"`
}

// SPIFFEConfig configures a SPIFFE Workload API.
type SPIFFEConfig struct {
	// Workload API address, as `unix:///path` or `tcp://ip:port`. It must issue the SPIFFE ID
	// `spiffe://TRUST_DOMAIN/system/node/NODE_ID` in the ledger's trust domain. If empty, the node
	// uses its certificate files.
	EndpointSocket string `yaml:"endpoint_socket,omitempty"`
}

// PeerConfig holds another node's addresses.
type PeerConfig struct {
	// The node's ID. Required.
	ID nhi.ID `yaml:"id"`
	// Raft address. Overrides the address in the log.
	Peer string `yaml:"peer,omitempty"`
	// Address of the node's gRPC API.
	GRPC string `yaml:"grpc,omitempty"`
}

// LogConfig configures logging.
type LogConfig struct {
	// One of `debug`, `info`, `warn` or `error`. Default: `info`.
	Level string `yaml:"level,omitempty"`
	// Either `text` or `json`. Default: `text`.
	Format string `yaml:"format,omitempty"`
}

// RaftConfig holds the Raft timeouts.
type RaftConfig struct {
	// Time without leader contact before a follower starts an election. At least 5ms. Default:
	// `1s`.
	Heartbeat time.Duration `yaml:"heartbeat,omitempty"`
	// Time before a candidate retries an election. At least `heartbeat`. Default: same as
	// `heartbeat`.
	Election time.Duration `yaml:"election,omitempty"`
	// Time without quorum contact before a leader steps down. At most `heartbeat`. Default: half of
	// `heartbeat`.
	LeaderLease time.Duration `yaml:"leader_lease,omitempty"`
}

// TimeConfig describes the machine's clock.
type TimeConfig struct {
	// Maximum clock error that you guarantee. If the kernel reports the clock as unsynchronized
	// (see `timedatectl`), the clock counts only when this is set. Default: the kernel's error
	// bound, capped at 100ms.
	MaxError time.Duration `yaml:"max_error,omitempty"`
	// How the time source handles leap seconds: `smear` or `step`. A voter whose setting differs
	// from the others is not ready. Default: `smear`.
	Leap string `yaml:"leap,omitempty"`
	// RFC 3161 timestamp authorities, at most 8 and the same on every voter. The leader has them
	// timestamp checkpoints and stores their tokens in the system log. If one contradicts consensus
	// time, time quality is TAINTED until two admins run `creto cluster untaint`.
	Anchors []AnchorConfig `yaml:"anchors,omitempty"`
	// Interval between requests to each authority. At least 1s. Default: `1m`.
	AnchorEvery time.Duration `yaml:"anchor_every,omitempty"`
}

// AnchorConfig is one RFC 3161 authority.
type AnchorConfig struct {
	// Name recorded in the log: 1 to 64 ASCII characters without spaces. Required.
	Name string `yaml:"name"`
	// The authority's HTTP or HTTPS endpoint. Required.
	URL string `yaml:"url"`
	// PEM file with the root certificates that its tokens must chain to. Required.
	Roots string `yaml:"roots"`
}

func (a *AnchorConfig) check() error {
	if len(a.Name) == 0 || len(a.Name) > 64 {
		return errors.New("name must have 1 to 64 characters")
	}
	for i := range len(a.Name) {
		if a.Name[i] < 0x21 || a.Name[i] > 0x7e {
			return fmt.Errorf("name %q must be ASCII without spaces", a.Name)
		}
	}
	u, err := url.Parse(a.URL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return fmt.Errorf("url %q of %s must be http:// or https://", a.URL, a.Name)
	}
	if a.Roots == "" {
		return fmt.Errorf("roots of %s are missing: they are required to verify its timestamps", a.Name)
	}
	return nil
}

// What TimeConfig.Leap may be.
const (
	LeapSmear = "smear"
	LeapStep  = "step"
)

// KEKConfig is one key-encryption key. Exactly one field must be set.
type KEKConfig struct {
	// File with a 32-byte key, mode 0600.
	File string `yaml:"file,omitempty"`
	// One version of a HashiCorp Vault or OpenBao transit key.
	Vault *VaultKEKConfig `yaml:"vault,omitempty"`
	// An AES key on a PKCS#11 token. Requires a binary built with cgo and `-tags pkcs11`.
	PKCS11 *PKCS11KEKConfig `yaml:"pkcs11,omitempty"`
}

// VaultKEKConfig is one version of a HashiCorp Vault or OpenBao transit key.
type VaultKEKConfig struct {
	// Server URL, as `https://host:port`.
	Address string `yaml:"address"`
	// Mount path of the transit engine. Default: `transit`.
	Mount string `yaml:"mount,omitempty"`
	// Name of a key of type `aes256-gcm96` or `chacha20-poly1305`.
	Key string `yaml:"key"`
	// Key version, starting at 1. Creto treats each version as a separate key.
	Version int `yaml:"version"`
	// Vault namespace, if any.
	Namespace string `yaml:"namespace,omitempty"`
	// File with the Vault token, mode 0600, or 0640 if root owns it. It is read on every call, and
	// the node renews the token.
	TokenFile string `yaml:"token_file"`
	// PEM file with CA certificates. Default: the system's CAs.
	CAFile string `yaml:"ca_file,omitempty"`
	// Timeout per call. Default: `5s`.
	Timeout time.Duration `yaml:"timeout,omitempty"`
}

// PKCS11KEKConfig is an AES key on a PKCS#11 token.
type PKCS11KEKConfig struct {
	// Path of the PKCS#11 module.
	Module string `yaml:"module"`
	// Label of the token.
	Token string `yaml:"token"`
	// Label of the key, which must not be extractable.
	Key string `yaml:"key"`
	// File with the PIN, mode 0600.
	PINFile string `yaml:"pin_file"`
}

// ChannelsConfig limits where tenants can send notifications.
type ChannelsConfig struct {
	// Loopback, private or link-local networks that the channels of every tenant may connect to,
	// such as `10.0.8.25/32` for a mail relay. Public addresses are always allowed, and test
	// ledgers also allow loopback. Use the same list on every voter.
	AllowNetworks []string `yaml:"allow_networks,omitempty"`
	// `HOST:PORT` of a mail server that e-mail channels may use even if its address is private or
	// loopback. It opens nothing else. `creto setup` sets it from `mail.smtp`.
	SMTPRelay string `yaml:"smtp_relay,omitempty"`
	// HTTP proxy for every channel, such as `http://proxy.example.com:3128`. It must allow CONNECT
	// to the providers, and refuse internal addresses. `allow_networks` are reached directly.
	Proxy string `yaml:"proxy,omitempty"`
	// File with `USER:PASSWORD` for the proxy's Basic authentication, mode 0600. It is read again
	// for each connection.
	ProxyCredentialsFile string `yaml:"proxy_credentials_file,omitempty"`
}

// AlertsConfig configures the mail about the cluster's failures.
type AlertsConfig struct {
	// Time that a failure, or its end, must last before it is mailed. At least 1s. Default: `1m`.
	After time.Duration `yaml:"after,omitempty"`
	// Send no mail about the cluster's failures.
	Disabled bool `yaml:"disabled,omitempty"`
}

// StripeConfig is a tenant's Stripe account.
type StripeConfig struct {
	// The tenant's ID. Required.
	Tenant nhi.ID `yaml:"tenant"`
	// File with a secret key that can write meter events and read meters, subscriptions,
	// entitlements and events, mode 0600. To collect invoices, it must write PaymentIntents and read
	// customers, payment methods, charges and disputes. Required.
	KeyFile string `yaml:"key_file"`
	// File with webhook signing secrets, one per line, mode 0600. Without it, webhooks are
	// disabled.
	WebhookSecretFile string `yaml:"webhook_secret_file,omitempty"`
	// Interval over which usage is summed before it is sent. At most 1h, and reduced to a quarter
	// of `grace_period` if it is longer. Default: `1m`.
	Every time.Duration `yaml:"every,omitempty"`
	// The invoice finalization grace period that is set in Stripe, from 1m to 72h. Older usage is
	// sent only if its billing period is still open. Default: `1h`.
	GracePeriod time.Duration `yaml:"grace_period,omitempty"`
	// Base URL of the Stripe API. Must be HTTPS except on loopback. Default:
	// `https://api.stripe.com`.
	URL string `yaml:"url,omitempty"`
}

func (s *StripeConfig) check() error {
	if s.Tenant.IsZero() || s.KeyFile == "" {
		return errors.New("needs a tenant and a key_file")
	}
	if s.Every < 0 || s.Every > time.Hour {
		return errors.New("every must be a duration between 0 and 1h")
	}
	if s.GracePeriod != 0 && (s.GracePeriod < time.Minute || s.GracePeriod > remote.MaxGrace) {
		return errors.New("grace_period must be a duration between 1m and 72h")
	}
	u, err := url.Parse(s.URL)
	if err != nil || s.URL != "" && (u.Host == "" || u.Scheme != "https" && !(u.Scheme == "http" && isLoopback(u.Host))) {
		return fmt.Errorf("url %q must use https:// to protect the API key; http://host:port is allowed only on loopback", s.URL)
	}
	return nil
}

// ConsoleConfig configures the web console.
type ConsoleConfig struct {
	// The origin at which browsers reach the console, such as `https://creto.example.org`. It needs
	// a host name and HTTPS, except for `http://localhost`. Passkeys are bound to it. Without it,
	// nobody can sign in, except on a test ledger with `plain_api`.
	URL string `yaml:"url,omitempty"`
	// Set this if `url` forwards every path to `listen.api`. Logins then tell clients to use only
	// that URL, so they need neither the gRPC port nor the cluster's CA.
	SinglePort bool `yaml:"single_port,omitempty"`
	// OpenID Connect providers, at most one per tenant. The redirect URI is
	// `URL/console/oidc/TENANT/callback`. In a tenant without one, people sign in with passkeys.
	// The first is the default for `creto login` and the sign-in page.
	OIDC []OIDCConfig `yaml:"oidc,omitempty"`
}

// InferenceConfig configures the inference gateway that runs in a node.
type InferenceConfig struct {
	// The ID of the tenant that the gateway serves. Required.
	Tenant nhi.ID `yaml:"tenant"`
	// The gateway's configuration file, without `cluster`, `listen`, `metrics_listen`, `tls` and
	// `data_dir`. SIGHUP reloads it. Default: `gateway.yaml`.
	Config string `yaml:"config,omitempty"`
	// The unencrypted key file of the gateway's service identity. Default: `keys/gateway.key`.
	KeyFile string `yaml:"key_file,omitempty"`
}

// Enabled reports whether the node runs a gateway.
func (c InferenceConfig) Enabled() bool { return c != InferenceConfig{} }

// MCPConfig configures the MCP gateway that runs in a node.
type MCPConfig struct {
	// The ID of the tenant that the gateway serves. Required.
	Tenant nhi.ID `yaml:"tenant"`
	// The gateway's configuration file, without `listen`, `tls` and `state_dir`. SIGHUP reloads it.
	// Default: `mcp.yaml`.
	Config string `yaml:"config,omitempty"`
}

// Enabled reports whether the node runs a gateway.
func (c MCPConfig) Enabled() bool { return c != MCPConfig{} }

// OIDCConfig is a tenant's OpenID Connect provider.
type OIDCConfig struct {
	// The tenant's ID. Required.
	Tenant nhi.ID `yaml:"tenant"`
	// The issuer URL, exactly as in the provider's discovery document. Must be HTTPS except on
	// loopback. Required.
	Issuer string `yaml:"issuer"`
	// The client ID. Required.
	ClientID string `yaml:"client_id"`
	// File with the client secret, mode 0600. It is read on each use. Omit it for a public client.
	ClientSecretFile string `yaml:"client_secret_file,omitempty"`
	// File with the bearer token for SCIM provisioning at `/scim/v2/`, mode 0600. The token needs at
	// least 32 characters. The file is read on each use. Omit it to turn SCIM off.
	SCIMTokenFile string `yaml:"scim_token_file,omitempty"`
	// Set it if a SCIM user's `externalId` is the `sub` claim, as at Okta. A user name then never
	// matches a user who has an `externalId`. Default: inferred from the users who have signed in.
	SCIMExternalIDIsSubject bool `yaml:"scim_external_id_is_subject,omitempty"`
	// The claim that lists the user's groups: a name, or a path such as `realm_access.roles`.
	// Default: `groups`.
	GroupsClaim string `yaml:"groups_claim,omitempty"`
	// Scopes to request in addition to `openid`. Okta needs `groups`. `creto login` also
	// requests `profile`, `email` and `offline_access`.
	Scopes []string `yaml:"scopes,omitempty"`
	// How long a login outlasts its last refresh while the provider is unreachable, from `2h` to `8h`.
	// It also lets an admin's passkey stop agents during an outage. Default: off.
	OutageGrace time.Duration `yaml:"outage_grace,omitempty"`
}

// WorkloadIssuerConfig is a JWT issuer that a tenant trusts.
type WorkloadIssuerConfig struct {
	// The tenant's ID. Required.
	Tenant nhi.ID `yaml:"tenant"`
	// The exact `iss` claim. Without `jwks_url` or `jwks_file`, it must be an HTTPS URL that serves
	// OpenID Connect discovery. Required.
	Issuer string `yaml:"issuer"`
	// The HTTPS URL of the issuer's public keys.
	JWKSURL string `yaml:"jwks_url,omitempty"`
	// File with the issuer's public keys as a JWK Set, for an issuer that the node cannot reach.
	// Changes take effect within five minutes.
	JWKSFile string `yaml:"jwks_file,omitempty"`
	// File with the CA certificates of the issuer's server. Default: the system's.
	CAFile string `yaml:"ca_file,omitempty"`
	// File with a bearer token for the host of `jwks_url`, or else of `issuer`. It is read on each use.
	BearerTokenFile string `yaml:"bearer_token_file,omitempty"`
}

// DiskConfig configures free space and integrity checks.
type DiskConfig struct {
	// Percentage of free space below which a leader rejects events, at most 90. The threshold is
	// clamped between 96 MiB and 8 GiB. -1 disables the check. Default: `10`.
	MinFreePercent int `yaml:"min_free_percent,omitempty"`
	// Size of a reserve file that is released when the disk is full. -1 disables it. Default: 64
	// MiB.
	BallastBytes int64 `yaml:"ballast_bytes,omitempty"`
	// Pause between scrubs, which read the whole state to detect corruption. Default: `24h`.
	ScrubInterval time.Duration `yaml:"scrub_interval,omitempty"`
	// Bytes per second that a scrub reads. Default: 16 MiB.
	ScrubBytes int64 `yaml:"scrub_bytes,omitempty"`
}

// BackupConfig configures scheduled backups.
type BackupConfig struct {
	// Existing directory for the state files. Nodes can share one. Without it, scheduled backups
	// are disabled.
	Dir string `yaml:"dir,omitempty"`
	// Another existing directory for the keyrings, which are deleted by the `--backup-days`
	// retention setting at the latest. Without it, the node keeps them in `backups/keyrings` in the
	// data directory, and `creto doctor` fails unless `backups` is set.
	KeyringDir string `yaml:"keyring_dir,omitempty"`
	// Interval between backups. At least 1s. Default: `24h`.
	Every time.Duration `yaml:"every,omitempty"`
	// Number of this node's backups to keep. In a cluster from setup that has `backups` and no
	// `node.backup`, it is at most 1. Default: `7`.
	Keep int `yaml:"keep,omitempty"`
}

func (c *Config) checkBackup() error {
	switch b := c.Backup; {
	case b == BackupConfig{}:
	case b.Dir == "":
		return errors.New("backup.dir is missing; set it, or remove the other backup settings")
	case b.Every < time.Second:
		return fmt.Errorf("backup.every is %v; it must be at least 1s", b.Every)
	case b.Keep < 1:
		return fmt.Errorf("backup.keep is %d; it must be at least 1", b.Keep)
	case b.KeyringDir != "" && filepath.Clean(c.Path(b.KeyringDir)) == filepath.Clean(c.Path(b.Dir)):
		return errors.New("backup.keyring_dir is the same as backup.dir; store keyrings separately, so that copies of the backups hold no erasable keys")
	}
	return nil
}

// WitnessConfig configures external witnesses.
type WitnessConfig struct {
	// Policy file with `witness`, `group` and `quorum` lines in c2sp.org/tlog-policy format. Every
	// witness needs a URL. Without it, witnessing is disabled.
	Policy string `yaml:"policy,omitempty"`
	// Interval between checkpoint submissions. At least 100ms. Default: `10s`.
	Interval time.Duration `yaml:"interval,omitempty"`
	// Interval at which an unchanged checkpoint gets new cosignatures. Default: `10m`.
	Refresh time.Duration `yaml:"refresh,omitempty"`
}

// RaftLogConfig configures Raft log retention.
type RaftLogConfig struct {
	// Bytes to keep, unless the entries are older than the `--log-days` retention setting. Default:
	// 256 MiB.
	KeepBytes int64 `yaml:"keep_bytes,omitempty"`
	// Time to keep entries while the log is within `max_bytes`. Default: `30m`.
	KeepFor time.Duration `yaml:"keep_for,omitempty"`
	// Log size above which `keep_for` no longer applies. Unless it is set, the log can exceed it
	// during a state transfer, by up to half of the free space. Default: the larger of 4 GiB and
	// `keep_bytes`.
	MaxBytes int64 `yaml:"max_bytes,omitempty"`
	// Size of a segment file. Compaction deletes whole segments and never the last one. Default: 80
	// MiB.
	FileBytes int `yaml:"file_bytes,omitempty"`
	// Interval between compaction checks. Default: `1m`.
	Interval time.Duration `yaml:"interval,omitempty"`

	defaultMax bool
}

// MayGrow reports whether MaxBytes is only the default, which a state transfer may exceed.
func (c RaftLogConfig) MayGrow() bool { return c.defaultMax }

// TransferConfig limits outgoing state transfers.
type TransferConfig struct {
	// Bytes per second across all transfers. Default: 64 MiB.
	RateBytes int64 `yaml:"rate_bytes,omitempty"`
	// Maximum number of snapshots pinned at once. Default: `2`.
	Copies int `yaml:"copies,omitempty"`
	// Time to keep an idle snapshot. Default: `10m`.
	KeepFor time.Duration `yaml:"keep_for,omitempty"`
}

// MembershipConfig configures safety checks for membership changes.
type MembershipConfig struct {
	// Number of reachable voters that must remain after a removal, unless it is forced. Default:
	// `3`.
	MinQuorum int `yaml:"min_quorum,omitempty"`
	// Time that a node must be healthy before it can become a voter. Default: `10s`.
	Stabilization time.Duration `yaml:"stabilization,omitempty"`
}

// LimitsConfig holds the limits for clients.
type LimitsConfig struct {
	// Maximum connections per client listener. Default: `4096`.
	Connections int `yaml:"connections,omitempty"`
	// Maximum concurrent calls per connection. Default: `256`.
	Streams int `yaml:"streams,omitempty"`
	// Maximum total size of in-flight client requests. Default: 256 MiB.
	RequestBytes int `yaml:"request_bytes,omitempty"`
	// Refuse new writes while every follower's signature audit is further behind than this. At least
	// 10s. The audit then runs at full speed, also on the leader. Use the same value on every node.
	// Default: no limit.
	AuditLag time.Duration `yaml:"audit_lag,omitempty"`
	// Limits for each tenant without an entry in `tenants`. 0 selects the default and -1 means
	// unlimited. Values set with `creto tenant limits set` take precedence, field by field.
	Tenant TenantLimits `yaml:"tenant,omitempty"`
	// Limits for individual tenants, keyed by tenant ID.
	Tenants map[nhi.ID]TenantLimits `yaml:"tenants,omitempty"`
}

// TenantLimits limits one tenant's callers on this node. 0 selects the default and -1 means
// unlimited. Limits in the log (admin.tenant.limits) take precedence, field by field.
type TenantLimits struct {
	// Sustained event rate, enforced by the leader. Default: `100000`.
	EventsPerSecond int `yaml:"events_per_second,omitempty"`
	// Maximum burst of events. Default: twice `events_per_second`.
	Burst int `yaml:"burst,omitempty"`
	// Sustained rate of envelope bytes. Bursts can be twice this size. Default: 256 MiB.
	BytesPerSecond int `yaml:"bytes_per_second,omitempty"`
	// Maximum concurrent calls, including streams and waiting calls. Default: `1024`.
	Calls int `yaml:"calls,omitempty"`
}

// Limits returns them in the ledger's form.
func (l TenantLimits) Limits() ledger.TenantLimits {
	return ledger.TenantLimits{
		EventsPerSecond: int64(l.EventsPerSecond), Burst: int64(l.Burst), BytesPerSecond: int64(l.BytesPerSecond), Calls: int64(l.Calls),
	}
}

// LoadConfig reads a configuration file strictly: an unknown key is an error. Defaults are not filled in.
func LoadConfig(path string) (*Config, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("load configuration: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxConfigSize+1))
	if err != nil {
		return nil, fmt.Errorf("load configuration %s: %w", path, err)
	}
	c, err := ParseConfig(b)
	if err != nil {
		return nil, fmt.Errorf("load configuration %s: %w", path, err)
	}
	if c.DataDir == "" {
		c.DataDir = filepath.Dir(path)
	}
	return c, nil
}

// ParseConfig parses the text of a configuration file strictly.
func ParseConfig(b []byte) (*Config, error) {
	if len(b) > maxConfigSize {
		return nil, fmt.Errorf("parse configuration: larger than %d bytes", maxConfigSize)
	}
	c := new(Config)
	if err := yamlfile.DecodeConfig(b, c); err != nil {
		return nil, fmt.Errorf("parse configuration: %w", err)
	}
	return c, nil
}

// YAML returns the configuration in the form that ParseConfig reads.
func (c *Config) YAML() ([]byte, error) {
	b, err := yaml.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("format configuration: %w", err)
	}
	return yamlfile.Escape(b)
}

// EnsureDefaults fills in what is not set.
func (c *Config) EnsureDefaults() {
	def := func(s *string, v string) {
		if *s == "" {
			*s = v
		}
	}
	def(&c.Listen.Admin, "unix:"+adminSocket)
	def(&c.Log.Level, "info")
	def(&c.Log.Format, "text")
	def(&c.Time.Leap, LeapSmear)
	if c.CADir == "" && c.SPIFFE.EndpointSocket == "" {
		if _, err := os.Stat(c.Path(CADir)); err == nil {
			c.CADir = CADir
		}
	}
	dur := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	dur(&c.Time.AnchorEvery, time.Minute)
	for i := range c.Stripe {
		dur(&c.Stripe[i].Every, time.Minute)
		dur(&c.Stripe[i].GracePeriod, remote.DefaultGrace)
		def(&c.Stripe[i].URL, remote.URL)
	}
	for i := range c.Console.OIDC {
		def(&c.Console.OIDC[i].GroupsClaim, "groups")
	}
	if c.MCP.Enabled() {
		def(&c.MCP.Config, MCPConfigFile)
	}
	if c.Inference.Enabled() {
		def(&c.Inference.Config, GatewayConfigFile)
		def(&c.Inference.KeyFile, GatewayKeyFile)
	}
	dur(&c.Raft.Heartbeat, time.Second)
	dur(&c.Raft.Election, c.Raft.Heartbeat)
	dur(&c.Raft.LeaderLease, c.Raft.Heartbeat/2)
	size := func(n *int64, v int64) {
		if *n == 0 {
			*n = v
		}
	}
	// Setup's release 0.6 wrote these directories even with `backups`. Lowering the default here
	// leaves its node.yaml as it is, so that an unchanged cluster has no update pending.
	if c.Backups != "" && c.Backup == (BackupConfig{Dir: BackupDir, KeyringDir: KeyringDir}) && c.FromSetup() {
		c.Backup.Keep = 1
	}
	if c.Backup.Dir != "" {
		dur(&c.Backup.Every, 24*time.Hour)
		if c.Backup.Keep == 0 {
			c.Backup.Keep = 7
		}
	}
	dur(&c.Disk.ScrubInterval, 24*time.Hour)
	size(&c.Disk.ScrubBytes, 16<<20)
	size(&c.RaftLog.KeepBytes, 256<<20)
	c.RaftLog.defaultMax = c.RaftLog.defaultMax || c.RaftLog.MaxBytes == 0
	size(&c.RaftLog.MaxBytes, max(4<<30, c.RaftLog.KeepBytes))
	dur(&c.RaftLog.KeepFor, 30*time.Minute)
	size(&c.Transfer.RateBytes, 64<<20)
	dur(&c.Transfer.KeepFor, 10*time.Minute)
	if c.Transfer.Copies == 0 {
		c.Transfer.Copies = 2
	}
	dur(&c.Membership.Stabilization, 10*time.Second)
	if c.Membership.MinQuorum == 0 {
		c.Membership.MinQuorum = 3
	}
	if c.Limits.Connections == 0 {
		c.Limits.Connections = 4096
	}
	if c.Limits.Streams == 0 {
		c.Limits.Streams = 256
	}
	if c.Limits.RequestBytes == 0 {
		c.Limits.RequestBytes = 256 << 20
	}
}

// NewLogger returns the logger that the configuration describes.
func (c *Config) NewLogger(w io.Writer) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(c.Log.Level)) // Validate has seen it; otherwise info
	o := &slog.HandlerOptions{Level: level}
	if c.Log.Format == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}

func (c *Config) Path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(c.DataDir, name)
}
