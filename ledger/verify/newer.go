package verify

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// MaxFeatureLevel is the highest feature level whose content this package can interpret.
const MaxFeatureLevel = 9

// ErrNewerVersion is matched by the error for a file or event that a newer release wrote. Nothing
// was verified, but the failure is no evidence of tampering.
var ErrNewerVersion = errors.New("needs a newer version of Creto")

const newerAdvice = "this file needs a newer version of Creto; upgrade and verify it again. " +
	"If the latest version also rejects it, the file is damaged or invalid"

const fipsAdvice = "the FIPS build cannot check this file; verify it with the ordinary build"

// IsNewerFormat reports whether a decoder failed on a version, field or signature suite that this
// release does not know, or that the FIPS build refuses.
func IsNewerFormat(err error) bool {
	return slices.ContainsFunc([]error{ErrNewerVersion, canon.UnknownField, nhi.ErrVersion, nhi.ErrUnknownSuite, errUnknownKey, errRange, fips.ErrUnavailable},
		func(cause error) bool { return errors.Is(err, cause) })
}

// FromNewerCluster reports whether a verified checkpoint shows a feature level above MaxFeatureLevel.
// Such a cluster can record content and follow rules that this release does not know.
func (r *Report) FromNewerCluster() bool { return r.FeatureLevel > MaxFeatureLevel }

// MarkNewer changes f into the failure of a file that needs a newer version: it has ClassMalformed
// and ExitMalformed, and matches ErrNewerVersion.
func (f *Failure) MarkNewer() {
	f.Class, f.ExitCode, f.Advice = ClassMalformed, ExitMalformed, newerAdvice
	if errors.Is(f.Err, fips.ErrUnavailable) {
		f.Advice = fipsAdvice
	}
	f.Err = newerError{cmp.Or(f.Err, ErrNewerVersion)}
}

// newerError matches ErrNewerVersion and keeps the text of its cause.
type newerError struct{ error }

func (e newerError) Unwrap() []error { return []error{e.error, ErrNewerVersion} }

// unknownError marks content that matches its digest but cannot be decoded. If its leaf is in the
// log, it needs a newer version at every feature level. It hides its cause, which must not match
// ErrNewerVersion before then.
type unknownError struct{ error }

// levelError marks a failure that only a newer cluster can explain: a broken rule, or an unknown
// value that no digest covers.
type levelError struct{ error }

func (e levelError) Unwrap() error { return e.error }

// needsNewerVersion reports whether err, about a leaf in a log of this level, needs a newer version.
func needsNewerVersion(err error, level uint64) bool {
	_, unknown := errors.AsType[unknownError](err)
	_, ifNewer := errors.AsType[levelError](err)
	return unknown || ifNewer && level > MaxFeatureLevel
}

// hasNewerSuite reports whether neither the key's suite nor its size is known. A key of a known size
// under an unknown suite was relabeled.
func (k *KeyRecord) hasNewerSuite() bool {
	return !slices.ContainsFunc(nhi.Suites(), func(s nhi.Suite) bool { return nhi.Suite(k.Suite) == s || len(k.Public) == s.PublicKeySize() })
}

// failNodeKey fails a receipt or an audit statement whose key cannot be parsed.
func (r *run) failNodeKey(k *KeyRecord, err error) error {
	if k.hasNewerSuite() && !r.damaged {
		return r.fail(StepReceipt, ClassMalformed, ExitMalformed, err)
	}
	return r.fail(StepReceipt, ClassTampering, ExitSignature, err)
}

// explainContent reclassifies the report's failure as needing a newer version if the leaf is in the
// log. If the checkpoint is not trusted, that becomes the failure.
func (r *run) explainContent(p *parsedEvent) {
	s := newRun(KindEvent, r.trust, r.opt) // keeps these steps out of the report
	if s.checkTenantTree(p) != nil || s.checkHead(p.head, p.Head, p.HeadPath, p.spine, p.Tenant) != nil || s.checkSpine(p.spine) != nil {
		return
	}
	if _, err := s.checkNote(p.spine.note, p.spine.leaf.Time); err != nil {
		*r.rep.Failure = *s.rep.Failure
		r.rep.Steps[len(r.rep.Steps)-1] = s.rep.Steps[len(s.rep.Steps)-1]
		return
	}
	r.rep.Failure.MarkNewer()
}

// provesLeaves hashes a leaf that cannot be decoded and all later ones, and reports whether they
// give the root of the end head.
func (c *completeness) provesLeaves(raw []byte) bool {
	for typ := byte(frameLeaf); typ != frameEnd; {
		if typ == frameLeaf && c.tree.Append(LeafHash(raw)) != nil {
			return false
		}
		var err error
		if typ, raw, err = c.frames.next(); err != nil {
			c.damaged, c.ended = true, true
			return false
		}
	}
	c.checkEnd(raw)
	root, err := c.tree.Root()
	return err == nil && root == c.end.head.Root
}

var (
	formatLine = regexp.MustCompile(`^(creto-[a-z-]{1,40}/v[0-9]{1,4}|c2sp\.org/tlog-proof@v[0-9]{1,4})\n`)
	// otherFormats are the current formats that other packages read.
	otherFormats = []string{
		"creto-approval/v1", "creto-backup/v1", "creto-call/v1", "creto-cost/v1", "creto-invoice/v1",
		"creto-control/v1", "creto-control/v2", "creto-control/v3", "creto-message-disclosure/v1", "creto-run/v1", "creto-sandbox/v1",
	}
)

// checkFormat returns an error if a file names a format that VerifyAny does not read.
func checkFormat(file []byte) error {
	var c container
	switch line := formatLine.FindSubmatch(file); {
	case line != nil && slices.Contains(otherFormats, string(line[1])):
		return fmt.Errorf("this verifier cannot check the format %s; use the creto command", line[1])
	case line != nil && string(line[1]) != tlogProofHeader:
		return fmt.Errorf("the format %s %w", line[1], ErrNewerVersion)
	case len(file) < len(containerHead) || file[1] != 1 || file[3] != 2 || string(file[:len(containerHead)]) == containerHead:
		return nil
	}
	// A container starts with its version and its type.
	if err := canon.UnmarshalMax(file, &c, MaxProofFile); errors.Is(err, canon.UnknownField) || err == nil && c.V > 1 {
		return fmt.Errorf("this proof file %w", ErrNewerVersion)
	}
	return nil
}
