package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// ErrScope means that a reconciliation cannot tell which deployments the files are about.
var ErrScope = errors.New("pass --deployment for each deployment that the files cover")

// Job is a reconciliation against a cluster.
type Job struct {
	Client *creto.Client
	Tenant nhi.ID
	// Signer records the result and resolves calls.
	Signer *creto.Agent
	// AsLogin has a node record the result for Client's login, which needs the finance role. Without
	// this or a Signer, the job changes nothing.
	AsLogin bool

	Paths    []string // files and directories
	TimeZone string
	// From and To default to the start of the files' first day and the end of their last day.
	From, To int64
	// Deployments defaults to those of the provider that the files are from.
	Deployments []string
	Resolve     bool
	Complete    bool // the files have every call of the period
	// CSV, if not nil, receives all findings.
	CSV  io.Writer
	Pack string // a directory to create, or empty

	Warn func(message string)
}

// Run compares, resolves, records and writes the pack. After an error in one of the last two steps,
// it still returns the result.
func (j *Job) Run(ctx context.Context) (*Result, error) {
	defer limitHeap()()
	files, dropped, err := listFiles(j.Paths, true)
	if err != nil {
		return nil, err
	}
	p, err := load(ctx, files, j.TimeZone, false)
	if err != nil {
		return nil, err
	}
	for _, line := range p.describeReplaced() {
		j.Warn(line)
	}
	if j.Resolve && p.daily() {
		return nil, fileError("%s has daily totals, which cannot name a call to resolve; use the provider's log of single calls", files[0].Name)
	}
	b := &kind.ReconcileBody{
		Files: uint64(len(files)), Digests: recordedDigests(files), TimeZone: j.TimeZone,
		Deployments: slices.Compact(slices.Sorted(slices.Values(j.Deployments))),
	}
	if b.From, b.To, err = p.period(j.From, j.To); err != nil {
		return nil, err
	}
	p.gaps, err = modelcall.Gaps(ctx, j.Client, j.Tenant, b.From, b.To)
	gapsHidden := status.Code(err) == codes.PermissionDenied
	if err != nil && !gapsHidden {
		return nil, err
	}
	findings, err := os.CreateTemp("", "creto-reconcile-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(findings.Name())
	defer findings.Close()
	m, err := j.match(ctx, p, b, findings)
	if err != nil {
		return nil, err
	}
	if gapsHidden && m.Counts.OnlyProvider+m.Counts.Different > 0 {
		j.Warn("this role cannot read whether a restore lost calls of the period; ask an operator")
	}
	result := m.Result
	result.SkippedFiles = dropped
	result.Deployments = append([]string{}, b.Deployments...)
	if j.CSV != nil {
		if _, err := copyFile(j.CSV, findings.Name()); err != nil {
			return nil, err
		}
	}
	entry, err := j.record(ctx, b)
	if entry != nil {
		result.Entry = entry.Index
	}
	if err == nil && j.Pack != "" {
		err = j.writePack(ctx, entry, files, findings.Name(), p)
	}
	return &result, err
}

// period fills in the bounds that are zero.
func (p *records) period(from, to int64) (_, _ int64, err error) {
	if p.last == 0 && (from == 0 || to == 0) {
		return 0, 0, fileError("%s has no model calls; to compare it anyway, pass --from and --to", p.files[0].Name)
	}
	first, _ := p.day(p.first)
	_, last := p.day(p.last)
	spans, err := p.spans()
	if len(spans) > 0 {
		first, last = spans[0].start, spans[len(spans)-1].end
	}
	// The default period overlaps every skipped charge of a model service.
	compared := span{first, last}
	for key := range p.totals {
		if s := p.spanOf(key); s.end <= compared.start || s.start >= compared.end {
			first, last = min(first, s.start), max(last, s.end)
		}
	}
	if from, to = cmp.Or(from, first), cmp.Or(to, last); err == nil && from >= to {
		err = fileError("the files cover %s, which is outside the period", span{first, last})
	}
	return from, to, err
}

// A gateway settles a call shortly after its response, and only then does the log have its request ID.
const (
	recentCalls = time.Minute
	settleWait  = time.Second
)

// match compares until b describes the final result: again if settlements may have been on their
// way, if it narrowed the deployments, and if it resolved calls.
func (j *Job) match(ctx context.Context, p *records, b *kind.ReconcileBody, findings *os.File) (*match, error) {
	compare := func(all bool) (*match, error) {
		_, err := findings.Seek(0, io.SeekStart)
		if err := cmp.Or(err, findings.Truncate(0), j.setLogSize(ctx, b)); err != nil {
			return nil, err
		}
		if p.prices, err = j.fetchPrices(ctx); err != nil {
			return nil, err
		}
		return p.compare(ctx, clusterEvents(ctx, j.Client, j.Tenant, b), b, all, findings)
	}
	m, err := compare(len(j.Deployments) == 0)
	recent := !p.daily() && time.Since(utc(p.last)) < recentCalls
	if err == nil && recent && m.Counts.OnlyProvider > 0 {
		if err = ctxtime.Sleep(ctx, settleWait); err == nil {
			m, err = compare(len(j.Deployments) == 0)
		}
	}
	if err != nil {
		return nil, err
	}
	if recent && m.Counts.OnlyProvider > 0 {
		j.Warn("the files have calls of the last minute; one that is still running appears only at the provider until the gateway settles it")
	}
	for _, name := range j.Deployments {
		if m.seen[name] == nil {
			j.Warn(fmt.Sprintf("the deployment %q has no calls in the period; these have: %s", name, strings.Join(slices.Sorted(maps.Keys(m.seen)), ", ")))
		}
	}
	if m.all {
		if b.Deployments, err = m.coveredDeployments(j.Complete); err == nil && len(b.Deployments) < len(m.seen) {
			m, err = compare(false)
		}
	}
	if err != nil || !j.Resolve {
		return m, err
	}
	resolved, err := j.resolve(ctx, m)
	if err == nil && resolved > 0 {
		m, err = compare(false)
	}
	if err != nil {
		return nil, err
	}
	m.Resolved = resolved
	return m, nil
}

// setLogSize also checks that the log still has the period's calls.
func (j *Job) setLogSize(ctx context.Context, b *kind.ReconcileBody) error {
	r, err := cretov1.NewRetentionServiceClient(j.Client).GetRetention(ctx, &cretov1.GetRetentionRequest{Tenant: j.Tenant[:]})
	b.LogSize = r.GetRead().GetTreeSize()
	for _, class := range r.GetClasses() {
		if class.GetName() == "usage" && class.GetPruned() > 0 && class.GetBeforeNs() > b.From {
			return fileError("retention removed the calls before %s; pass a later --from", utc(class.GetBeforeNs()).Format(time.RFC3339))
		}
	}
	return err
}

// coveredDeployments returns the deployments of the providers that the files name or match.
func (m *match) coveredDeployments(complete bool) (names []string, _ error) {
	providersOf := func(include func(*deployment) bool) map[string]bool {
		providers := map[string]bool{}
		for _, d := range m.seen {
			if include(d) {
				providers[d.provider] = true
			}
		}
		return providers
	}
	// Many providers serve the same model, so a daily total does not show which one it is from.
	providers := providersOf(func(d *deployment) bool { return d.provider != "" && m.providers[d.provider] || d.listed && !m.Daily })
	if len(providers) == 0 {
		providers = providersOf(func(d *deployment) bool { return d.listed || m.providers[""] && !m.Daily && !d.local || m.last == 0 })
		if len(providers) > 1 && (m.Daily || complete) {
			return nil, fmt.Errorf("the files could be from any of the providers %s; %w", strings.Join(slices.Sorted(maps.Keys(providers)), ", "), ErrScope)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.seen)) {
		if d := m.seen[name]; providers[d.provider] && (d.listed || !d.local) {
			// Another deployment of the provider may use another account, with its own files.
			if complete && !d.listed && len(m.seen) > 1 {
				return nil, fmt.Errorf("--complete: the files have no call of the deployment %q; %w", name, ErrScope)
			}
			names = append(names, name)
		}
	}
	return names, nil
}
