package certs

import (
	"crypto/tls"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/time/rate"
)

// AllowTLS12 lets a server accept TLS 1.2 with ECDHE and AES-GCM, which FIPS 140-3 also approves.
func AllowTLS12(c *tls.Config) {
	c.MinVersion = tls.VersionTLS12
	c.CipherSuites = []uint16{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	}
}

// WarnOfTLS12 makes a TLS 1.3 server log the clients that need TLS 1.2, with the setting that admits
// them. Anybody can cause the warning, so it appears at most once a minute.
func WarnOfTLS12(c *tls.Config, log *slog.Logger, setting string) {
	limit := rate.Sometimes{Interval: time.Minute}
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if v := hello.SupportedVersions; slices.Contains(v, tls.VersionTLS12) && !slices.Contains(v, tls.VersionTLS13) {
			limit.Do(func() {
				log.Warn("refused a client without TLS 1.3; to accept it, set "+setting+" to 1.2", "client", hello.Conn.RemoteAddr().String())
			})
		}
		return nil, nil
	}
}
