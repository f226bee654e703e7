package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/witness"
	"github.com/creto-systems/creto/meter/stripe/remote"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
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

// maxConfigSize bounds a configuration file, in bytes.
const maxConfigSize = 1 << 20

// Config is everything a node is told. The comments are its manual; the YAML names are those of node.yaml, and
// configuration that comes from elsewhere (environment, flags) overrides single fields of it. A path that is not absolute
// lies under DataDir.
type Config struct {
	// DataDir is the node's directory (layout: DESIGN.md). One node, one directory. Default: that of the configuration file.
	DataDir string `yaml:"data_dir,omitempty"`
	// Listen says where the node listens.
	Listen ListenConfig `yaml:"listen"`
	// Advertise says how others reach the node. Default: the addresses listened on.
	Advertise AdvertiseConfig `yaml:"advertise,omitempty"`
	// Peers are the other nodes' addresses as this node knows them from outside the log. The log names the members and
	// their Raft addresses; an entry here overrides the Raft address and tells the gRPC address. What nodes tell one another
	// about their gRPC addresses is remembered beside it (docs/ports.md).
	Peers []PeerConfig `yaml:"peers,omitempty"`
	// CADir is the directory of the cluster's certificate authority, on the node that has it: that one can admit nodes and
	// renews its own certificate. Default: "ca" where that exists, otherwise none.
	CADir string `yaml:"ca_dir,omitempty"`
	// SPIFFE gets SVID and trust bundle from a SPIFFE Workload API instead of files and the cluster's own CA.
	SPIFFE SPIFFEConfig `yaml:"spiffe,omitempty"`
	// PlainRead serves the read listener over plain HTTP. Only on a loopback address.
	PlainRead bool `yaml:"plain_read,omitempty"`
	// PlainAPI serves the api listener over plain HTTP. Only on a loopback address.
	PlainAPI bool `yaml:"plain_api,omitempty"`
	// PlainMetrics serves the metrics listener over plain HTTP. Only on a loopback address. Default: mutual TLS.
	PlainMetrics bool `yaml:"plain_metrics,omitempty"`
	// Log says what is logged and how.
	Log LogConfig `yaml:"log,omitempty"`
	// Raft are the timers of consensus.
	Raft RaftConfig `yaml:"raft,omitempty"`
	// Limits bound what clients may hold.
	Limits LimitsConfig `yaml:"limits,omitempty"`
	// Time says what is known of the machine's clock.
	Time TimeConfig `yaml:"time,omitempty"`
	// Witness says who outside the cluster cosigns the spine.
	Witness WitnessConfig `yaml:"witness,omitempty"`
	// RaftLog says how much of the Raft log is kept.
	RaftLog RaftLogConfig `yaml:"raft_log,omitempty"`
	// Transfer bounds what this node gives to nodes that are too far behind for the Raft log.
	Transfer TransferConfig `yaml:"transfer,omitempty"`
	// Membership says when the cluster's membership may change.
	Membership MembershipConfig `yaml:"membership,omitempty"`
	// KEKs are the key-encryption keys that this node holds, at most 16: the one that the ledger has rotated to wraps the record keys of
	// addenda, before any rotation the first one; the others open what they have wrapped. The same on every voter, whatever the
	// order after the first. Default: the file keys/kek alone.
	KEKs []KEKConfig `yaml:"keks,omitempty"`
	// Stripe are tenants' accounts at Stripe, at most one each. The same on every voter: the leader sends usage, and any node may take in what
	// Stripe sends (docs/stripe.md). Default: none.
	Stripe []StripeConfig `yaml:"stripe,omitempty"`
	// Disk says how much room is kept on the data directory's file system.
	Disk DiskConfig `yaml:"disk,omitempty"`
}

// ListenConfig names the listeners' addresses, host:port each; port 0 takes a free one. An empty address switches the
// listener off, where that is possible.
type ListenConfig struct {
	Peer    string `yaml:"peer"`              // Raft between nodes; required
	GRPC    string `yaml:"grpc"`              // the API; required
	Read    string `yaml:"read,omitempty"`    // tiles and checkpoints over HTTP
	API     string `yaml:"api,omitempty"`     // the API over HTTP with JSON, for callers with tokens
	Admin   string `yaml:"admin,omitempty"`   // "unix:PATH". Default: unix:admin.sock; "off" switches it off
	Metrics string `yaml:"metrics,omitempty"` // /metrics, /livez, /readyz
}

