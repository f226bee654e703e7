package container

import (
	"errors"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
)

// Step is one check of a verification.
type Step struct {
	Name string
	// Check returns a description of what it verified, or an error. A *verify.Failure keeps its
	// class, exit code and advice. Any other error, except that of Skip, is reported as tampering.
	Check func() (detail string, err error)
}

type skipError string

func (e skipError) Error() string { return string(e) }

// Skip returns the error with which a step reports that it has nothing to check.
func Skip(reason string) error { return skipError(reason) }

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
