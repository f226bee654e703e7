package replay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/mask"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/toolinput"
)

const (
	maxExamples = 10
	maxNames    = 1000 // of each breakdown; further names count as "(other)"
)

// unknown is the logged answer of an accepted request that the policy of its day does not explain.
const unknown policy.Outcome = "accepted"

// Reason says why a call is undecidable.
type Reason string

// The reasons.
const (
	MissingArguments Reason = "a rule needs arguments that are erased or missing"
	MissingHistory   Reason = "the payload, delegation or policy is missing; export the whole log with payloads"
	UnknownTotal     Reason = "a running total depends on missing calls, the time zone or exact timing"
	MovedAccount     Reason = "a rule names accounts, and the call's account may have been moved since"
	OtherParser      Reason = "a rule reads context.parsed, which an earlier release may have computed differently"
	Unexplained      Reason = "the policy of its day does not explain the logged decision; replay without a draft"
)

// Report is the result of a replay.
type Report struct {
	Draft       bool      `json:"draft"`
	Total       int       `json:"total"`
	Changed     int       `json:"changed"`
	Undecidable int       `json:"undecidable"`
	Skipped     int       `json:"skipped"`          // not decided by policy; not in Total
	Through     time.Time `json:"through,omitzero"` // the time of the last call
	Stopped     bool      `json:"-"`                // at the caller's deadline
	// SamplePercent is the share of the period's events that was read, or 0 if all were. Every count
	// then covers only the sample.
	SamplePercent float64 `json:"sample_percent,omitempty"`

	Changes  Counts    `json:"changes"` // such as "allow to deny"
	Rules    Counts    `json:"rules"`
	Programs Counts    `json:"programs"` // or the operation, for a call that runs no program
	Reasons  Counts    `json:"undecidable_reasons"`
	Examples []Example `json:"examples"`

	Interruptions Interruptions    `json:"interruptions"`
	People        []*Interruptions `json:"people"` // the most interrupted first

	people map[nhi.ID]*Interruptions
}

// Counts are numbers of calls by name.
type Counts map[string]int

func (c Counts) add(name string) {
	if len(c) >= maxNames && c[name] == 0 {
		name = "(other)"
	}
	c[name]++
}

// Top returns up to ten names, those with the most calls first.
func (c Counts) Top() []string {
	names := slices.SortedFunc(maps.Keys(c), func(a, b string) int { return cmp.Or(c[b]-c[a], strings.Compare(a, b)) })
	return names[:min(len(names), 10)]
}

// Example is a call whose answer changes.
type Example struct {
	Index  uint64         `json:"index,string"`
	Call   string         `json:"call"`
	Before policy.Outcome `json:"before"`
	After  policy.Outcome `json:"after"`
	Rules  []string       `json:"rules"`
}

// Interruptions counts the calls that ask somebody, for one person's agents or for everybody's.
type Interruptions struct {
	Person string `json:"person,omitempty"`
	Days   int    `json:"person_days"` // UTC days with calls, added up over people
	Before Asked  `json:"before"`
	After  Asked  `json:"after"`

	lastDay int64
}

// Asked counts calls by who must answer.
type Asked struct {
	Confirm  int     `json:"confirm"`
	Approval int     `json:"approval"`
	PerDay   float64 `json:"per_person_and_day"`
}

func (a *Asked) add(answer policy.Outcome, days int) {
	switch answer {
	case policy.Confirm:
		a.Confirm++
	case policy.Approval:
		a.Approval++
	}
	a.PerDay = float64(a.Confirm+a.Approval) / float64(days)
}

func (a Asked) String() string { return fmt.Sprintf("%.1f (%s)", a.PerDay, a.Counts()) }

// Counts leaves out the daily rate, which a sample understates.
func (a Asked) Counts() string { return fmt.Sprintf("%d confirm, %d approval", a.Confirm, a.Approval) }

func newReport(draft bool) *Report {
	return &Report{
		Draft: draft, Changes: Counts{}, Rules: Counts{}, Programs: Counts{}, Reasons: Counts{}, Examples: []Example{},
		People: []*Interruptions{}, people: map[nhi.ID]*Interruptions{},
	}
}

func (r *Report) undecidable(why Reason) {
	r.Undecidable++
	r.Reasons.add(string(why))
}

// decided records a call. deciding are the rules of its logged answer, if they are known.
func (r *Report) decided(c *call, logged policy.Outcome, deciding []string, now *answer) {
	if c.action != nil && !c.person.IsZero() { // a model call never waits for anybody
		r.interrupt(c, logged, now.outcome)
	}
	if logged == now.outcome {
		return
	}
	// A call that is now allowed is explained by the rules that held it back.
	if now.outcome != policy.Allow || len(deciding) == 0 {
		deciding = now.Policies
	}
	if len(deciding) == 0 {
		deciding = []string{"(no permit)"}
	}
	change := fmt.Sprintf("%s to %s", logged, now.outcome)
	r.Changed++
	r.Changes.add(change)
	novel := r.Changes[change] == 1
	for _, rule := range deciding {
		r.Rules.add(rule)
		novel = novel || r.Rules[rule] == 1
	}
	var programs []string
	if strings.HasPrefix(c.req.Action, "tool.") {
		programs = toolinput.Describe(&c.req).Sets["programs"]
	}
	if len(programs) == 0 {
		programs = []string{c.req.Action}
	}
	for _, program := range programs {
		program = fmt.Sprintf("%.64s", program)
		r.Programs.add(program)
		novel = novel || r.Programs[program] == 1
	}
	// Repeats would crowd out other changes to a draft, but an auditor needs each difference.
	if len(r.Examples) < maxExamples && (novel || !r.Draft) {
		r.Examples = append(r.Examples, Example{c.Index, c.summary(), logged, now.outcome, deciding})
	}
}

func (r *Report) interrupt(c *call, before, after policy.Outcome) {
	p := r.people[c.person]
	if p == nil {
		p = &Interruptions{Person: c.person.String()}
		r.people[c.person], r.People = p, append(r.People, p)
	}
	if day := c.Time / int64(24*time.Hour); day != p.lastDay {
		p.lastDay = day
		p.Days++
		r.Interruptions.Days++
	}
	for _, i := range []*Interruptions{p, &r.Interruptions} {
		i.Before.add(before, i.Days)
		i.After.add(after, i.Days)
	}
}

func (r *Report) finish() *Report {
	slices.SortStableFunc(r.People, func(a, b *Interruptions) int { return cmp.Compare(b.After.PerDay, a.After.PerDay) })
	return r
}

// summary describes a call in one line.
func (c *call) summary() string {
	for _, name := range []string{"command", "file_path", "url", "model"} {
		value, _ := c.req.Lookup(name)
		if text, ok := value.(string); ok {
			return fmt.Sprintf("%s %.120s", c.req.Action, strings.Join(strings.Fields(mask.Value(name, text)), " "))
		}
	}
	return c.req.Action + " " + c.req.Resource
}
