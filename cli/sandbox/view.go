package sandbox

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/internal/shellword"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
)

type sandboxView struct {
	Claim       cmdenv.Count            `json:"claim"`
	State       string                  `json:"state"`
	ExitCode    exitCode                `json:"exit_code"`
	Reason      string                  `json:"reason,omitempty"` // why it did not finish, by its node
	Template    string                  `json:"template"`
	Command     commandLine             `json:"command"`
	Isolation   string                  `json:"isolation"`
	Agent       string                  `json:"agent" table:"-"`
	Link        string                  `json:"link_id,omitempty" table:"-"`
	Account     string                  `json:"account,omitempty" table:"-"`
	Node        string                  `json:"node,omitempty"`
	Output      string                  `json:"output_digest,omitempty" table:"-"`
	Rootfs      string                  `json:"rootfs_digest,omitempty" table:"-"`
	Usage       map[string]cmdenv.Count `json:"usage,omitempty"`
	Measured    string                  `json:"measured_from,omitempty" table:"-"`
	ReportIndex cmdenv.Count            `json:"report_index,omitempty"`
	Leases      []cmdenv.Count          `json:"leases,omitempty" table:"-"`
	Statement   string                  `json:"statement,omitempty" table:"-"`
	Text        string                  `json:"output,omitempty"` // what the command wrote, where it was asked for
	Session     *sessionView            `json:"session,omitempty" table:"-"`
	Run         *runRow                 `json:"run,omitempty" table:"-"`
	Read        *cmdenv.ReadView        `json:"read,omitempty" table:"-"`
}

// exitCode is the exit code of a batch run, or of a run's last command. Tables show none for a long-lived sandbox.
type exitCode struct {
	code int32
	none bool
}

func (e exitCode) MarshalJSON() ([]byte, error) { return json.Marshal(e.code) }

func (e exitCode) String() string {
	if e.none {
		return ""
	}
	return strconv.Itoa(int(e.code))
}

// commandLine is a program with its arguments; tables show it as a shell would take it.
type commandLine []string

func (c commandLine) String() string { return strings.Join(cmdenv.Map(c, shellword.Quote), " ") }

func (s sandboxView) QuietID() string { return s.Claim.String() }

func sandboxOf(p *cretov1.Sandbox) sandboxView {
	v := sandboxView{
		Claim: cmdenv.Count(p.GetClaim()), State: p.GetState(), ExitCode: exitCode{p.GetExitCode(), p.GetSession() != nil}, Template: p.GetTemplate(), Command: p.GetCommand(),
		Isolation: p.GetIsolation(), Agent: cmdenv.IDOf(p.GetAgent()), Link: cmdenv.HashOf(p.GetLinkId()), Account: cmdenv.IDOf(p.GetAccount()), Node: cmdenv.IDOf(p.GetNode()),
		Output: cmdenv.HashOf(p.GetOutputDigest()), Rootfs: cmdenv.HashOf(p.GetRootfsDigest()), Measured: p.GetMeasuredFrom(), ReportIndex: cmdenv.Count(p.GetReportIndex()),
		Statement: string(p.GetStatement()), Reason: p.GetReason(),
	}
	for _, l := range p.GetLeases() {
		v.Leases = append(v.Leases, cmdenv.Count(l))
	}
	for _, q := range p.GetUsage() {
		if v.Usage == nil {
			v.Usage = make(map[string]cmdenv.Count)
		}
		v.Usage[q.GetMeter()] = cmdenv.Count(q.GetN())
	}
	if s := p.GetSession(); s != nil {
		v.Session, v.Reason = sessionOf(s), cmp.Or(v.Reason, s.GetEndReason())
		if s.GetRun() != nil && s.GetEndedNs() != 0 {
			v.ExitCode.code = runspec.LastExitCode(p.GetReason())
		}
	}
	return v
}