// AdvertiseConfig names the addresses that others dial.
type AdvertiseConfig struct {
	Peer string `yaml:"peer,omitempty"`
	GRPC string `yaml:"grpc,omitempty"`
	Read string `yaml:"read,omitempty"` // URL prefix of the read listener, such as https://logs.example.org
}

// SPIFFEConfig names a SPIFFE Workload API. It must give an SVID with this node's SPIFFE ID,
// spiffe://<trust domain of the genesis>/system/node/<node id>.
type SPIFFEConfig struct {
	// EndpointSocket is its address, unix:///path or tcp://ip:port. Empty: the node's own files.
	EndpointSocket string `yaml:"endpoint_socket,omitempty"`
}

// PeerConfig is one other node.
type PeerConfig struct {
	ID   nhi.ID `yaml:"id"`
	Peer string `yaml:"peer,omitempty"`
	GRPC string `yaml:"grpc,omitempty"`
}

// LogConfig says what is logged and how.
type LogConfig struct {
	Level  string `yaml:"level,omitempty"`  // debug, info, warn or error. Default: info
	Format string `yaml:"format,omitempty"` // text or json. Default: text
}

// RaftConfig are the timers of consensus. Multiply all three for slow networks.
type RaftConfig struct {
	Heartbeat   time.Duration `yaml:"heartbeat,omitempty"`    // default 1s
	Election    time.Duration `yaml:"election,omitempty"`     // default 1s
	LeaderLease time.Duration `yaml:"leader_lease,omitempty"` // default 1s; at most Heartbeat
}

// TimeConfig says what is known of the machine's clock. Clocks that are off by more than 125 ms, or may be, count as absent when
// consensus time is certified.
type TimeConfig struct {
	// MaxError is the most that the operator vouches for: the clock is never off by more. Needed where the kernel does not know
	// that the clock is disciplined (timedatectl and adjtimex call it unsynchronised). Default: for a clock that the kernel calls
	// synchronised its own bound, at most 100ms; otherwise none, and the clock does not count.
	MaxError time.Duration `yaml:"max_error,omitempty"`
	// Leap is what the machine's time sources do with a leap second: "smear" it over hours, or "step". The same on every voter: a node
	// that is told otherwise than the others is not ready. Default: smear.
	Leap string `yaml:"leap,omitempty"`
	// Anchors are RFC 3161 time-stamp authorities that the leader has heads of the log stamped by; at most 8, the same on every
	// voter. Their tokens stand in the system log, and one that contradicts what was stamped makes every time TAINTED until two
	// admins have cleared it (creto cluster untaint). Default: none.
	Anchors []AnchorConfig `yaml:"anchors,omitempty"`
	// AnchorEvery is how often each is asked. Default: 1m; at least 1s.
	AnchorEvery time.Duration `yaml:"anchor_every,omitempty"`
}

// AnchorConfig is one RFC 3161 authority.
type AnchorConfig struct {
	// Name stands in the leaves of its tokens: 1 to 64 characters of ASCII without spaces.
	Name string `yaml:"name"`
	// URL is where it takes queries, http or https.
	URL string `yaml:"url"`
	// Roots is a file of PEM certificates that its tokens' signers must chain to.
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
		return fmt.Errorf("roots of %s are missing: nobody's tokens are believed", a.Name)
	}
	return nil
}

// What TimeConfig.Leap may be.
const (
	LeapSmear = "smear"
	LeapStep  = "step"
)

// KEKConfig is one key-encryption key: exactly one of its fields.
type KEKConfig struct {
	File   string           `yaml:"file,omitempty"` // 32 bytes, mode 0600
	Vault  *VaultKEKConfig  `yaml:"vault,omitempty"`
	PKCS11 *PKCS11KEKConfig `yaml:"pkcs11,omitempty"`
}

// VaultKEKConfig is one version of a key of a transit engine (HashiCorp Vault, OpenBao).
type VaultKEKConfig struct {
	Address   string        `yaml:"address"`             // https://host:port
	Mount     string        `yaml:"mount,omitempty"`     // default: transit
	Key       string        `yaml:"key"`                 // of type aes256-gcm96 or chacha20-poly1305
	Version   int           `yaml:"version"`             // from 1; another version is another key to the ledger
	Namespace string        `yaml:"namespace,omitempty"` // default: none
	TokenFile string        `yaml:"token_file"`          // mode 0600; read at every call
	CAFile    string        `yaml:"ca_file,omitempty"`   // PEM. Default: the system's authorities
	Timeout   time.Duration `yaml:"timeout,omitempty"`   // of one call. Default: 5s
}

