package sandbox

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/sandbox/kind"
)

// The states of a sandbox, as far as its evidence shows.
const (
	Running = "running"
	Ended   = "ended"
)

// EndUnreported means that the ledger recorded a gap and the file has no final sample, as when a
// node is lost.
const EndUnreported kind.End = "unreported"

// Summary is what verified evidence says about a sandbox. Its JSON form is stable. Amounts are exact
// decimals, and counts are strings.
type Summary struct {
	ID        uint64   `json:"id,string"`
	State     string   `json:"state"`
	End       kind.End `json:"end,omitempty"` // as the node reported it
	Message   string   `json:"message,omitempty"`
	Gap       *Gap     `json:"gap,omitempty"`
	LastIndex uint64   `json:"last_index,string"`
	Started   string   `json:"started"` // RFC 3339
	Ended     string   `json:"ended,omitempty"`

	Agent       string            `json:"agent"`
	Chain       []string          `json:"chain"`               // root first
	Root        *verify.Root      `json:"root,omitempty"`      // how the first of Chain was authenticated
	RootType    string            `json:"root_type,omitempty"` // human or service, if the file proves it
	Receipt     *kind.Receipt     `json:"receipt"`
	Attestation *kind.Attestation `json:"attestation,omitempty"`

	Samples        uint64            `json:"samples,string"`
	Usage          map[string]string `json:"usage"`              // by meter
	Cost           map[string]string `json:"cost"`               // drawn from budgets, by currency
	Unpriced       []string          `json:"unpriced,omitempty"` // meters that Cost excludes
	Commands       []string          `json:"command_digests"`
	Egress         []Flow            `json:"egress"`
	OmittedDenials uint64            `json:"omitted_denials,string"` // that did not fit in their samples
	// Transfers is nil if no sample has any. Older nodes do not count them.
	Transfers *Transfers `json:"transfers,omitempty"`

	used kind.Counters
}

// Transfers is the total of the samples' kind.Transfers.
type Transfers struct {
	Uploaded   uint64 `json:"uploaded_bytes,string"`
	Downloaded uint64 `json:"downloaded_bytes,string"`
	Output     uint64 `json:"output_bytes,string"`
}

// Gap is the time for which a sandbox may have run without being measured.
type Gap struct {
	From  string `json:"from"`
	Until string `json:"until"`
}

// Decision is what equal egress decisions have in common.
type Decision struct {
	Action   string `json:"action"`
	Host     string `json:"host,omitempty"`
	Port     uint16 `json:"port,omitempty"`
	Method   string `json:"method,omitempty"`
	Secret   string `json:"secret,omitempty"`
	Outcome  string `json:"outcome"`
	Policies string `json:"policies,omitempty"` // separated by commas
}

// Flow is the total of equal egress decisions.
type Flow struct {
	Decision
	Count    uint64 `json:"count,string"`
	Sent     uint64 `json:"sent_bytes,string"`
	Received uint64 `json:"received_bytes,string"`
}

// totals adds up samples.
type totals struct {
	used     kind.Counters
	drawn    []meterkind.Draw
	unpriced []string
	commands []string
	flows    []Flow           // in order of appearance
	position map[Decision]int // in flows
	omitted  uint64
	moved    Transfers
}

func (t *totals) add(b *kind.SampleBody, detail meterkind.UsageDetail) {
	t.used, t.omitted = t.used.Add(b.Used), t.omitted+b.Omitted
	t.drawn, t.unpriced = append(t.drawn, detail.Draws...), append(t.unpriced, detail.Unpriced...)
	t.moved.Uploaded += b.Transfers.Uploaded
	t.moved.Downloaded += b.Transfers.Downloaded
	t.moved.Output += b.Transfers.Output
	for _, digest := range b.Commands {
		t.commands = append(t.commands, fmt.Sprintf("%x", digest))
	}
	if t.position == nil {
		t.position = map[Decision]int{}
	}
	for _, f := range b.Flows {
		d := Decision{f.Action, f.Host, f.Port, f.Method, f.Secret, f.Outcome, strings.Join(f.Policies, ",")}
		if _, ok := t.position[d]; !ok {
			t.position[d], t.flows = len(t.flows), append(t.flows, Flow{Decision: d})
		}
		total := &t.flows[t.position[d]]
		total.Count, total.Sent, total.Received = total.Count+f.Count, total.Sent+f.Sent, total.Received+f.Received
	}
}

func (t *totals) fill(s *Summary) {
	s.Usage, s.Cost = map[string]string{}, map[string]string{}
	for _, q := range t.used.Quantities() {
		s.Usage[q.Meter] = strconv.FormatUint(q.N, 10)
	}
	drawn := map[string]price.Decimal{}
	for _, d := range t.drawn {
		currency, _ := meterkind.MoneyCurrency(d.Meter)
		drawn[currency] = drawn[currency].Add(money.Amount(d.Amount))
		s.Cost[currency] = drawn[currency].String()
	}
	if t.moved != (Transfers{}) {
		s.Transfers = &t.moved
	}
	slices.Sort(t.unpriced)
	s.Unpriced, s.OmittedDenials = slices.Compact(t.unpriced), t.omitted
	s.Commands, s.Egress, s.used = append([]string{}, t.commands...), append([]Flow{}, t.flows...), t.used
}

