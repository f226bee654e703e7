// Package publicaddr says which IP addresses a server may connect to on behalf of a tenant.
package publicaddr

import (
	"net/netip"
	"slices"
)

// reserved are the non-public ranges that netip classifies as global and not private.
var reserved = prefixes(
	"0.0.0.0/8", "100.64.0.0/10", "192.0.0.0/24", "198.18.0.0/15", "240.0.0.0/4", "fec0::/10",
	"168.63.129.16/32",                                                                     // Azure's host agent
	"::/96", "::ffff:0:0:0/96", "64:ff9b::/96", "64:ff9b:1::/48", "2001::/32", "2002::/16", // these embed IPv4 addresses
)

func prefixes(texts ...string) (out []netip.Prefix) {
	for _, text := range texts {
		out = append(out, netip.MustParsePrefix(text))
	}
	return out
}

// Allowed reports whether an address is public or in one of the networks that an operator allows.
func Allowed(ip netip.Addr, networks []netip.Prefix) bool {
	ip = ip.Unmap().WithZone("")
	contains := func(p netip.Prefix) bool { return p.Contains(ip) }
	return slices.ContainsFunc(networks, contains) || ip.IsGlobalUnicast() && !ip.IsPrivate() && !slices.ContainsFunc(reserved, contains)
}