// PKCS11KEKConfig is an AES key of a PKCS#11 token. Only in binaries that are built with cgo and -tags pkcs11.
type PKCS11KEKConfig struct {
	Module  string `yaml:"module"`   // path of the module
	Token   string `yaml:"token"`    // label of the token
	Key     string `yaml:"key"`      // label of the key, which must not be extractable
	PINFile string `yaml:"pin_file"` // mode 0600
}

// StripeConfig is a tenant's account at Stripe. Files are read at every use, so that what they hold can be changed.
type StripeConfig struct {
	Tenant nhi.ID `yaml:"tenant"`
	// KeyFile has a secret key that may write meter events and read entitlements, WebhookSecretFile the secrets of the endpoints for
	// events, one a line; both of mode 0600. Without the second one, no events are taken in.
	KeyFile           string `yaml:"key_file"`
	WebhookSecretFile string `yaml:"webhook_secret_file,omitempty"`
	// Every is how long usage is added up before it is sent. Default: 1m
	Every time.Duration `yaml:"every,omitempty"`
	// URL is where the API is. Default: https://api.stripe.com
	URL string `yaml:"url,omitempty"`
}

func (s *StripeConfig) check() error {
	if s.Tenant.IsZero() || s.KeyFile == "" {
		return errors.New("needs a tenant and a key_file")
	}
	if s.Every < 0 || s.Every > time.Hour {
		return errors.New("every is not a time of up to an hour")
	}
	u, err := url.Parse(s.URL)
	if err != nil || s.URL != "" && (u.Host == "" || u.Scheme != "https" && !(u.Scheme == "http" && isLoopback(u.Host))) {
		return fmt.Errorf("url %q is not https://, and only on loopback may it be http://host:port: the key goes there", s.URL)
	}
	return nil
}

// DiskConfig says how much room is kept on the data directory's file system.
type DiskConfig struct {
	// MinFreePercent is the part below which a leader takes no more events, at least 96 MiB and at most 8 GiB; −1: no such bound.
	// Default: 10
	MinFreePercent int `yaml:"min_free_percent,omitempty"`
	// BallastBytes are held in a file that is given up when the disk has no room left; −1: none. Default: 64 MiB
	BallastBytes int64 `yaml:"ballast_bytes,omitempty"`
	// ScrubInterval is how long after one reading of the whole state the next one begins, ScrubBytes how many bytes of it are read per
	// second. Defaults: 24h, 16 MiB
	ScrubInterval time.Duration `yaml:"scrub_interval,omitempty"`
	ScrubBytes    int64         `yaml:"scrub_bytes,omitempty"`
}

// WitnessConfig says who outside the cluster cosigns the spine, and how often. It should be the same on all nodes.
type WitnessConfig struct {
	// Policy is a file of the lines witness, group and quorum of c2sp.org/tlog-policy, every witness with its URL. Default: none,
	// and the spine is not witnessed.
	Policy   string        `yaml:"policy,omitempty"`
	Interval time.Duration `yaml:"interval,omitempty"` // between two heads that are submitted, at least 100ms. Default: 10s
	Refresh  time.Duration `yaml:"refresh,omitempty"`  // an idle head gets fresh cosignatures. Default: 10m
}

// RaftLogConfig says how much of the Raft log is kept behind what the state store has made durable. A node that lacks what was
// dropped takes over the state of another.
type RaftLogConfig struct {
	KeepBytes int64         `yaml:"keep_bytes,omitempty"` // kept, unless older than the terms' --log-days. Default: 256 MiB
	KeepFor   time.Duration `yaml:"keep_for,omitempty"`   // kept as long as the log is not longer than MaxBytes. Default: 30m
	MaxBytes  int64         `yaml:"max_bytes,omitempty"`  // default: 4 GiB
	FileBytes int           `yaml:"file_bytes,omitempty"` // size of one file; the log is dropped by whole files, never the last. Default: 80 MiB
	Interval  time.Duration `yaml:"interval,omitempty"`   // how often the node looks. Default: 1m
}

// TransferConfig bounds what this node gives to nodes that are too far behind for the Raft log.
type TransferConfig struct {
	RateBytes int64         `yaml:"rate_bytes,omitempty"` // per second, all together. Default: 64 MiB
	Copies    int           `yaml:"copies,omitempty"`     // of the state that are held at one time. Default: 2
	KeepFor   time.Duration `yaml:"keep_for,omitempty"`   // a copy that nobody reads from. Default: 10m
}