func formatTime(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }

// Headline returns the outcome in one line.
func (s *Summary) Headline() string {
	return fmt.Sprintf("sandbox %d (template %s): %s", s.ID, s.Receipt.Template, s.stateText())
}

func (s *Summary) stateText() string {
	if s.State == Running {
		return fmt.Sprintf("still running at index %d", s.LastIndex)
	}
	if s.Gap != nil {
		return fmt.Sprintf("ended with a gap at index %d (%s)", s.LastIndex, s.End)
	}
	return fmt.Sprintf("ended at index %d (%s)", s.LastIndex, s.End)
}

// maxShownFlows limits the allowed flows in the text. The JSON form has all flows.
const maxShownFlows = 12

// Lines returns the summary as aligned lines of text.
func (s *Summary) Lines() []string { return append(s.DenialLines(), s.DetailLines()...) }

// DenialLines lists every flow that was not allowed.
func (s *Summary) DenialLines() (lines []string) {
	for _, f := range s.Egress {
		if f.Outcome != kind.FlowAllowed {
			lines = append(lines, "egress    "+f.String())
		}
	}
	if s.OmittedDenials > 0 {
		lines = append(lines, fmt.Sprintf("egress    %d more denials, which the node only counted", s.OmittedDenials))
	}
	return lines
}

// DetailLines is the rest of Lines.
func (s *Summary) DetailLines() (lines []string) {
	add := func(label, format string, args ...any) {
		if text := fmt.Sprintf(format, args...); text != "" {
			lines = append(lines, fmt.Sprintf("%-9s %s", label, text))
		}
	}
	r, chain := s.Receipt, slices.Clone(s.Chain)
	if s.RootType != "" {
		chain[0] += " (" + s.RootType + ")"
	}
	add("chain", "%s", strings.Join(chain, " > "))
	add("root", "%s", s.Root)
	add("image", "sha256:%s", r.Image)
	add("node", "%s", r.Node)
	add("isolation", "%s, by %q", r.Isolation, strings.TrimSpace(r.Runtime.Name+" "+r.Runtime.Version))
	add("evidence", "%s", EvidenceText(s.Attestation))
	add("network", "%s", r.Network)
	add("secrets", "%s", strings.Join(r.Secrets, ", "))
	add("started", "%s", s.Started)
	add("ended", "%s", s.Ended)
	add("message", "%s", s.Message)
	if s.Gap != nil {
		add("gap", "not measured from %s to %s", s.Gap.From, s.Gap.Until)
	}
	add("commands", "%d", len(s.Commands))
	u := s.used
	add("usage", "%s run time, %s CPU, %d.%03d GiB-seconds, %d bytes sent to the network", time.Duration(u.Wall).Round(time.Millisecond),
		time.Duration(u.CPU).Round(time.Millisecond), u.MemoryTime/1000, u.MemoryTime%1000, u.Egress)
	for _, currency := range slices.Sorted(maps.Keys(s.Cost)) {
		add("cost", "%s %s drawn from budgets", s.Cost[currency], currency)
	}
	add("unpriced", "%s", strings.Join(s.Unpriced, ", "))
	if t := s.Transfers; t != nil {
		add("transfers", "%d bytes uploaded, %d downloaded, %d of output", t.Uploaded, t.Downloaded, t.Output)
	} else {
		add("transfers", "not recorded: there were none, or the node did not count them")
	}
	allowed := slices.DeleteFunc(slices.Clone(s.Egress), func(f Flow) bool { return f.Outcome != kind.FlowAllowed })
	for _, f := range allowed[:min(len(allowed), maxShownFlows)] {
		add("egress", "%s", f)
	}
	if more := len(allowed) - maxShownFlows; more > 0 {
		add("egress", "%d more allowed; see -o json", more)
	}
	return lines
}

func (f Flow) String() string {
	if f.Port != 0 {
		f.Host += ":" + strconv.Itoa(int(f.Port))
	}
	words := slices.DeleteFunc([]string{f.Outcome, f.Action, f.Secret, f.Method, f.Host}, func(s string) bool { return s == "" })
	text := fmt.Sprintf("%d %s", f.Count, strings.Join(words, " "))
	if f.Sent+f.Received > 0 {
		text += fmt.Sprintf(" (%d bytes sent, %d received)", f.Sent, f.Received)
	}
	return text
}

// EvidenceText describes what supports a receipt. The attestation is nil for software evidence.
func EvidenceText(a *kind.Attestation) string {
	switch {
	case a == nil:
		return "software (only the node's signature)"
	case a.TEE == "sample":
		return "EAR of the sample TEE, which proves nothing about hardware"
	}
	return fmt.Sprintf("EAR of TEE %q, affirmed under policy %q", a.TEE, a.Policy)
}
