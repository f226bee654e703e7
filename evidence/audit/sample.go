package audit

import (
	"bytes"
	"container/heap"
	"context"
	"crypto/sha256"
	"encoding/csv"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/ledger/verify"
)

// Extensions of an item's evidence files.
const (
	extProof    = ".creto-proof"
	extApproval = ".creto-approval"
	extCall     = ".creto-call"
	extSandbox  = ".creto-sandbox"
)

// item is a sampled entry.
type item struct {
	key    [sha256.Size]byte
	row    *row
	signed bool
	// The entry belongs to the request, call or sandbox that was opened at subject. The extension of
	// its evidence file is ext, which is empty for other entries.
	ext     string
	subject uint64
}

func (i *item) file(ext string) string { return fmt.Sprintf("items/%d%s", i.row.Index, ext) }

// selection keeps the items with the smallest keys, in a heap with the largest on top.
type selection []*item

func (s selection) Len() int           { return len(s) }
func (s selection) Less(i, j int) bool { return bytes.Compare(s[i].key[:], s[j].key[:]) > 0 }
func (s selection) Swap(i, j int)      { s[i], s[j] = s[j], s[i] }
func (s *selection) Push(x any)        { *s = append(*s, x.(*item)) }

func (s *selection) Pop() any {
	last := (*s)[len(*s)-1]
	*s = (*s)[:len(*s)-1]
	return last
}

func (s *selection) offer(e *entry, r *row, seed string, size int) {
	key := sha256.Sum256([]byte(seed + ":" + r.LeafHash))
	if len(*s) == size {
		if bytes.Compare(key[:], (*s)[0].key[:]) >= 0 {
			return
		}
		heap.Pop(s)
	}
	i := &item{key: key, row: r, signed: !e.system()}
	i.ext, i.subject = subjectOf(e)
	heap.Push(s, i)
}

// subjectOf returns the request, call or sandbox that an entry belongs to. For a decision on several
// requests, it is the first.
func subjectOf(e *entry) (ext string, index uint64) {
	switch {
	case !e.accepted():
		return "", 0
	case e.is("approval.request", "budget.request"):
		return extApproval, e.Index
	case e.is("inference.reserve"):
		return extCall, e.Index
	case e.is("sandbox.create"):
		return extSandbox, e.Index
	case e.payloadMissing():
		return "", 0
	case e.is("approval.decide"):
		if ballots := e.body().at(1).items(); len(ballots) > 0 {
			return extApproval, ballots[0].at(1).uint()
		}
	case e.is("approval.vote", "approval.withdraw", "approval.cancel", "approval.claim", "approval.report", "approval.comment",
		"approval.review", "system.approval.*"):
		return extApproval, e.body().at(1).uint()
	case e.is("inference.settle", "inference.resolve", "system.inference.resolved"):
		return extCall, e.body().at(1).uint()
	case e.is("sandbox.bind", "sandbox.extend", "sandbox.kill", "sandbox.sample", "system.sandbox.gap"):
		return extSandbox, e.body().at(1).uint()
	}
	return "", 0
}

// deriveSample writes population.csv and sample.csv, and verifies each item's evidence.
func (s *source) deriveSample(ctx context.Context, out output, summary *Summary) error {
	m := s.manifest
	var items selection
	if err := s.derivePopulation(ctx, out, summary, func(e *entry, r *row) { items.offer(e, r, m.Seed, m.Size) }); err != nil {
		return err
	}
	slices.SortFunc(items, func(a, b *item) int { return bytes.Compare(a.key[:], b.key[:]) })
	result := &evidence.AuditSample{Seed: m.Seed, Size: m.Size, Items: len(items)}
	summary.Sample = result
	rows := newTable(out, "sample", append([]string{"rank", "selection_key", "evidence"}, m.list(m.Population).columns()...))
	defer rows.finish()
	listed := s.listedEvidence()
	for rank, i := range items {
		if record := i.file(i.ext); listed[record] && !s.dir.has(record) {
			return mismatch(stepItems, fmt.Errorf("%s is missing", record))
		}
		var files []string
		if !m.SelectOnly {
			var err error
			if files, err = s.checkItem(ctx, i, result); err != nil {
				return err
			}
		}
		rows.add(append([]string{strconv.Itoa(rank + 1), hex.EncodeToString(i.key[:]), strings.Join(files, " ")}, i.row.cells()...))
	}
	return nil
}

