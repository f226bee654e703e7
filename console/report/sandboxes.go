package report

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
)

// Limits of the sandbox pages.
const (
	maxExportedSandboxes = 5000
	maxSamplePages       = 20
	maxEgressRows        = 200
)

// Sandboxes is a page of sandboxes and batch runs, newest first, and all templates.
type Sandboxes struct {
	Rows      []Sandbox
	Next      string // cursor
	Templates []SandboxTemplate
}

// SandboxTemplate is a template and its warm pool.
type SandboxTemplate struct {
	*cretov1.SandboxPool
	Limits string
}

// Sandbox is a long-lived sandbox or, without a Session, a batch run.
type Sandbox struct {
	*cretov1.Sandbox
	AgentName, AgentID string
	End                string // why it ended, in words
	Used               []SandboxUsage

	// Only Reader.Sandbox sets these.
	AccountID                       nhi.ID
	AccountName, Delegation, Limits string
	Receipt                         *kind.Receipt // not verified; nil if there is none or the viewer cannot read it
	Egress                          []*EgressRow
	EgressTruncated                 bool
	Activity                        *run.Activity // of a run; nil unless the viewer can read all of it

	Run    *cretov1.Run // nil for other sandboxes
	Guest  bool         // the viewer can read only Run, Latest and OwnGit
	Latest []RunAction
	OwnGit []RunAction // Creto's own git commands, which Latest leaves out
}

// RunAction is one request of a run.
type RunAction struct {
	ID      uint64
	Summary template.HTML
	Status  string
	Opens   bool // the viewer can open the request
}

// GuestRun returns the page of a run whose sandbox the viewer cannot read.
func GuestRun(run *cretov1.Run) *Sandbox {
	s := newSandbox(run.GetSandbox(), run.GetAgentName())
	s.Run = run
	s.Guest = true
	s.Limits = limitsText(s.GetSession().GetResources())
	return &s
}

// RunEnd says why a run ended.
func (s Sandbox) RunEnd() string { return run.EndText(kind.End(s.End), s.GetReason()) }

// SandboxUsage is one meter of a sandbox.
type SandboxUsage struct{ Label, Value string }

// EgressRow sums a sandbox's equal egress decisions.
type EgressRow struct {
	Action, Destination, Detail, Outcome, Policies string
	Count                                          uint64
	Sent, Received                                 Bytes
}

// Bytes is a size that is displayed rounded.
type Bytes uint64

func (b Bytes) String() string {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if size := Bytes(1) << (30 - 10*i); b >= size {
			return fmt.Sprintf("%.1f %s", float64(b)/float64(size), unit)
		}
	}
	return fmt.Sprintf("%d B", uint64(b))
}

// States returns the states to filter by.
func (*Sandboxes) States() []string {
	return []string{"claimed", "running", "finished", "killed", "failed", "expired"}
}

// Sandboxes lists sandboxes. The query can have state, agent and cursor.
func (r *Reader) Sandboxes(ctx context.Context, q url.Values) (*Sandboxes, error) {
	page := new(Sandboxes)
	req := &cretov1.ListSandboxesRequest{Tenant: r.tenant[:], State: q.Get("state"), PageSize: pageSize, Cursor: q.Get("cursor")}
	if req.State != "" && !slices.Contains(page.States(), req.State) {
		return page, inputErrorf("The state %q is unknown.", req.State)
	}
	if text := strings.TrimSpace(q.Get("agent")); text != "" {
		id, err := r.resolve(ctx, names.Identity, text)
		if err != nil {
			return page, err
		}
		req.Agent = id[:]
	}
	var list []*cretov1.Sandbox
	for more := true; more; more = exporting(q) && q.Get("table") != "templates" && req.Cursor != "" {
		if len(list) >= maxExportedSandboxes {
			return page, inputErrorf("An export has at most %d sandboxes. Filter them by state or agent.", maxExportedSandboxes)
		}
		res, err := cretov1.NewSandboxServiceClient(r.conn).ListSandboxes(ctx, req)
		if err != nil {
			return page, err
		}
		list, req.Cursor = append(list, res.GetSandboxes()...), res.GetNextCursor()
	}
	page.Next = req.Cursor
	var agents []nhi.ID
	for _, s := range list {
		agents = append(agents, names.ToID(s.GetAgent()))
	}
	r.describeAll(ctx, names.Identity, agents)
	for _, s := range list {
		page.Rows = append(page.Rows, r.sandboxOf(ctx, s))
	}
	templates, err := cretov1.NewSandboxSessionServiceClient(r.conn).ListSandboxTemplates(ctx, &cretov1.ListSandboxTemplatesRequest{Tenant: r.tenant[:]})
	for _, p := range templates.GetPools() {
		budget, _ := sandboxspec.FromAPI(p.GetTemplate()).BudgetBody(p.GetTemplate().GetName()) // the ledger has checked it
		page.Templates = append(page.Templates, SandboxTemplate{p, limitsText(p.GetTemplate().GetResources()) + sandboxspec.BudgetText(budget)})
	}
	return page, err
}

func limitsText(r *cretov1.SandboxResources) string {
	return fmt.Sprintf("%g CPU, %s memory, %s disk, %d processes", float64(r.GetCpuMillis())/1000,
		sandboxspec.FormatSize(r.GetMemoryBytes()), sandboxspec.FormatSize(r.GetDiskBytes()), r.GetProcesses())
}

