package messaging_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/messaging/messagingtest"
)

// contains reports whether data has the marker as text, in hex or in base64 at any alignment.
func contains(data []byte, marker string) bool {
	forms := []string{marker, hex.EncodeToString([]byte(marker))}
	for skip := range 3 {
		rest := marker[skip:]
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(rest[:len(rest)/3*3])))
	}
	return slices.ContainsFunc(forms, func(form string) bool { return bytes.Contains(data, []byte(form)) })
}

// filesWith returns the files at or below root that contain each marker.
func filesWith(t *testing.T, root string, markers ...string) map[string][]string {
	t.Helper()
	found := make(map[string][]string)
	check(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		data = bytes.TrimRight(data, "\x00") // Raft log segments are preallocated
		for _, marker := range markers {
			if contains(data, marker) {
				found[marker] = append(found[marker], path)
			}
		}
		return err
	}))
	return found
}

// backUp writes a backup and its keyring to a new directory.
func backUp(t *testing.T, c *messagingtest.Cluster) (backup, keyring string) {
	t.Helper()
	check(t, c.Settle(t.Context()))
	dir := t.TempDir()
	backup, keyring = filepath.Join(dir, "b.creto-backup"), filepath.Join(dir, "b.creto-keyring")
	_, err := c.CLI(t.Context(), append([]string{"cluster", "backup", "--out", backup, "--keyring", keyring}, c.Operator(0)...)...)
	check(t, err)
	return backup, keyring
}

func TestMessaging11ClusterNeverHasPlaintext(t *testing.T) {
	lane.E2E(t)
	c := messagingtest.Start(t, cluster.Options{Edit: func(cfg *datadir.Config) { cfg.Log.Level = "debug" }})
	tenant := c.Tenant(t)
	alice, bob := newUser(t, tenant), newUser(t, tenant)
	secret, inEvent, inAddendum := rand.Text(), rand.Text(), rand.Text()
	content, options := []byte("the code is "+secret), mailbox.SendOptions{ContentType: "text/" + secret}

	// The secret is in a handshake message, a reply, a pending message and a refused one.
	first := alice.sendMany(t, bob, 1, content, options)[0]
	bob.expect(t, string(content))
	bob.sendMany(t, alice, 1, content, options)
	alice.expect(t, string(content))
	alice.sendMany(t, bob, 1, content, options)
	policy := fmt.Sprintf(`%s@id(%q) forbid (principal, action == Action::"message.send", resource);`, authz.DefaultHard, inEvent)
	check(t, tenant.Do(t.Context(), oversight.Publish, &oversight.PublishBody{Hard: policy}))
	if _, err := alice.box.Send(t.Context(), bob.ID, content, options); mailbox.Code(err) != verify.OutcomeDenied.String() {
		t.Fatalf("got %v, want a denial", err)
	}
	_, err := alice.Agent.Agent.Do(t.Context(), meter.Usage, cluster.Usage("tokens", 1), creto.WithAddendum([]byte(inAddendum)))
	check(t, err)

	var unsealed [][]byte
	for _, e := range events(t, tenant, "") {
		if contains(e.GetPayload(), secret) || contains(e.GetDetail(), secret) {
			t.Errorf("event %d contains the plaintext", e.GetIndex())
		}
		for _, a := range addenda(t, tenant, e.GetIndex()) {
			unsealed = append(unsealed, a.GetData())
		}
	}
	if all := slices.Concat(unsealed...); len(unsealed) != 4 || contains(all, secret) || !contains(all, inAddendum) {
		t.Errorf("%d addenda: found the plaintext: %t; found the control: %t", len(unsealed), contains(all, secret), contains(all, inAddendum))
	}
	var disclosures [][]byte
	for _, party := range []*user{alice, bob} {
		file, err := party.box.Disclose(t.Context(), first.ID, content)
		check(t, err)
		disclosures = append(disclosures, file)
	}
	backup, _ := backUp(t, c)
	check(t, c.Stop())

	// Each place has a control, which shows that the search can find text there.
	controls := map[string]string{filepath.Dir(backup): inEvent}
	for _, n := range c.Nodes {
		controls[n.Dir], controls[n.Log] = inEvent, n.ID.String()
	}
	for root, control := range controls {
		if found := filesWith(t, root, secret, control); len(found[secret]) > 0 || len(found[control]) == 0 {
			t.Errorf("%s: found the plaintext in %q and the control in %q", root, found[secret], found[control])
		}
	}

	// The cluster has stopped, so verification is offline.
	for _, file := range disclosures {
		d, err := mailbox.VerifyDisclosure(file, tenant.Trust, verify.Options{})
		check(t, err)
		if d.ID != first.ID || d.From != alice.ID || d.To != bob.ID || !bytes.Equal(d.Content, content) || d.ContentType != options.ContentType {
			t.Errorf("got disclosure %+v, want message %d", d, first.ID)
		}
		for _, part := range [][]byte{content, []byte(options.ContentType), bob.ID[:]} {
			altered := bytes.Clone(file)
			altered[bytes.Index(file, part)+len(part)-1] ^= 1
			if _, err := mailbox.VerifyDisclosure(altered, tenant.Trust, verify.Options{}); err == nil {
				t.Errorf("the disclosure verifies after a change of %q", part)
			}
		}
	}
}

