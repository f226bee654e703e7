package evidence

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/evidence/message"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/evidence/sandbox"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/verify/verifytest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/test/lane"
)

func TestVerifiersKnowTheSupportedLevel(t *testing.T) {
	lane.Reads(t, "sdk/python")
	if verify.MaxFeatureLevel < level.Supported {
		t.Errorf("verify.MaxFeatureLevel is %d, want %d", verify.MaxFeatureLevel, level.Supported)
	}
	python, err := os.ReadFile("../sdk/python/creto_verify/errors.py")
	check(t, err)
	if want := fmt.Sprintf("\nMAX_FEATURE_LEVEL = %d\n", verify.MaxFeatureLevel); !bytes.Contains(python, []byte(want)) {
		t.Errorf("the Python verifier lacks %q", want)
	}
}

func wantNewer(t *testing.T, name string, file []byte, trust *verify.Trust, want bool) {
	t.Helper()
	res, err := VerifyStream(t.Context(), bytes.NewReader(file), trust, Options{})
	if err == nil || res.Report.OK {
		t.Fatalf("%s: the file verified", name)
	}
	if f := res.Report.Failure; errors.Is(err, verify.ErrNewerVersion) != want || (f.Class == verify.ClassTampering) == want {
		t.Errorf("%s: got %v, want needs a newer version %t and tampering %t", name, err, want, !want)
	}
}

func TestNewerFileFormats(t *testing.T) {
	trust := readTestTrust(t, "cluster-trust.txt")
	for _, f := range formats {
		wantNewer(t, "version of "+f.magic, []byte(f.magic[:len(f.magic)-2]+"9\n"), trust, true)
		if _, err := verify.VerifyAny(bytes.NewReader([]byte(f.magic)), trust, verify.Options{}); errors.Is(err, verify.ErrNewerVersion) {
			t.Errorf("package verify takes the current format %q for a newer one", f.magic)
		}
	}
	section := canon.MustMarshal(map[int]int{99: 1})
	part := func(b []byte) []byte { return slices.Concat([]byte{0, 0, 0, byte(len(b))}, b) }
	for magic, content := range map[string][]byte{
		approval.Magic: section, modelcall.Magic: section, sandbox.Magic: section,
		invoice.ProofMagic: slices.Concat(part([]byte(`{"future":1}`)), part([]byte("{}"))),
		backup.Magic:       slices.Concat([]byte("H"), part(section)),
	} {
		wantNewer(t, "section of "+magic, withChecksum(slices.Concat([]byte(magic), content)), trust, true)
	}
	wantNewer(t, "section of a disclosure", slices.Concat([]byte(message.Magic), section), trust, true)
}

func TestUnknownEventsAtEveryLevel(t *testing.T) {
	for _, at := range []uint64{1, verify.MaxFeatureLevel, verify.MaxFeatureLevel + 1} {
		l, err := verifytest.New("newer", 1)
		check(t, err)
		l.Level = at
		tenant := l.AddTenant()
		agent, err := l.NewAgent()
		check(t, err)
		trust, err := verify.ParseTrust(l.Trust())
		check(t, err)
		prove := func(kind string, body map[int]int, edit func(*verify.EventProof)) []byte {
			payload, err := l.Event(tenant, agent, kind, canon.MustMarshal(body))
			check(t, err)
			envelope, err := nhi.SignEvent(agent.Key, payload)
			check(t, err)
			check(t, l.Append(tenant, agent, envelope, nil, nil))
			check(t, l.Seal())
			p, err := l.EventProof(tenant, len(tenant.Leaves)-1)
			check(t, err)
			if edit != nil {
				edit(p)
			}
			proof, err := p.Encode()
			check(t, err)
			return proof
		}
		inApproval := func(entry approval.Entry) []byte {
			file, err := (&approval.Evidence{Entries: []approval.Entry{entry}}).Encode()
			check(t, err)
			return file
		}
		field := map[int]int{99: 1}
		name := func(s string) string { return fmt.Sprintf("%s at level %d", s, at) }
		wantNewer(t, name("field of a request"), inApproval(approval.Entry{Proof: prove("approval.request", field, nil)}), trust, true)
		wantNewer(t, name("event kind"), inApproval(approval.Entry{Proof: prove("approval.future", field, nil)}), trust, true)
		wantNewer(t, name("field of a receipt"), prove("sandbox.bind", field, nil), trust, true)

		forged := prove("approval.request", field, func(p *verify.EventProof) { p.Head[len(p.Head)-sha256.Size] ^= 1 })
		wantNewer(t, name("request outside the log"), inApproval(approval.Entry{Proof: forged}), trust, false)
		wantNewer(t, name("altered result"), inApproval(approval.Entry{Proof: prove("approval.request", field, nil), Detail: []byte{0xa0}}), trust, false)
	}
}