// sessionView is what only a long-lived sandbox has.
type sessionView struct {
	EndReason string `json:"end_reason,omitempty"`
	resourcesView
	Network       string         `json:"network"`
	Secrets       []string       `json:"secrets,omitempty"`
	Warm          bool           `json:"warm"`
	Created       cmdenv.Instant `json:"created" table:"-"`
	Started       cmdenv.Instant `json:"started,omitzero"`
	Expires       cmdenv.Instant `json:"expires,omitzero"`
	Ended         cmdenv.Instant `json:"ended,omitzero"`
	IdleTimeout   string         `json:"idle_timeout,omitempty"`
	Unmeasured    string         `json:"unmeasured,omitempty"` // upper bound of the run time that a failed node did not report
	Denials       cmdenv.Count   `json:"egress_denials"`
	Samples       cmdenv.Count   `json:"samples" table:"-"`
	TemplateIndex cmdenv.Count   `json:"template_index" table:"-"`
	ReceiptIndex  cmdenv.Count   `json:"receipt_index,omitempty"`
}

func sessionOf(s *cretov1.SandboxSession) *sessionView {
	return &sessionView{
		EndReason: s.GetEndReason(), resourcesView: resourcesOf(s.GetResources()), Network: s.GetNetwork(), Secrets: s.GetSecrets(), Warm: s.GetWarm(),
		Created: cmdenv.InstantNs(s.GetCreatedNs()), Started: cmdenv.InstantNs(s.GetStartedNs()), Expires: cmdenv.InstantNs(s.GetExpiresNs()),
		Ended: cmdenv.InstantNs(s.GetEndedNs()), IdleTimeout: durationText(s.GetIdleTimeoutNs()), Unmeasured: durationText(s.GetUnmeasuredNs()),
		Denials: cmdenv.Count(s.GetDenials()), Samples: cmdenv.Count(s.GetSamples()), TemplateIndex: cmdenv.Count(s.GetTemplateIndex()),
		ReceiptIndex: cmdenv.Count(s.GetReceiptIndex()),
	}
}

func durationText(ns int64) string {
	if ns == 0 {
		return ""
	}
	return time.Duration(ns).String()
}

type resourcesView struct {
	CPU       float64      `json:"cpu"` // cores
	Memory    size         `json:"memory"`
	Processes cmdenv.Count `json:"processes"`
	Disk      size         `json:"disk"`
}

func resourcesOf(r *cretov1.SandboxResources) resourcesView {
	return resourcesView{float64(r.GetCpuMillis()) / 1000, size(r.GetMemoryBytes()), cmdenv.Count(r.GetProcesses()), size(r.GetDiskBytes())}
}

// size is a number of bytes that tables show with a unit.
type size uint64

func (s size) String() string { return sandboxspec.FormatSize(uint64(s)) }

// untrusted is text from a sandbox. Tables quote it if it could pass for another column or row.
type untrusted string

func (u untrusted) String() string {
	s := string(u)
	if quoted := strconv.Quote(s); len(quoted) != len(s)+2 || strings.Contains(s, "  ") || strings.TrimSpace(s) != s {
		return quoted
	}
	return s
}

// sessionTable is a long-lived sandbox without the fields of batch runs.
type sessionTable struct {
	ID        cmdenv.Count            `json:"id"`
	State     string                  `json:"state"`
	Agent     string                  `json:"agent" table:"identity"`
	Template  string                  `json:"template"`
	Isolation string                  `json:"isolation"`
	Node      string                  `json:"node"`
	Usage     map[string]cmdenv.Count `json:"usage"`
	Message   string                  `json:"message"`
	sessionView
}

func (t sessionTable) QuietID() string { return t.ID.String() }

// runTable is sessionTable for a run.
type runTable struct {
	sessionTable
	Task        untrusted  `json:"task"`
	Branches    branchList `json:"branches"`
	PullRequest untrusted  `json:"pull_request"`
	Cost        string     `json:"cost"`
	Budget      string     `json:"budget"`
}

// printSandbox prints a sandbox or a batch run.
func printSandbox(env *cmdenv.Env, v sandboxView) error {
	if v.Session == nil || env.Settings.Output != "table" {
		return env.PrintObject(v)
	}
	t := sessionTable{v.Claim, v.State, v.Agent, v.Template, v.Isolation, v.Node, v.Usage, v.Reason, *v.Session}
	if t.Message == t.EndReason {
		t.Message = ""
	}
	if !time.Time(t.Ended).IsZero() {
		t.Expires = cmdenv.Instant{}
	}
	if v.Run == nil {
		return env.PrintObject(t)
	}
	t.State = v.Run.State
	return env.PrintObject(runTable{t, v.Run.Task, v.Run.Branches, v.Run.PullRequest, v.Run.Cost.String(), v.Run.Budget})
}
