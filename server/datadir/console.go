package datadir

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/access/openid"
	"github.com/creto-systems/creto/nhi"
)

// Origin returns the console's URL as browsers write an origin, or "" if it is unset or invalid.
func (c *ConsoleConfig) Origin() string {
	origin, _ := parseOrigin(c.URL)
	return origin
}

// DefaultTenant returns the tenant of a sign-in that names none, or zero if there is no provider.
// It is the first, so that adding a tenant changes nothing for the people of that one.
func (c *ConsoleConfig) DefaultTenant() nhi.ID {
	if len(c.OIDC) == 0 {
		return nhi.ID{}
	}
	return c.OIDC[0].Tenant
}

func parseOrigin(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return "", errors.New("is not a URL such as https://creto.example.org")
	}
	host := strings.ToLower(u.Hostname())
	switch {
	case net.ParseIP(host) != nil || strings.Trim(host, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "":
		return "", errors.New("needs an ASCII host name, because passkeys do not work with IP addresses")
	case u.Scheme != "https" && (u.Scheme != "http" || host != "localhost"):
		return "", errors.New("must use https://, except for http://localhost")
	case u.User != nil || u.RawQuery != "" || u.Fragment != "" || !slices.Contains([]string{"", "/console"}, strings.TrimSuffix(u.Path, "/")):
		return "", errors.New("must have only a scheme, host and port; the console is always under /console/")
	}
	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil || port == 0 {
			return "", errors.New("has an invalid port")
		}
		if standard := map[string]uint64{"https": 443, "http": 80}; port != standard[u.Scheme] {
			host += ":" + strconv.FormatUint(port, 10)
		}
	}
	return u.Scheme + "://" + host, nil
}

func (c *ConsoleConfig) check() (errs []error) {
	if _, err := parseOrigin(c.URL); c.URL != "" && err != nil {
		errs = append(errs, fmt.Errorf("console.url %q %w", c.URL, err))
	}
	if c.URL == "" && len(c.OIDC) > 0 {
		errs = append(errs, errors.New("console.oidc needs console.url for its redirect URI"))
	}
	if c.URL == "" && c.SinglePort {
		errs = append(errs, errors.New("console.single_port needs console.url, the address that clients use"))
	}
	seen := make(map[nhi.ID]bool)
	for i, p := range c.OIDC {
		bad := func(problem string) { errs = append(errs, fmt.Errorf("console.oidc[%d].%s", i, problem)) }
		if p.Tenant.IsZero() || seen[p.Tenant] {
			bad("tenant is missing or duplicated")
		}
		seen[p.Tenant] = true
		u, err := url.Parse(p.Issuer)
		if err != nil || u.Host == "" || u.Scheme != "https" && (u.Scheme != "http" || !isLoopback(u.Host)) {
			bad(fmt.Sprintf("issuer %q must be an https:// URL; http://host:port is allowed only on loopback", p.Issuer))
		} else if strings.Contains(u.Path, "/.well-known/") {
			bad(fmt.Sprintf("issuer %q must not include /.well-known/openid-configuration", p.Issuer))
		}
		if p.ClientID == "" {
			bad("client_id is missing")
		}
		if err := openid.CheckOutageGrace(p.OutageGrace); err != nil {
			bad("outage_grace: " + err.Error())
		}
	}
	return errs
}
