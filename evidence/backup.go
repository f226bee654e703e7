//go:build !js

package evidence

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

const backupMagic = backup.Magic

// kindBackup is what `creto verify` calls a backup.
const kindBackup verify.FileKind = "backup"

// verifyBackup checks a backup and what it rests on: the node's key and the checkpoint, by the trust file.
func verifyBackup(in io.Reader, t *verify.Trust, o verify.Options) (*verify.Report, error) {
	r := &verify.Report{Kind: kindBackup, Steps: []verify.Step{}, Statement: []string{}, NotProved: []string{}, Keys: []verify.KeyUse{}}
	ok := func(name, format string, args ...any) {
		r.Steps = append(r.Steps, verify.Step{Name: name, OK: true, Detail: fmt.Sprintf(format, args...)})
	}
	fail := func(step string, class verify.FailureClass, code int, advice string, err error) (*verify.Report, error) {
		f := &verify.Failure{Step: step, Class: class, ExitCode: code, Detail: err.Error(), Advice: advice, Err: err}
		// Rows are decoded before the checksum is known, so their other errors are more likely damage.
		if errors.Is(err, canon.UnknownField) || errors.Is(err, nhi.ErrVersion) || errors.Is(err, nhi.ErrUnknownSuite) ||
			errors.Is(err, fips.ErrUnavailable) {
			f.MarkNewer()
		}
		r.Steps = append(r.Steps, verify.Step{Name: step, Detail: f.Detail})
		r.OK, r.Statement, r.Failure = false, []string{}, f
		return r, f
	}
	const keepEvidence = "keep the file, the trust file and this report as evidence, and take a backup from another node"
	b, err := backup.Read(in, nil)
	switch {
	case errors.Is(err, backup.ErrContradicts):
		return fail("heads", verify.ClassTampering, verify.ExitInclusion, keepEvidence, err)
	case err != nil:
		return fail("file", verify.ClassDamaged, verify.ExitMalformed, "the file was changed after it was written, or is truncated: use another copy", err)
	}
	ok("file", "%d rows in %d frames, matching the manifest", b.Manifest.Rows, b.Manifest.Frames)
	if b.LedgerID != t.LedgerID {
		return fail("ledger", verify.ClassTrust, verify.ExitUntrusted, "use the trust file of that ledger", fmt.Errorf("the backup is for ledger %x, but the trust file is for ledger %x", b.LedgerID[:8], t.LedgerID[:8]))
	}
	ok("ledger", "the backup is for ledger %x", b.LedgerID[:8])
	if o.Expect != (verify.Expect{}) {
		return fail("asked", verify.ClassMismatch, verify.ExitInclusion, "ask for an event proof or a completeness file", errors.New("the file is a backup of a whole ledger"))
	}
	id, err := b.Key()
	if err != nil {
		return fail("signature", verify.ClassMalformed, verify.ExitMalformed, "use another copy", err)
	}
	known := false
	for _, k := range t.Receipts {
		known = known || k.Node == b.Node && k.Key == id
	}
	if !known {
		return fail("signature", verify.ClassTrust, verify.ExitUntrusted, "get the latest trust file; if the node has been removed, use a trust file from the time of the backup",
			fmt.Errorf("the backup is signed by node %s with key %x, which is not in the trust file", b.Node, id[:8]))
	}
	ok("signature", "signed by node %s", b.Node)
	r.Keys = append(r.Keys, verify.KeyUse{Role: "node", Name: b.Node.String(), ID: hex.EncodeToString(id[:]), Time: time.Unix(0, b.Created).UTC().Format(time.RFC3339)})
	r.AsOf, r.Epoch = time.Unix(0, b.Time).UTC().Format(time.RFC3339Nano), b.Epoch
	if b.Content == backup.Keyring {
		r.OK = true
		r.Statement = []string{fmt.Sprintf("This is the keyring of the ledger as of Raft index %d, with %d record keys.", b.Index, b.Manifest.Rows)}
		r.NotProved = []string{"That the key-encryption key can decrypt the record keys."}
		return r, nil
	}
	r.Test = b.Genesis.Test
	ok("heads", "%d leaves in %d logs match their tree heads and the spine at epoch %d", b.Leaves, b.Logs, b.Epoch)
	if len(b.Checkpoint) == 0 {
		r.Steps = append(r.Steps, verify.Step{Name: "checkpoint", OK: true, Skipped: true, Detail: "no checkpoint had been published"})
	} else {
		rep, err := verify.VerifyCheckpoint(bytes.Clone(b.Checkpoint), t, verify.Options{Now: o.Now})
		if err != nil {
			f, _ := errors.AsType[*verify.Failure](err)
			if f == nil {
				f = &verify.Failure{Class: verify.ClassTrust, ExitCode: verify.ExitUntrusted}
			}
			return fail("checkpoint", f.Class, f.ExitCode, f.Advice, err)
		}
		r.Keys = append(r.Keys, rep.Keys...)
		ok("checkpoint", "the spine matches the published checkpoint of size %d, which the trusted keys have signed", b.CheckpointSize)
		r.Statement = append(r.Statement, fmt.Sprintf("Everything up to epoch %d is what the cluster published.", b.CheckpointSize))
	}
	r.OK = true
	r.Statement = append([]string{fmt.Sprintf("This is the state of the ledger on node %s at Raft index %d (state hash %x).", b.Node, b.Index, b.StateHash[:8])}, r.Statement...)
	if b.Pruned > 0 {
		r.NotProved = append(r.NotProved, fmt.Sprintf("The roots of %d pruned tenant logs. Only the node's signature covers them.", b.Pruned))
		if b.Active >= level.Archive {
			r.NotProved = append(r.NotProved, "That the archive is intact. A log also counts as pruned once events have left the nodes, and only the archive has those.")
		}
	}
	r.NotProved = append(r.NotProved, "That the remaining state follows from the leaves. Restore the backup or compare another replica's state hash to check that.",
		"That nothing was committed after the backup.")
	return r, nil
}