// eraseSubject erases an agent's addenda and waits for the end of the erasure.
func eraseSubject(t *testing.T, tenant *messagingtest.Tenant, subject nhi.ID) error {
	t.Helper()
	body, err := (&ledger.EraseSubjectBody{Subject: subject}).Encode()
	check(t, err)
	r, err := tenant.Authority.Agent.Do(t.Context(), ledger.KindEraseSubject, body)
	if err != nil {
		return err
	}
	messagingtest.Eventually(t, "the erasure", func(ctx context.Context) error {
		e, err := cretov1.NewRetentionServiceClient(tenant.Client).GetErasure(ctx, &cretov1.GetErasureRequest{
			Tenant: tenant.ID[:], Index: r.Index, Consistency: linearizable,
		})
		if err == nil && !e.GetErasure().GetDone() {
			return errors.New("it is running")
		}
		return err
	})
	return nil
}

func TestMessaging12ErasingEitherPartyRemovesCiphertext(t *testing.T) {
	lane.E2E(t)
	for _, party := range []string{"sender", "recipient"} {
		t.Run(party, func(t *testing.T) {
			tenant := messagingtest.Shared(t).Tenant(t)
			alice, bob, carol := newUser(t, tenant), newUser(t, tenant), newUser(t, tenant)
			read := alice.send(t, bob, "read").ID
			bob.expect(t, "read")
			pending := alice.send(t, bob, "pending").ID
			// The unrelated message involves the party that is not erased.
			subject, from, to := alice, carol, bob
			if party == "recipient" {
				subject, from, to = bob, alice, carol
			}
			unrelated := from.send(t, to, "unrelated").ID
			before := charged(t, tenant)
			expectStored := func(want ...uint64) {
				t.Helper()
				for _, id := range []uint64{read, pending, unrelated} {
					if stored := len(addenda(t, tenant, id)) > 0; stored != slices.Contains(want, id) {
						t.Errorf("ciphertext of message %d is stored: %t; want only those of %v", id, stored, want)
					}
				}
			}

			hold := nhi.ID(randomBytes(16))
			check(t, tenant.Do(t.Context(), ledger.KindHoldSet, &ledger.HoldBody{ID: hold, Reason: "case 1"}))
			if err := eraseSubject(t, tenant, subject.ID); mailbox.Code(err) != verify.OutcomeFrozen.String() {
				t.Errorf("erasure under a legal hold: got %v, want outcome %s", err, verify.OutcomeFrozen)
			}
			expectStored(read, pending, unrelated)
			alice.expectState(t, pending, kind.StatePending)

			check(t, tenant.Do(t.Context(), ledger.KindHoldRelease, &ledger.HoldBody{ID: hold}))
			check(t, eraseSubject(t, tenant, subject.ID))
			expectStored(unrelated)
			alice.expectState(t, read, kind.StateAcknowledged)
			alice.expectState(t, pending, kind.StateErased)
			to.expect(t, "unrelated")
			if info, after := bob.info(t), charged(t, tenant); info.Pending != 0 || info.PendingBytes != 0 || after != before {
				t.Errorf("got mailbox %+v and charges %+v, want it empty and %+v", info, after, before)
			}

			for id, content := range map[uint64]string{read: "read", pending: "pending"} {
				proof, err := cretov1.NewLedgerServiceClient(tenant.Client).GetProof(t.Context(), &cretov1.GetProofRequest{Tenant: tenant.ID[:], Index: id, Wait: true})
				check(t, err)
				_, err = verify.VerifyEventProof(proof.GetFile(), tenant.Trust, verify.Options{Now: time.Now()})
				check(t, err)
				file, err := alice.box.Disclose(t.Context(), id, []byte(content))
				check(t, err)
				_, err = mailbox.VerifyDisclosure(file, tenant.Trust, verify.Options{})
				check(t, err)
			}
			alice.send(t, bob, "after the erasure")
			bob.expect(t, "after the erasure")
		})
	}
}
