package datadir

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/ledger/timecert"
	"github.com/creto-systems/creto/ledger/witness"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
)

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
	address("listen.health", c.Listen.Health, false)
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
	if v := c.APIMinTLS; v != "" && v != TLS12 && v != "1.3" {
		bad("api_min_tls must be 1.2 or 1.3, not %q", v)
	}
	if (c.APITLS.Cert == "") != (c.APITLS.Key == "") {
		bad("api_tls needs both cert and key")
	}
	if c.APITLS.Cert != "" && c.Listen.API == "" {
		bad("api_tls needs listen.api")
	}
	if c.APITLS.Cert != "" && c.PlainAPI {
		bad("api_tls and plain_api are mutually exclusive; set only one")
	}
	// The node checks again when it knows whether the cluster is for tests.
	if err := CheckTTL("certificates.ttl", c.Certificates.TTL, true); err != nil {
		errs = append(errs, err)
	}
	if a := c.SPIFFE.EndpointSocket; a != "" {
		if err := spiffe.CheckWorkloadAddr(a); err != nil {
			bad("spiffe.endpoint_socket: %v", err)
		}
		if c.CADir != "" {
			bad("spiffe.endpoint_socket and ca_dir are mutually exclusive; set only one")
		}
	}
	seen := make(map[nhi.ID]bool)
	for i, p := range c.Peers {
		if p.ID.IsZero() || seen[p.ID] {
			bad("peers[%d].id is missing or duplicated", i)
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
		bad("time.max_error must be between 0 and %v", timecert.MaxClockError)
	}
	if c.Time.Leap != LeapSmear && c.Time.Leap != LeapStep {
		bad("time.leap %q is not %s or %s", c.Time.Leap, LeapSmear, LeapStep)
	}
	if len(c.KEKs) > maxKEKs {
		bad("keks has %d entries; at most %d are allowed", len(c.KEKs), maxKEKs)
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
			bad("time.anchors[%d]: duplicate name %q", i, a.Name)
		}
		anchors[a.Name] = true
	}
	for _, err := range c.Channels.check() {
		bad("%w", err)
	}
	if after := c.Alerts.After; after != 0 && after < time.Second {
		bad("alerts.after is %v; it must be at least 1s", after)
	}
	billed := make(map[nhi.ID]bool)
	for i := range c.Stripe {
		s := &c.Stripe[i]
		if err := s.check(); err != nil {
			bad("stripe[%d]: %w", i, err)
		}
		if billed[s.Tenant] {
			bad("stripe[%d]: duplicate tenant", i)
		}
		billed[s.Tenant] = true
	}
	errs = append(errs, c.Console.check()...)
	if c.MCP.Enabled() && c.MCP.Tenant.IsZero() {
		bad("mcp.tenant is missing; set it to the ID of the tenant that the gateway serves")
	}
	if c.MCP.Enabled() && c.Listen.API == "" {
		bad("mcp needs listen.api, which serves the gateway")
	}
	if c.Inference.Enabled() && c.Inference.Tenant.IsZero() {
		bad("inference.tenant is missing; set it to the ID of the tenant that the gateway serves")
	}
	if c.Inference.Enabled() && c.Listen.API == "" {
		bad("inference needs listen.api, which serves the gateway")
	}
	errs = append(errs, checkWorkloadIssuers(c.WorkloadIssuers)...)
	errs = append(errs, c.checkBackup())
	if err := CheckBackups(c.Backups); err != nil {
		bad("backups: %w", err)
	}
	if err := CheckArchive(c.Archive); err != nil {
		bad("archive: %w", err)
	}
	if err := CheckKeepLocal(c.KeepLocal, c.Archive); err != nil {
		bad("keep_local is %v: %w", c.KeepLocal, err)
	}
	if err := CheckKeepSignatures(c.KeepSignatures, c.KeepLocal); err != nil {
		bad("keep_signatures is %v: %w", c.KeepSignatures, err)
	}
	if c.Disk.MinFreePercent < -1 || c.Disk.MinFreePercent > 90 || c.Disk.BallastBytes < -1 {
		bad("disk.min_free_percent must be between -1 and 90, and disk.ballast_bytes must be -1 or a size")
	}
	if w := c.Witness; w.Interval != 0 && w.Interval < witness.MinInterval || w.Refresh < 0 {
		bad("witness.interval must be at least %v, and witness.refresh must not be negative", witness.MinInterval)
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
	if lag := c.Limits.AuditLag; lag != 0 && lag < minAuditLag {
		bad("limits.audit_lag is %v, but must be at least %v; omit it for no limit", lag, minAuditLag)
	}
	if c.Limits.RequestBytes < LargestRequest {
		bad("limits.request_bytes must be at least %d, the maximum request size", LargestRequest)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("check configuration: %w", err)
	}
	return nil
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
	return err == nil && loopback.IsHost(host)
}
