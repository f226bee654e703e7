package archivecopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
)

const (
	stepObjects = "objects"
	maxListed   = 50 // problems in a report
)

// Is reports whether a directory has objects of an archive.
func Is(dir string) bool { return len(findSegments(os.DirFS(dir))) > 0 }

// Enclosing returns the tenant's directory if a path is an object or a day of an archive, or else "".
func Enclosing(name string) string {
	name, err := filepath.Abs(name)
	if err != nil {
		return ""
	}
	if base, _, _ := strings.Cut(filepath.Base(name), "."); segment.NamePattern.MatchString(filepath.Base(filepath.Dir(name)) + "/" + base) {
		return filepath.Dir(filepath.Dir(name))
	}
	entries, _ := os.ReadDir(name)
	for _, e := range entries {
		if base, _, _ := strings.Cut(e.Name(), "."); segment.NamePattern.MatchString(filepath.Base(name) + "/" + base) {
			return filepath.Dir(name)
		}
	}
	return ""
}

// Verify checks every object in a copy of an archive. If one is missing or changed, the error is a
// *verify.Failure and the result's report names them.
func Verify(ctx context.Context, dir string, trust *verify.Trust, o evidence.Options) (evidence.Result, error) {
	r := &verify.Report{Kind: "archive", AsOf: "unknown", Steps: []verify.Step{}, Statement: []string{}, NotProved: []string{}, Keys: []verify.KeyUse{}}
	root := os.DirFS(dir)
	found := findSegments(root)
	var done, total uint64
	for _, names := range found {
		total += uint64(len(names))
	}
	var problems []problem
	tenants := 0
	for _, tenantDir := range slices.Sorted(maps.Keys(found)) {
		c := &tenantCopy{root: root, dir: tenantDir, trust: trust, segments: make(map[string]*scanned)}
		for _, name := range found[tenantDir] {
			if c.segments[name] = c.scan(ctx, name); ctx.Err() != nil {
				return evidence.Result{}, ctx.Err()
			}
			if done++; o.Progress != nil {
				o.Progress(done, total)
			}
		}
		h := c.follow()
		if h.newest != nil {
			if want := o.Expect.Tenant; want != nil && *want != h.newest.tenant {
				continue
			}
			c.describe(r, h, o.Options)
		}
		tenants++
		for _, p := range h.problems {
			problems = append(problems, problem{path.Join(tenantDir, p.object), p.err})
		}
	}
	switch x := o.Expect; {
	case x.Index != nil || x.From != nil || x.To != nil:
		r.Failure = mismatch("an archive is verified as a whole, not for an index or a period")
	case tenants == 0:
		r.Failure = mismatch("the archive has no objects of that tenant")
	case len(problems) > 0:
		r.Failure = listProblems(r, problems)
	default:
		r.OK = true
		r.NotProved = append(r.NotProved,
			"That this copy is current. It cannot show that a whole tenant or all newer segments were left out; compare its last index with creto retention show.",
			"Who signed each event. The signatures are those that the log recorded; an event's proof checks one against its key.")
		return evidence.Result{Report: r}, nil
	}
	r.Statement = []string{}
	return evidence.Result{Report: r}, r.Failure
}

// describe adds a tenant's history to the report. The newest manifest gives the keys and the age.
func (c *tenantCopy) describe(r *verify.Report, h *history, o verify.Options) {
	s := h.newest
	m, err := c.manifest(s.Name)
	var proved *verify.Report
	if err == nil {
		proved, err = verify.VerifyEventProof(m.Proof, c.trust, verify.Options{Now: o.Now, MaxAge: o.MaxAge})
	}
	if err != nil {
		h.problems = append(h.problems, problem{s.ManifestName(), err})
		return
	}
	if proved.Epoch > r.Epoch {
		r.AsOf, r.Epoch, r.Test, r.Keys = proved.AsOf, proved.Epoch, proved.Test, proved.Keys
	}
	if len(h.problems) == 0 {
		detail := fmt.Sprintf("tenant %s: segments %d, events %d, objects deleted by retention %d", s.tenant, h.segments, h.events, h.expired)
		r.Steps = append(r.Steps, verify.Step{Name: stepObjects, OK: true, Detail: detail})
	}
	r.Statement = append(r.Statement, fmt.Sprintf("The copy has every event of tenant %s before index %d (through %s) unchanged, except those that retention removed.",
		s.tenant, s.To, time.Unix(0, s.Last).UTC().Format(time.RFC3339)))
	for _, name := range h.abandoned[:min(len(h.abandoned), maxListed)] {
		r.NotProved = append(r.NotProved, fmt.Sprintf("The objects %s.*, which are not part of that history. A restore leaves such objects behind.", path.Join(c.dir, name)))
	}
}

func mismatch(detail string) *verify.Failure {
	return &verify.Failure{
		Step: verify.StepAsked, Class: verify.ClassMismatch, ExitCode: verify.ExitInclusion, Detail: detail, Err: errors.New(detail),
		Advice: "check --tenant, and omit --index, --from and --to",
	}
}

// listProblems adds a failed step for each problem, and returns the failure of the first.
func listProblems(r *verify.Report, problems []problem) *verify.Failure {
	// Accepted losses come last, so that they never hide a new problem.
	problems = slices.Concat(
		slices.DeleteFunc(slices.Clone(problems), func(p problem) bool { return isLost(p.err) }),
		slices.DeleteFunc(slices.Clone(problems), func(p problem) bool { return !isLost(p.err) }))
	describe := func(p problem) string {
		if f, ok := errors.AsType[*verify.Failure](p.err); ok {
			return fmt.Sprintf("object %s: %s", p.object, f.Detail)
		}
		return fmt.Sprintf("object %s: %v", p.object, p.err)
	}
	for _, p := range problems[:min(len(problems), maxListed)] {
		r.Steps = append(r.Steps, verify.Step{Name: stepObjects, Detail: describe(p)})
	}
	first := problems[0]
	f := &verify.Failure{
		Class: verify.ClassDamaged, ExitCode: verify.ExitMalformed,
		Advice: "copy the objects again; if the bucket lacks them too, tell the operator, who can restore them from a replica or an earlier version",
	}
	if errors.Is(first.err, errMissing) {
		f.Class = evidence.ClassMissingObject
	}
	if isLost(first.err) {
		f.Advice = "this copy cannot prove the lost objects' events; the verifier found no other problem"
	}
	if proof, ok := errors.AsType[*verify.Failure](first.err); ok {
		*f = *proof
	}
	f.Step, f.Detail, f.Err = stepObjects, describe(first), first.err
	if len(problems) > 1 {
		f.Detail += fmt.Sprintf(" (and %d more)", len(problems)-1)
	}
	return f
}