// MembershipConfig says when the cluster's membership may change.
type MembershipConfig struct {
	// MinQuorum is how many voters must remain when one is removed, and answer, unless the operator forces it. Default: 3
	MinQuorum int `yaml:"min_quorum,omitempty"`
	// Stabilization is how long a node must have been healthy before it gets a vote. Default: 10s
	Stabilization time.Duration `yaml:"stabilization,omitempty"`
}

// LimitsConfig bound what clients may hold.
type LimitsConfig struct {
	Connections int `yaml:"connections,omitempty"` // of the gRPC listener, and of the read listener. Default: 4096
	Streams     int `yaml:"streams,omitempty"`     // concurrent calls of one connection. Default: 256
	// RequestBytes bounds the clients' requests that are read or served at one time, all together. Default: 256 MiB
	RequestBytes int `yaml:"request_bytes,omitempty"`
	// Tenant bounds every tenant that has no entry in Tenants, by its id, of its own.
	Tenant  TenantLimits            `yaml:"tenant,omitempty"`
	Tenants map[nhi.ID]TenantLimits `yaml:"tenants,omitempty"`
}

// TenantLimits bound what the callers of one tenant may ask of this node. A field that is zero takes the default, −1 is no bound.
// What an admin has set on the log (admin.tenant.limits) comes before the configuration, field by field.
type TenantLimits struct {
	EventsPerSecond int `yaml:"events_per_second,omitempty"` // taken by a leader, over time. Default: 100000
	Burst           int `yaml:"burst,omitempty"`             // events at once after a rest. Default: those of two seconds
	BytesPerSecond  int `yaml:"bytes_per_second,omitempty"`  // of their envelopes; two seconds' worth at once. Default: 256 MiB
	// Calls under way at one time, streams and waiting ones included. Default: 1024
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
	d := yaml.NewDecoder(bytes.NewReader(b))
	d.KnownFields(true)
	if err := d.Decode(c); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("parse configuration: %w", err)
	}
	if err := d.Decode(new(any)); !errors.Is(err, io.EOF) {
		return nil, errors.New("parse configuration: more than one document")
	}
	return c, nil
}

// YAML returns the configuration in the form that ParseConfig reads.
func (c *Config) YAML() ([]byte, error) {
	b, err := yaml.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("format configuration: %w", err)
	}
	return b, nil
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
		def(&c.Stripe[i].URL, remote.URL)
	}
	dur(&c.Raft.Heartbeat, time.Second)
	dur(&c.Raft.Election, c.Raft.Heartbeat)
	dur(&c.Raft.LeaderLease, c.Raft.Heartbeat/2)
	size := func(n *int64, v int64) {
		if *n == 0 {
			*n = v
		}
	}
	dur(&c.Disk.ScrubInterval, 24*time.Hour)
	size(&c.Disk.ScrubBytes, 16<<20)
	size(&c.RaftLog.KeepBytes, 256<<20)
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

