package setup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/tenant"
)

// gatewayOverlap lets nodes serve calls until they have the new key. It is revoked as soon as they do.
const gatewayOverlap = 29 * 24 * time.Hour

// rotateSigningKeys gives the ledger the recovery file's keys, where it has retired ones.
func (s rotation) rotateSigningKeys(ctx context.Context) error {
	r := s.recovery
	for _, key := range []keyfile.Key{r.Authority, r.Admins[0], r.Admins[1], r.Gateway} {
		if err := s.atLeader(ctx, "a leader", func(l *leaderConn) error { return s.rotateKey(ctx, l, key) }); err != nil {
			return fmt.Errorf("replace the %s: %w", key, err)
		}
	}
	return nil
}

func (s rotation) rotateKey(ctx context.Context, l *leaderConn, key keyfile.Key) error {
	got, err := cretov1.NewIdentityServiceClient(l.client).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: key.Tenant[:], Id: key.ID[:]})
	if creto.NotFound(err) { // in a backup from before the tenant
		return nil
	} else if err != nil {
		return err
	}
	who, known := got.GetIdentity(), s.recovery.KeysOf(key)
	at := slices.IndexFunc(known, func(k keyfile.Key) bool { return bytes.Equal(keyID(k), who.GetKeyId()) })
	if at == 0 || who.GetStatus() == registry.Revoked.String() {
		return nil
	}
	var signer keyfile.Key
	var overlapUntil int64
	switch {
	case key.ID == s.recovery.Gateway.ID:
		signer, overlapUntil = s.recovery.Authority, got.GetRead().GetTimeNs()+int64(gatewayOverlap)
	case key.ID == s.recovery.Admins[1].ID: // also if its holder has rotated it since an export
		signer = s.recovery.Admins[0]
	case at < 0:
		return fmt.Errorf("somebody else has replaced it with the key %x, which %s does not have", who.GetKeyId(), s.recovery.Path)
	default:
		signer = known[at]
	}
	next, err := key.Private()
	if err != nil {
		return err
	}
	typ, _ := registry.ParseType(who.GetType()) // the ledger refuses a proof for a wrong type
	body, err := registry.NewRotation(next, l.admin.LedgerID(), key.Tenant, key.ID, typ, overlapUntil)
	if err != nil {
		return err
	}
	agent, err := l.agentOf(signer)
	if err != nil {
		return err
	}
	if err := s.declareException(ctx, l, agent); err != nil {
		return err
	}
	if err := change.Submit(ctx, change.SignedBy(agent), registry.KindRotate, nhi.ID{}, body); err != nil {
		return err
	}
	s.Log("Replaced the %s.", strings.Replace(key.String(), "service", "gateway", 1))
	return nil
}

// declareException gives the reason for replacing a tenant's key under the rule of two admins. No
// passkey can confirm that change, so it needs no --emergency.
func (s rotation) declareException(ctx context.Context, l *leaderConn, signer *creto.Agent) error {
	if signer.Tenant().IsZero() {
		return nil
	}
	declared, err := tenant.DeclareException(ctx, l.client, signer, cmp.Or(s.Emergency, "creto setup replaces the keys of the recovery file"))
	if declared && err == nil {
		s.Log("Only the authority's key can replace the next key, so the control record lists that as an exception to the rule of two admins.")
	}
	return err
}

// keyID returns nil for a damaged key.
func keyID(key keyfile.Key) []byte {
	private, err := key.Private()
	if err != nil {
		return nil
	}
	id := private.Public().ID()
	return id[:]
}

// agentOf returns a signer for a key from the recovery file.
func (l *leaderConn) agentOf(key keyfile.Key) (*creto.Agent, error) {
	private, err := key.Private()
	if err != nil {
		return nil, err
	}
	return creto.NewAgent(creto.AgentConfig{Client: l.client, Tenant: key.Tenant, ID: key.ID, Signer: private, LedgerID: l.admin.LedgerID()})
}

// submit signs an event with a key from the recovery file.
func (l *leaderConn) submit(ctx context.Context, key keyfile.Key, kind string, body interface{ Encode() ([]byte, error) }) error {
	signer, err := l.agentOf(key)
	if err != nil {
		return err
	}
	return change.Submit(ctx, change.SignedBy(signer), kind, nhi.ID{}, body)
}

// revokeGatewayKeys ends the overlap of the gateway's retired keys. What they have signed stays valid.
func (s rotation) revokeGatewayKeys(ctx context.Context) error {
	r := s.recovery
	return s.atLeader(ctx, "a leader", func(l *leaderConn) error {
		for _, old := range r.KeysOf(r.Gateway)[1:] {
			key, err := cretov1.NewIdentityServiceClient(l.client).GetKey(ctx, &cretov1.GetKeyRequest{Tenant: r.Tenant[:], KeyId: keyID(old)})
			if creto.NotFound(err) || key.GetRevokedIndex() != 0 {
				continue
			} else if err != nil {
				return err
			}
			body := &registry.StatusBody{ID: old.ID, Key: nhi.Digest(keyID(old)), Reason: "superseded"}
			if err := l.submit(ctx, r.Authority, registry.KindRevoke, body); err != nil {
				return fmt.Errorf("revoke the gateway's old key: %w", err)
			}
		}
		return nil
	})
}

// rewrap makes the file's key-encryption key current, and waits until it wraps every record key. Every
// node must hold it.
func (s rotation) rewrap(ctx context.Context) error {
	if !s.File.OwnsKEK() {
		return nil
	}
	kek, err := keyring.NewFileKEK(s.recovery.KEK, rand.Reader)
	if err != nil {
		return err
	}
	for reported := time.Now(); ; {
		var st *cretov1.GetKeyEncryptionResponse
		err := s.atLeader(ctx, "a leader", func(l *leaderConn) (err error) {
			st, err = cretov1.NewRetentionServiceClient(l.client).GetKeyEncryption(ctx, &cretov1.GetKeyEncryptionRequest{})
			if err != nil || st.GetRotated() && st.GetCurrent() == kek.ID().String() {
				return err
			}
			st = nil
			return l.submit(ctx, s.recovery.Admins[0], ledger.KindKEKRotate, &ledger.KEKBody{KEK: kek.ID()})
		})
		switch {
		case err != nil:
			return fmt.Errorf("replace the key-encryption key: %w", err)
		case st.GetDone() && st.GetFailed() > 0:
			// The nodes held the old keys for this, so keeping those on them would open nothing more.
			s.Print("warning: record keys that none of the nodes' key-encryption keys opens: %d. They were left as they are.", st.GetFailed())
			return nil
		case st.GetDone():
			return nil
		case time.Since(reported) > 15*time.Second:
			reported = time.Now()
			s.Log("Moving record keys to the new key-encryption key: %d so far.", st.GetRewrapped())
		}
		if err := ctxtime.Sleep(ctx, 500*time.Millisecond); err != nil {
			return err
		}
	}
}
