package server

import (
	"time"

	"github.com/creto-systems/creto/consensus"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// addHostStatus adds the facts about this machine that `creto doctor` checks.
func (s *Server) addHostStatus(resp *cretov1.StatusResponse, st consensus.Status) {
	resp.SystemTimeNs, resp.DiskReserveBytes, resp.Backup = time.Now().UnixNano(), st.DiskReserve, s.backupStatus()
	resp.StartedNs = s.opt.started.UnixNano()
	resp.DiskGrowthBytes, resp.DiskDaysLeft = s.disk.growth.Forecast(st.DiskFree, st.DiskReserve)
	resp.Archive, resp.Gateways = archiveStatus(s), gatewayHost{s}.status()
	resp.RemoteBackup, resp.Alerts = s.remoteBackups.status(), s.alerts.Status()
	if s.api != nil {
		resp.IdentityProviders = s.api.providers.status()
	}
	resp.VaultTokens, resp.KeyEncryption = vaultTokens(s.identity.KEKs), s.keys.Status()
	cert := s.source.SVID().Certificate()
	resp.CertificateIssuedNs, resp.HasCa = cert.NotBefore.UnixNano(), s.certs.CA() != nil
	if s.apiCert != nil {
		resp.ApiCertificateExpiresNs = s.apiCert.Leaf().NotAfter.UnixNano()
	}
	if s.workload != nil {
		return
	}
	for _, root := range s.source.Bundle().Roots() {
		if cert.CheckSignatureFrom(root) == nil {
			resp.CaExpiresNs = root.NotAfter.UnixNano()
		}
	}
}
