package node

import (
	"fmt"
	"net"

	"github.com/creto-systems/creto/nhi"
)

// consoleOrigin returns the origin at which browsers reach the console, or "" if it is unknown.
func (s *Server) consoleOrigin() string {
	if origin := s.cfg.Console.Origin(); origin != "" {
		return origin
	}
	if _, port, err := net.SplitHostPort(s.addresses.API); err == nil && s.cfg.PlainAPI && s.identity.Genesis.Test {
		return "http://localhost:" + port // passkeys need a host name
	}
	return ""
}

// ConsoleURL returns the console's address, ending in /console/, or "" if none is configured.
func (s *Server) ConsoleURL() string {
	if origin := s.consoleOrigin(); origin != "" {
		return origin + "/console/"
	}
	return ""
}

// requestURL returns a request's page in the console, or "".
func (s *Server) requestURL(tenant nhi.ID, request uint64) string {
	if base := s.ConsoleURL(); base != "" {
		return fmt.Sprintf("%st/%s/approvals/%d", base, tenant, request)
	}
	return ""
}