// listedEvidence returns the files that an existing sample.csv names. It serves only to report a
// missing file by name, because the comparison of sample.csv finds every difference.
func (s *source) listedEvidence() map[string]bool {
	const evidenceColumn, maxSize = 2, 128 << 20
	listed := map[string]bool{}
	_ = s.dir.read("sample.csv", func(r io.Reader) error {
		rows := csv.NewReader(io.LimitReader(r, maxSize))
		for range s.manifest.Size + 1 {
			cells, err := rows.Read()
			if err != nil || len(cells) <= evidenceColumn {
				break
			}
			if _, record, ok := strings.Cut(cells[evidenceColumn], " "); ok {
				listed[strings.Clone(record)] = true
			}
		}
		return nil
	})
	return listed
}

// checkItem verifies an item's evidence, counts it in result and returns its files.
func (s *source) checkItem(ctx context.Context, i *item, result *evidence.AuditSample) ([]string, error) {
	if s.fetchEvidence != nil {
		if err := s.fetchEvidence(ctx, i); err != nil {
			return nil, err
		}
	}
	proof := i.file(extProof)
	res, err := s.verifyItemFile(ctx, proof, i.row.Index)
	if err != nil {
		return nil, err
	}
	signatureChecked := slices.ContainsFunc(res.Report.Steps, func(step verify.Step) bool { return step.Name == verify.StepSignature && !step.Skipped })
	switch subject := res.Report.Subject; {
	case res.Report.Kind != verify.KindEvent || subject.LeafHash != i.row.LeafHash:
		return nil, mismatch(stepItems, fmt.Errorf("%s is not an event proof of the population's entry %d", proof, i.row.Index))
	case i.signed && (subject.Payload != "present" || !signatureChecked):
		return nil, mismatch(stepItems, fmt.Errorf("%s lacks the event or its signature", proof))
	}
	result.Proofs++
	if i.ext == "" {
		return []string{proof}, nil
	}
	record := i.file(i.ext)
	if !s.dir.has(record) {
		result.MissingRecords++
		return []string{proof}, nil
	}
	if res, err = s.verifyItemFile(ctx, record, i.subject); err != nil {
		return nil, err
	}
	if ok := map[string]bool{extApproval: res.Approval != nil, extCall: res.Call != nil, extSandbox: res.Sandbox != nil}; !ok[i.ext] {
		return nil, mismatch(stepItems, fmt.Errorf("%s is not of the type that its name says", record))
	}
	result.Records++
	return []string{proof, record}, nil
}

func (s *source) verifyItemFile(ctx context.Context, name string, index uint64) (res evidence.Result, err error) {
	f, err := s.dir.open(name)
	if err != nil {
		return res, mismatch(stepItems, err)
	}
	defer f.Close()
	return s.verifyItem(ctx, name, index, f)
}

func (s *source) verifyItem(ctx context.Context, name string, index uint64, r io.Reader) (evidence.Result, error) {
	o := evidence.Options{Options: verify.Options{Expect: verify.Expect{Tenant: &s.header.Tenant, Index: &index}}}
	res, err := evidence.VerifyStream(ctx, r, s.trust, o)
	if err == nil || ctx.Err() != nil {
		return res, ctx.Err()
	}
	if inner, ok := errors.AsType[*verify.Failure](err); ok {
		f := *inner
		f.Step, f.Detail = stepItems, fmt.Sprintf("%s: step %q: %s", name, inner.Step, inner.Detail)
		if f.Class == verify.ClassMismatch {
			f.Class, f.Advice = verify.ClassDamaged, adviceOriginal
			f.Detail = fmt.Sprintf("%s was replaced with the evidence of another entry: %s", name, inner.Detail)
		}
		return res, &f
	}
	return res, mismatch(stepItems, fmt.Errorf("%s: %w", name, err))
}
