package datadir

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
)

func (c *ChannelsConfig) check() (errs []error) {
	for _, network := range c.AllowNetworks {
		if _, err := netip.ParsePrefix(network); err != nil {
			errs = append(errs, fmt.Errorf("channels.allow_networks: %q is not a network in CIDR notation, such as 10.0.8.0/24", network))
		}
	}
	if _, _, err := net.SplitHostPort(c.SMTPRelay); err != nil && c.SMTPRelay != "" {
		errs = append(errs, fmt.Errorf("channels.smtp_relay: %q is not HOST:PORT, such as relay.example.com:25", c.SMTPRelay))
	}
	// The value is not quoted, because it may hold a password.
	switch u, err := url.Parse(c.Proxy); {
	case c.Proxy == "" && c.ProxyCredentialsFile != "":
		errs = append(errs, errors.New("channels.proxy_credentials_file: channels.proxy is not set"))
	case c.Proxy == "":
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || len(u.Path) > 1 || u.RawQuery != "":
		errs = append(errs, errors.New("channels.proxy: must be an http:// or https:// URL without a path, such as http://proxy.example.com:3128"))
	case u.User != nil:
		errs = append(errs, errors.New("channels.proxy: move the user name and password to channels.proxy_credentials_file"))
	}
	return errs
}

// ReadProxyCredentials returns the "USER:PASSWORD" in a file that others cannot read.
func ReadProxyCredentials(path string) (string, error) {
	line, err := readText(path, true)
	if err != nil {
		return "", err
	}
	if !strings.Contains(line, ":") || strings.ContainsAny(line, "\r\n") {
		return "", fmt.Errorf("load secret %s: it must be one line, USER:PASSWORD", path)
	}
	return line, nil
}
