package spec

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/server/datadir"
)

// ParseHost returns the addresses of HOST or HOST:PORT. A node uses five ports from PORT, or from 7400.
func ParseHost(text string) (datadir.InitNode, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = text, "7400"
	}
	base, err := strconv.Atoi(port)
	if _, bad := datadir.ParseInitNode(host); bad != nil || strings.Contains(host, ",") || err != nil || base < 1 || base > 65531 {
		return datadir.InitNode{}, errors.New("write the address at which the other nodes reach this host, such as 10.0.0.11 or 127.0.0.1:17400")
	}
	at := func(n int) string { return net.JoinHostPort(host, strconv.Itoa(base+n)) }
	return datadir.InitNode{Peer: at(0), GRPC: at(1), Read: at(2), Metrics: at(3), API: at(4)}, nil
}

// Nodes returns each host's addresses.
func (f *File) Nodes() []datadir.InitNode {
	nodes := make([]datadir.InitNode, len(f.Hosts))
	for i, host := range f.Hosts {
		nodes[i], _ = ParseHost(host) // Load has checked it
	}
	return nodes
}

// HostAt returns the index of the host with a peer address, or -1.
func (f *File) HostAt(peer string) int {
	return slices.IndexFunc(f.Nodes(), func(n datadir.InitNode) bool { return n.Peer == peer })
}

// HostsWhere returns the indexes of the hosts for which match is true.
func (f *File) HostsWhere(match func(i int) bool) (hosts []int) {
	for i := range f.Hosts {
		if match(i) {
			hosts = append(hosts, i)
		}
	}
	return hosts
}

// AllHosts returns the index of every host.
func (f *File) AllHosts() []int { return f.HostsWhere(func(int) bool { return true }) }

// GRPCAddrs returns the address of each host's gRPC API.
func (f *File) GRPCAddrs() (addrs []string) {
	for _, n := range f.Nodes() {
		addrs = append(addrs, n.GRPC)
	}
	return addrs
}

// APIAddress returns the API listener of host i. Of the nodes on one machine, only the first has the URL's port.
func (f *File) APIAddress(i int) string {
	nodes := f.Nodes()
	host, ownPort, _ := net.SplitHostPort(nodes[i].API)
	first := slices.IndexFunc(nodes, func(n datadir.InitNode) bool { return HostOf(n) == host }) == i
	u, _ := url.Parse(f.URL) // Load has checked it
	switch {
	case f.PlainHTTP() && first:
		return net.JoinHostPort("127.0.0.1", cmp.Or(u.Port(), "80"))
	case f.PlainHTTP():
		return net.JoinHostPort("127.0.0.1", ownPort)
	case f.TLS == nil || !first:
		return nodes[i].API
	case !OnThisMachine(nodes[i]):
		host = "" // the URL can lead to another interface than the one between the nodes
	}
	return net.JoinHostPort(host, cmp.Or(u.Port(), "443"))
}

// HostOf returns the name or IP address of a node's host.
func HostOf(n datadir.InitNode) string {
	host, _, _ := net.SplitHostPort(n.Peer)
	return host
}

// OnThisMachine reports whether a node has a loopback address.
func OnThisMachine(n datadir.InitNode) bool {
	return loopback.IsHost(HostOf(n))
}

func (f *File) validateHosts() error {
	errs := []error{f.Require(slices.Contains([]int{1, 3, 5}, len(f.Hosts)), "hosts", "list one, three or five hosts, not %d", len(f.Hosts))}
	used := map[string]bool{}
	for i, host := range f.Hosts {
		key := fmt.Sprintf("hosts[%d]", i)
		n, err := ParseHost(host)
		errs = append(errs, f.Require(err == nil, key, "%v", err), f.Require(err != nil || !used[n.Peer] && !used[n.API],
			key, "an earlier entry uses the same ports; give each node its own host, or base ports at least 5 apart"))
		for _, address := range []string{n.Peer, n.GRPC, n.Read, n.Metrics, n.API} {
			used[address] = true
		}
	}
	return errors.Join(errs...)
}
