package verify

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// MaxAuditBad bounds the leaves that an audit statement names.
const MaxAuditBad = 256

// AuditStatement is what a node says about the signatures of events: it has verified itself that each of those which the epochs From
// to To have sealed, in every log, holds, but for those in Bad and those that are void. It is another statement than a cosignature,
// which says nothing about signatures of events. Canonical CBOR with the integer keys of the tags.
type AuditStatement struct {
	V        uint64       `cbor:"1,keyasint"` // 1
	LedgerID nhi.Digest   `cbor:"2,keyasint"`
	Node     nhi.ID       `cbor:"3,keyasint"`
	From     uint64       `cbor:"4,keyasint"` // first epoch; 1: from the beginning
	To       uint64       `cbor:"5,keyasint"` // last epoch
	Root     nhi.Digest   `cbor:"6,keyasint"` // of the spine at size To
	Leaves   uint64       `cbor:"7,keyasint"` // signed leaves in those epochs
	Void     uint64       `cbor:"8,keyasint"` // of them, leaves whose signature does not hold and that a later leaf voids
	Bad      []AuditedBad `cbor:"9,keyasint,omitempty"`
	Time     int64        `cbor:"10,keyasint"` // the node's clock, Unix nanoseconds
}

// AuditedBad names a leaf whose signature does not hold, and that is not void.
type AuditedBad struct {
	Tenant nhi.ID `cbor:"1,keyasint"` // zero: the system log
	Index  uint64 `cbor:"2,keyasint"`
}

// AuditFile is the content of an audit file: a statement under the key with which the node also signs receipts.
type AuditFile struct {
	Statement []byte    `cbor:"1,keyasint"` // an encoded AuditStatement
	Key       KeyRecord `cbor:"2,keyasint"`
	Signature []byte    `cbor:"3,keyasint"` // over Statement, context nhi.CtxAudit
	// Path ties the statement to the checkpoint of an export, whose size is another than the statement's last epoch: from the
	// smaller of the two trees to the larger one, as VerifyConsistency takes it. Nothing authenticates it by itself.
	Path []nhi.Digest `cbor:"4,keyasint,omitempty"`
}

// MaxAudits bounds the audit statements that one verification takes.
const MaxAudits = 64

func (s *AuditStatement) check() error {
	switch {
	case s.V != 1:
		return fmt.Errorf("audit statement of version %d", s.V)
	case s.From == 0 || s.To < s.From || s.To > MaxTreeSize || s.Leaves > MaxTreeSize:
		return fmt.Errorf("audit statement of epochs %d to %d", s.From, s.To)
	case len(s.Bad) > MaxAuditBad || s.Void > s.Leaves || uint64(len(s.Bad)) > s.Leaves:
		return errors.New("audit statement has inconsistent counts")
	}
	return nil
}

// SignAudit returns the bytes of the audit file of a statement.
func SignAudit(signer nhi.Signer, s *AuditStatement) ([]byte, error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	body, err := canon.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("encode audit statement: %w", err)
	}
	sig, err := signer.Sign(nhi.CtxAudit, body)
	if err != nil {
		return nil, fmt.Errorf("sign audit statement: %w", err)
	}
	pk := signer.Public()
	return (&AuditFile{Statement: body, Key: KeyRecord{uint8(pk.Suite()), pk.Bytes()}, Signature: sig}).Encode()
}

// Encode returns the bytes of the .creto-proof file.
func (p *AuditFile) Encode() ([]byte, error) { return encodeContainer(KindAudit, p) }

// DecodeAuditFile decodes an audit file and its statement. It verifies nothing but the file's checksum.
func DecodeAuditFile(b []byte) (*AuditFile, *AuditStatement, error) {
	r := newRun(KindAudit, nil, Options{})
	p, s, err := r.parseAudit(b)
	if err == nil && r.damaged {
		err = errors.New("checksum does not match")
	}
	if err != nil {
		return nil, nil, fmt.Errorf("decode audit file: %w", err)
	}
	return p, s, nil
}

// VerifyAuditFile verifies an audit file against a trust file, which names the node's key as that of its receipts. A statement that
// names leaves whose signatures do not hold ends in a *Failure of step StepSignature and exit code ExitSignature. The report is never
// nil.
func VerifyAuditFile(file []byte, t *Trust, o Options) (*Report, error) {
	r := newRun(KindAudit, t, o)
	if err := r.audit(file); err != nil {
		return r.failed(err)
	}
	return r.finish(), nil
}

