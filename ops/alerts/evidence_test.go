package alerts

import (
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type status = cretov1.StatusResponse

func TestRestartIsNoEvidence(t *testing.T) {
	signIn := func(p *cretov1.IdentityProviderStatus) []*cretov1.IdentityProviderStatus {
		p.Issuer = "https://idp.test"
		return []*cretov1.IdentityProviderStatus{p}
	}
	start := time.Now().UnixNano()
	for title, c := range map[string]struct {
		// Each is applied after the earlier ones.
		fail, forget, prove func(st *status, now int64)
	}{
		"backup": {
			func(st *status, _ int64) {
				st.RemoteBackup = &cretov1.RemoteBackupStatus{EveryNs: int64(24 * time.Hour), LastNs: start, ListedNs: 1, Error: "full"}
			},
			func(st *status, _ int64) { st.RemoteBackup.Error = "" },
			func(st *status, now int64) { st.RemoteBackup.LastNs = now },
		},
		"archive": {
			func(st *status, now int64) {
				st.Archive = &cretov1.ArchiveStatus{CheckedNs: 1, LagNs: now - start, Error: "full"}
			},
			func(st *status, _ int64) { st.Archive.Error = "" },
			func(st *status, _ int64) { st.Archive.LagNs = 0 },
		},
		"log": {
			func(st *status, _ int64) { st.Witnesses = []*cretov1.WitnessStatus{{Failures: 9}} },
			func(st *status, _ int64) { st.Witnesses[0].Failures = 0 },
			func(st *status, _ int64) { st.Witnesses[0].Size = 7 },
		},
		"vault a, vault b, vault c": {
			func(st *status, _ int64) { st.VaultTokens = []*cretov1.VaultTokenStatus{{Error: "sealed"}} },
			func(st *status, _ int64) { st.VaultTokens = nil },
			func(st *status, _ int64) { st.VaultTokens = []*cretov1.VaultTokenStatus{{}} },
		},
		"sign_in": {
			func(st *status, _ int64) {
				st.IdentityProviders = signIn(&cretov1.IdentityProviderStatus{Error: "503", GrantError: "503", GrantNs: start})
			},
			func(st *status, _ int64) { st.IdentityProviders = signIn(&cretov1.IdentityProviderStatus{}) },
			func(st *status, now int64) { st.IdentityProviders[0].GrantNs = now },
		},
		"deployment": {
			func(st *status, _ int64) { st.Gateways[0].FailingDeployments = map[string]string{"one": "refused"} },
			func(st *status, _ int64) { st.Gateways[0].FailingDeployments["one"] = "" },
			func(st *status, _ int64) { st.Gateways[0].FailingDeployments = nil },
		},
	} {
		t.Run(title, func(t *testing.T) {
			w := newWorld(t)
			apply := func(steps ...func(*status, int64)) {
				w.edit = func(st *status) {
					for _, step := range steps {
						step(st, w.now.UnixNano())
					}
				}
			}
			for _, proved := range []bool{false, true} {
				apply(c.fail)
				w.want("Alert: " + title)
				apply(c.fail, c.forget)
				w.start(w.members...)
				w.want()
				if proved {
					apply(c.fail, c.forget, c.prove)
					w.want("Resolved: " + title)
				} else {
					w.pass(patience)
					w.want("Unconfirmed: " + title)
				}
			}
		})
	}
}

func TestElectionIsNoEvidence(t *testing.T) {
	w := newWorld(t)
	term, overdue := uint64(1), uint32(1)
	w.edit = func(st *status) {
		st.Term = term
		st.RemoteBackup = &cretov1.RemoteBackupStatus{EveryNs: int64(time.Hour), LastNs: w.now.UnixNano(), ListedNs: 1, OverdueKeyrings: overdue}
	}
	w.want("Alert: keyring")
	term, overdue = 2, 0
	w.want()
	overdue = 1
	w.want()
	overdue = 0
	w.want("Resolved: keyring")
}

func TestCallsWithANewLeaseAreNotResolved(t *testing.T) {
	w := newWorld(t)
	for _, watcher := range w.watchers {
		watcher.After = time.Second
	}
	term, count := uint64(1), uint64(1)
	w.edit = func(st *status) {
		st.Term = term
		st.Gateways[0].Unresolved = &cretov1.UnresolvedCalls{Count: count}
	}
	w.want("Alert: calls")
	for count = 0; term < 5; term++ {
		w.pass(30 * time.Second)
	}
	count = 1
	w.want()
	count = 0
	w.want("Resolved: calls")
}

func TestFailureOfTheClusterDoesNotEndWithTheNodeThatShowedIt(t *testing.T) {
	w := newWorld(t)
	w.edit = func(st *status) {
		if st.GetNodeId() == "b" {
			st.DiskFreeBytes, st.DiskReserveBytes = 50, 100
		}
	}
	w.want("Alert: disk")
	w.stop("b")
	w.want("Alert: node b")
	w.edit = nil
	w.start("b")
	w.want("Resolved: disk, node b")
}

func TestCarriedTimeDoesNotEndAClockFailure(t *testing.T) {
	w := newWorld(t)
	quality := "STALE"
	w.edit = func(st *status) { st.TimeQuality, st.Time = quality, &cretov1.TimeStatus{Certificate: 1} }
	w.want("Alert: clock")
	quality = "CARRIED"
	w.want()
	quality = "GOOD"
	w.want("Resolved: clock")
}
