package container

import (
	"errors"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/canon"
)

// Step is one check of a verification.
type Step struct {
	Name string
	// Check returns a description of what it verified, or an error. A *verify.Failure keeps its
	// class, exit code and advice. Any other error, except that of Skip, is reported as tampering.
	// Content that cannot be decoded needs a newer version instead, so prove it before decoding it.
	Check func() (detail string, err error)
}

type skipError string

func (e skipError) Error() string { return string(e) }

// Skip returns the error with which a step reports that it has nothing to check.
func Skip(reason string) error { return skipError(reason) }

// ClassIncomplete is the failure of a file that an earlier release could not assemble completely.
const ClassIncomplete verify.FailureClass = "incomplete"

type uninterpretedError struct{ error }

func (e uninterpretedError) Unwrap() []error { return []error{e.error, verify.ErrNewerVersion} }

// Uninterpreted marks an error about content that is proven to be what the cluster recorded, but
// cannot be decoded. It needs a newer version at every feature level. Uninterpreted returns nil for nil.
func Uninterpreted(err error) error {
	if err == nil {
		return nil
	}
	return uninterpretedError{err}
}

type ruleError struct{ error }

func (e ruleError) Unwrap() error { return e.error }

// BrokenRule marks an error that only the rules of a newer cluster can explain, such as a cost that
// does not follow from the price book. BrokenRule returns nil for nil.
func BrokenRule(err error) error {
	if err == nil {
		return nil
	}
	return ruleError{err}
}

// ExplainEntry returns the error for an entry that failed to decode before its proof was verified.
// It verifies the proof, so that Run can tell an entry of a newer release from an altered one.
func ExplainEntry(proof []byte, t *verify.Trust, err error) error {
	_, failure := verify.VerifyEventProof(proof, t, verify.Options{})
	switch {
	case failure == nil:
		return err
	case errors.Is(failure, verify.ErrNewerVersion), errors.Is(err, verify.ErrNewerVersion):
		return failure
	}
	return errors.New(err.Error()) // the content is not proven, so its decoder's error says nothing
}

// needsNewerVersion reports whether a step failed on something that only a newer release knows.
func needsNewerVersion(report *verify.Report, f *verify.Failure) bool {
	_, undecoded := errors.AsType[*canon.Error](f)
	_, brokenRule := errors.AsType[ruleError](f)
	if f.Class == verify.ClassMalformed {
		return verify.IsNewerFormat(f) || brokenRule && report.FromNewerCluster()
	}
	// A failure that has a step comes from an event proof, which has classified it.
	return f.Step == "" && (undecoded || errors.Is(f, verify.ErrNewerVersion) || brokenRule && report.FromNewerCluster())
}

// Fail returns the error with which a step reports a failure of a specific class.
func Fail(class verify.FailureClass, err error, advice string) *verify.Failure {
	return &verify.Failure{Class: class, ExitCode: verify.ExitMalformed, Detail: err.Error(), Advice: advice, Err: err}
}

// NewReport returns a report without steps. Its lists are empty, so that JSON has no null.
func NewReport(kind verify.FileKind) *verify.Report {
	return &verify.Report{
		Kind: kind, AsOf: "unknown", Steps: []verify.Step{}, Statement: []string{}, NotProved: []string{}, Keys: []verify.KeyUse{},
	}
}

// Run runs the steps in order and records them in the report. It stops at the first one that fails
// and returns its *verify.Failure. Otherwise it marks the report as OK.
func Run(report *verify.Report, steps []Step) error {
	for _, step := range steps {
		detail, err := step.Check()
		if reason, ok := errors.AsType[skipError](err); ok {
			report.Steps = append(report.Steps, verify.Step{Name: step.Name, OK: true, Skipped: true, Detail: string(reason)})
			continue
		}
		if err != nil {
			f, ok := errors.AsType[*verify.Failure](err)
			if !ok {
				f = Fail(verify.ClassTampering, err, "keep the file, download the evidence again, and tell the operator if that fails too")
			}
			if needsNewerVersion(report, f) {
				f.MarkNewer()
			}
			f.Step = step.Name
			report.Steps, report.Failure = append(report.Steps, verify.Step{Name: step.Name, Detail: f.Detail}), f
			return f
		}
		report.Steps = append(report.Steps, verify.Step{Name: step.Name, OK: true, Detail: detail})
	}
	report.OK = true
	return nil
}

// AddKey lists a key in the report, unless the report already has it.
func AddKey(report *verify.Report, key verify.KeyUse) {
	if !slices.ContainsFunc(report.Keys, func(have verify.KeyUse) bool { return have.ID == key.ID }) {
		report.Keys = append(report.Keys, key)
	}
}