func (r *Reader) sandboxOf(ctx context.Context, p *cretov1.Sandbox) Sandbox {
	return newSandbox(p, r.identityName(ctx, names.ToID(p.GetAgent())))
}

func newSandbox(p *cretov1.Sandbox, agentName string) Sandbox {
	s := Sandbox{Sandbox: p, AgentName: agentName, AgentID: names.ToID(p.GetAgent()).String()}
	s.End = strings.ReplaceAll(p.GetSession().GetEndReason(), "_", " ")
	used := sandboxUsage(p)
	for _, m := range sandboxMeters {
		if n, ok := used[m.meter]; ok {
			s.Used = append(s.Used, SandboxUsage{m.label, m.format(n)})
		}
	}
	return s
}

func sandboxUsage(p *cretov1.Sandbox) map[string]uint64 {
	used := make(map[string]uint64)
	for _, q := range p.GetUsage() {
		used[q.GetMeter()] = q.GetN()
	}
	return used
}

var sandboxMeters = []struct {
	meter, label string
	format       func(uint64) string
}{
	{kind.MeterWall, "Run time", durationText},
	{kind.MeterCPU, "CPU", durationText},
	{kind.MeterMemory, "Peak memory", sizeText},
	{kind.MeterMemoryTime, "Memory", memoryText},
	{kind.MeterEgress, "Egress", sizeText},
}

func durationText(ns uint64) string { return time.Duration(ns).Round(time.Millisecond).String() }

func sizeText(n uint64) string { return Bytes(n).String() }

// Sandbox reads one sandbox or batch run.
func (r *Reader) Sandbox(ctx context.Context, id uint64) (*Sandbox, error) {
	res, err := cretov1.NewSandboxServiceClient(r.conn).GetSandbox(ctx, &cretov1.GetSandboxRequest{Tenant: r.tenant[:], Claim: id})
	if err != nil {
		return nil, err
	}
	s := r.sandboxOf(ctx, res.GetSandbox())
	s.AccountID = names.ToID(s.GetAccount())
	s.AccountName = r.accountName(ctx, s.AccountID)
	// Some roles cannot read delegations.
	if chain, err := cretov1.NewIdentityServiceClient(r.conn).GetChain(ctx, &cretov1.GetChainRequest{Tenant: r.tenant[:], LinkId: s.GetLinkId()}); err == nil {
		s.Delegation = r.chainName(ctx, chain.GetLinks())
	}
	if s.GetSession() == nil {
		return &s, nil
	}
	s.Limits, s.Receipt = limitsText(s.GetSession().GetResources()), readReceipt(s.GetStatement())
	if s.GetSession().GetRun() != nil && s.GetSession().GetReceiptIndex() != 0 {
		s.Activity, err = run.ReadActivity(ctx, r.conn, r.tenant, s.Sandbox)
		if err != nil && status.Code(err) != codes.PermissionDenied && !errors.Is(err, run.ErrIncomplete) {
			return nil, err
		}
	}
	return &s, r.readEgress(ctx, &s)
}

// readReceipt returns the predicate of a DSSE envelope, or nil.
func readReceipt(envelope []byte) *kind.Receipt {
	var dsse struct{ Payload []byte }
	var statement struct{ Predicate *kind.Receipt }
	if json.Unmarshal(envelope, &dsse) != nil || json.Unmarshal(dsse.Payload, &statement) != nil {
		return nil
	}
	return statement.Predicate
}

// readEgress sums the decisions in a sandbox's samples, in the order of their first occurrence.
// Allowed ones come last and have their own limit, so that they cannot hide a denial.
func (r *Reader) readEgress(ctx context.Context, s *Sandbox) error {
	rows := make(map[EgressRow]*EgressRow)
	var allowed, others []*EgressRow
	defer func() { s.Egress = append(others, allowed...) }()
	req := &cretov1.ListSandboxSamplesRequest{Tenant: r.tenant[:], Claim: s.GetClaim()}
	for range maxSamplePages {
		res, err := cretov1.NewSandboxSessionServiceClient(r.conn).ListSandboxSamples(ctx, req)
		if err != nil {
			return err
		}
		for _, sample := range res.GetSamples() {
			for _, f := range sample.GetFlows() {
				key := egressKey(f)
				if rows[key] == nil {
					list := &others
					if f.GetOutcome() == kind.FlowAllowed {
						list = &allowed
					}
					if len(*list) == maxEgressRows {
						s.EgressTruncated = true
						continue
					}
					rows[key] = new(key)
					*list = append(*list, rows[key])
				}
				row := rows[key]
				row.Count += f.GetCount()
				row.Sent += Bytes(f.GetSentBytes())
				row.Received += Bytes(f.GetReceivedBytes())
			}
		}
		if req.Cursor = res.GetNextCursor(); req.Cursor == "" {
			return nil
		}
	}
	s.EgressTruncated = true
	return nil
}

func egressKey(f *cretov1.SandboxFlow) EgressRow {
	key := EgressRow{
		Action: f.GetAction(), Destination: f.GetHost(), Detail: cmp.Or(f.GetSecret(), f.GetMethod()),
		Outcome: strings.ReplaceAll(f.GetOutcome(), "_", " "), Policies: strings.Join(f.GetPolicies(), ", "),
	}
	if f.GetPort() != 0 {
		key.Destination += ":" + strconv.Itoa(int(f.GetPort()))
	}
	return key
}

func memoryText(n uint64) string {
	return invoice.Grouped(fmt.Sprintf("%d.%03d", n/1000, n%1000)) + " GiB·s"
}
