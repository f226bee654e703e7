package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/yamlfile"
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

// ParseInitNode parses a node's addresses, written as HOST or PEER,GRPC[,READ[,METRICS]]. A host
// alone selects every listener, on ports 7400 to 7404.
func ParseInitNode(text string) (InitNode, error) {
	ip, err := netip.ParseAddr(text)
	if ip.IsUnspecified() {
		return InitNode{}, fmt.Errorf("%q is not an address that other nodes can reach", text)
	}
	if err == nil && ip.Zone() == "" || hostName.MatchString(text) {
		at := func(port string) string { return net.JoinHostPort(text, port) }
		return InitNode{Peer: at("7400"), GRPC: at("7401"), Read: at("7402"), Metrics: at("7403"), API: at("7404")}, nil
	}
	p := strings.Split(text, ",")
	if len(p) < 2 || len(p) > 4 {
		return InitNode{}, fmt.Errorf("%q is not HOST or PEER,GRPC[,READ[,METRICS]]", text)
	}
	p = append(p, "", "")
	return InitNode{Peer: p[0], GRPC: p[1], Read: p[2], Metrics: p[3]}, nil
}

func (n InitNode) listen() ListenConfig {
	return ListenConfig{Peer: n.Peer, GRPC: n.GRPC, Read: n.Read, Metrics: n.Metrics, API: n.API}
}

// applyNodeConfig overrides cfg with the settings in c.NodeConfig and checks the result.
func (c *InitConfig) applyNodeConfig(cfg *Config) error {
	if c.NodeConfig == "" {
		return nil
	}
	text, err := textfile.Read(c.NodeConfig, maxConfigSize)
	if err != nil {
		return err
	}
	if err := mergeConfig(cfg, text); err != nil {
		return fmt.Errorf("%s: %w", c.NodeConfig, err)
	}
	return nil
}

func mergeConfig(cfg *Config, text []byte) error {
	peers := cfg.Peers
	if err := yamlfile.DecodeConfig(text, cfg); err != nil {
		return err
	}
	shared, err := ParseConfig(text)
	if err != nil {
		return err
	}
	if cmp.Or(shared.DataDir, shared.Listen.Peer, shared.Listen.GRPC) != "" || shared.Advertise != (AdvertiseConfig{}) || len(shared.Peers) > 0 {
		return errors.New("data_dir, listen.peer, listen.grpc, advertise and peers differ between nodes; remove them from this file")
	}
	cfg.Peers = peers // "peers: []" must not clear them
	// Check a copy, so that node.yaml does not freeze today's defaults.
	merged, err := cfg.YAML()
	if err != nil {
		return err
	}
	check, err := ParseConfig(merged)
	if err != nil {
		return err
	}
	check.DataDir = "."
	check.EnsureDefaults()
	return check.Validate()
}