func (r *run) audit(file []byte) error {
	_, s, err := r.readAudit(file)
	if err != nil {
		return err
	}
	r.proves("audited: node %s states that it verified the signatures of all %s in epochs %d to %d, under spine root %x",
		s.Node, counted(s.Leaves, "signed leaf", "signed leaves"), s.From, s.To, s.Root)
	r.doesNotProve(
		"that the node really performed the audit: this is a single node's statement",
		fmt.Sprintf("anything before epoch %d or after epoch %d", s.From, s.To),
		"that the head of the last epoch was published: compare its root with a checkpoint",
	)
	return nil
}

// readAudit is every step of an audit file.
func (r *run) readAudit(file []byte) (*AuditFile, *AuditStatement, error) {
	p, s, err := r.parseAudit(file)
	if err != nil {
		return nil, nil, err
	}
	if err := r.checkLedger(s.LedgerID); err != nil {
		return nil, nil, err
	}
	if x := r.opt.Expect; x.Tenant != nil || x.Index != nil || x.From != nil || x.To != nil {
		return nil, nil, r.fail(StepAsked, ClassMismatch, ExitInclusion, errors.New("the file is about the signatures of a whole ledger"))
	}
	if err := r.checkAuditKey(p, s); err != nil {
		return nil, nil, err
	}
	if r.damaged {
		return nil, nil, r.fail(StepIntegrity, ClassDamaged, ExitMalformed, errors.New("the file's checksum does not match its content"))
	}
	r.ok(StepIntegrity, "the checksum matches")
	r.rep.AsOf, r.rep.Epoch = formatTime(s.Time), s.To
	if err := r.checkAge(s.Time); err != nil {
		return nil, nil, err
	}
	if len(s.Bad) > 0 {
		return nil, nil, r.fail(StepSignature, ClassTampering, ExitSignature, fmt.Errorf("node %s found %s with an invalid signature and not voided, first leaf %d of %s",
			s.Node, counted(uint64(len(s.Bad)), "leaf", "leaves"), s.Bad[0].Index, logOf(s.Bad[0].Tenant)))
	}
	r.ok(StepSignature, "%s, of which %d are void", counted(s.Leaves, "signed leaf", "signed leaves"), s.Void)
	return p, s, nil
}

func (r *run) parseAudit(file []byte) (*AuditFile, *AuditStatement, error) {
	c, intact, err := decodeContainer(file)
	if err != nil {
		return nil, nil, r.fail(StepFile, ClassMalformed, ExitMalformed, err)
	}
	r.damaged = !intact
	malformed := func(err error) error {
		class := ClassMalformed
		if r.damaged {
			class = ClassDamaged
		}
		return r.fail(StepFile, class, ExitMalformed, err)
	}
	if c.Type != string(KindAudit) {
		return nil, nil, malformed(fmt.Errorf("the file is of kind %q", clip(c.Type)))
	}
	p, s := new(AuditFile), new(AuditStatement)
	if err := canon.UnmarshalMax(c.Body, p, MaxProofFile); err != nil {
		return nil, nil, malformed(fmt.Errorf("decode audit file: %w", err))
	}
	if err := canon.UnmarshalMax(p.Statement, s, MaxProofFile); err != nil {
		return nil, nil, malformed(fmt.Errorf("decode audit statement: %w", err))
	}
	if err := s.check(); err != nil {
		return nil, nil, malformed(err)
	}
	r.ok(StepFile, "an audit statement of %d bytes", len(file))
	return p, s, nil
}

// checkAuditKey holds the signature against the key that the trust file names for the node's receipts.
func (r *run) checkAuditKey(p *AuditFile, s *AuditStatement) error {
	pk, err := nhi.ParsePublicKey(nhi.Suite(p.Key.Suite), p.Key.Public)
	if err != nil {
		return r.failNodeKey(&p.Key, err)
	}
	if err := r.requireReceiptKey(s.Node, pk.ID()); err != nil {
		return err
	}
	if err := pk.Verify(nhi.CtxAudit, p.Statement, p.Signature); err != nil {
		return r.fail(StepReceipt, ClassTampering, ExitSignature, fmt.Errorf("%w: statement of node %s", ErrSignature, s.Node))
	}
	r.rep.Keys = append(r.rep.Keys, KeyUse{Role: "node", Name: s.Node.String(), ID: pk.ID().String()})
	r.ok(StepReceipt, "signed by node %s", s.Node)
	return nil
}