// Validate reports everything that is wrong with a configuration whose defaults are filled in.
func (c *Config) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.DataDir == "" {
		bad("data_dir is missing")
	}
	address := func(name, a string, required bool) {
		switch {
		case a == "" && required:
			bad("%s is missing", name)
		case a != "":
			if !isAddress(a) {
				bad("%s %q is not host:port", name, a)
			}
		}
	}
	address("listen.peer", c.Listen.Peer, true)
	address("listen.grpc", c.Listen.GRPC, true)
	address("listen.read", c.Listen.Read, false)
	address("listen.api", c.Listen.API, false)
	address("listen.metrics", c.Listen.Metrics, false)
	address("advertise.peer", c.Advertise.Peer, false)
	address("advertise.grpc", c.Advertise.GRPC, false)
	if a := c.Listen.Admin; a != "off" {
		if p, ok := strings.CutPrefix(a, "unix:"); !ok || p == "" {
			bad(`listen.admin %q is neither "unix:PATH" nor "off"`, a)
		}
	}
	if c.PlainRead && c.Listen.Read != "" && !isLoopback(c.Listen.Read) {
		bad("plain_read needs a loopback address, not %q", c.Listen.Read)
	}
	if c.PlainAPI && c.Listen.API != "" && !isLoopback(c.Listen.API) {
		bad("plain_api needs a loopback address, not %q", c.Listen.API)
	}
	if c.PlainMetrics && c.Listen.Metrics != "" && !isLoopback(c.Listen.Metrics) {
		bad("plain_metrics needs a loopback address, not %q", c.Listen.Metrics)
	}
	if a := c.SPIFFE.EndpointSocket; a != "" {
		if err := spiffe.CheckWorkloadAddr(a); err != nil {
			bad("spiffe.endpoint_socket: %v", err)
		}
		if c.CADir != "" {
			bad("spiffe.endpoint_socket and ca_dir exclude one another: a node has its SVID from one of them")
		}
	}
	seen := make(map[nhi.ID]bool)
	for i, p := range c.Peers {
		if p.ID.IsZero() || seen[p.ID] {
			bad("peers[%d].id is missing or stands there twice", i)
		}
		seen[p.ID] = true
		address(fmt.Sprintf("peers[%d].peer", i), p.Peer, false)
		address(fmt.Sprintf("peers[%d].grpc", i), p.GRPC, false)
	}
	if !slices.Contains([]string{"debug", "info", "warn", "error"}, c.Log.Level) {
		bad("log.level %q is not debug, info, warn or error", c.Log.Level)
	}
	if c.Log.Format != "text" && c.Log.Format != "json" {
		bad("log.format %q is not text or json", c.Log.Format)
	}
	if r := c.Raft; r.Heartbeat < 5*time.Millisecond || r.Election < r.Heartbeat || r.LeaderLease <= 0 || r.LeaderLease > r.Heartbeat {
		bad("raft timers must satisfy 5ms ≤ heartbeat ≤ election and 0 < leader_lease ≤ heartbeat")
	}
	if c.Time.MaxError < 0 || c.Time.MaxError > timecert.MaxClockError {
		bad("time.max_error must be 0 to %v: a clock that may be off by more does not count", timecert.MaxClockError)
	}
	if c.Time.Leap != LeapSmear && c.Time.Leap != LeapStep {
		bad("time.leap %q is not %s or %s", c.Time.Leap, LeapSmear, LeapStep)
	}
	if len(c.KEKs) > maxKEKs {
		bad("keks: %d are more than %d", len(c.KEKs), maxKEKs)
	}
	for i, k := range c.KEKs {
		n := 0
		for _, set := range []bool{k.File != "", k.Vault != nil, k.PKCS11 != nil} {
			if set {
				n++
			}
		}
		if n != 1 {
			bad("keks[%d] must have exactly one of file, vault and pkcs11", i)
		}
	}
	if c.Time.AnchorEvery < time.Second || len(c.Time.Anchors) > maxAnchors {
		bad("time.anchor_every must be at least 1s, and time.anchors at most %d", maxAnchors)
	}
	anchors := make(map[string]bool)
	for i := range c.Time.Anchors {
		a := &c.Time.Anchors[i]
		if err := a.check(); err != nil {
			bad("time.anchors[%d]: %w", i, err)
		}
		if anchors[a.Name] {
			bad("time.anchors[%d]: %q stands there twice", i, a.Name)
		}
		anchors[a.Name] = true
	}
	billed := make(map[nhi.ID]bool)
	for i := range c.Stripe {
		s := &c.Stripe[i]
		if err := s.check(); err != nil {
			bad("stripe[%d]: %w", i, err)
		}
		if billed[s.Tenant] {
			bad("stripe[%d]: the tenant stands there twice", i)
		}
		billed[s.Tenant] = true
	}
	if c.Disk.MinFreePercent < -1 || c.Disk.MinFreePercent > 90 || c.Disk.BallastBytes < -1 {
		bad("disk.min_free_percent must be −1 to 90, and disk.ballast_bytes −1 or a size")
	}
	if w := c.Witness; w.Interval != 0 && w.Interval < witness.MinInterval || w.Refresh < 0 {
		bad("witness.interval is below %v, or witness.refresh negative", witness.MinInterval)
	}
	if c.Limits.Connections < 1 || c.Limits.Streams < 1 {
		bad("limits must be positive")
	}
	if c.Transfer.RateBytes < 0 || c.Transfer.Copies < 0 || c.Transfer.KeepFor < 0 || c.Membership.MinQuorum < 1 || c.Membership.Stabilization < 0 {
		bad("transfer and membership settings must not be negative")
	}
	for _, l := range append(slices.Collect(maps.Values(c.Limits.Tenants)), c.Limits.Tenant) {
		if err := l.Limits().Check(); err != nil {
			bad("limits.tenant, limits.tenants: %v", err)
			break
		}
	}
	if c.Limits.RequestBytes < LargestRequest {
		bad("limits.request_bytes must have room for one request of %d bytes", LargestRequest)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("check configuration: %w", err)
	}
	return nil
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

// isAddress says whether address is host:port with the number of a port.
func isAddress(address string) bool {
	_, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	return err == nil
}

func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}
