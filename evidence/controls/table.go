package controls

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/oversight/control"
)

// The files of a directory. All but the first are derived.
const (
	RecordFile    = "record.creto-control"
	ReportFile    = "report.html"
	ApprovalsFile = "approvals.csv"
	PeriodsFile   = "periods.csv"
	ChangesFile   = "changes.csv"
	GapsFile      = "gaps.csv"

	// Only version 2 has these.

	EscapesFile       = "escapes.csv"
	OutsideFile       = "outside.csv"
	RulesFile         = "rules.csv"
	TwoAdminsFile     = "two-admins.csv"
	ExceptionsFile    = "exceptions.csv"
	PoliciesFile      = "policies.txt"
	LongArgumentsFile = "long-arguments.txt"
)

// maxShownRows is how many rows of a table a page has.
const maxShownRows = 1000

// Call is what an agent asked to do. A field with the tag since is a column from that version on, and
// one without the tag csv is only for the page.
type Call struct {
	Request        uint64 `csv:"request"`
	Time           string `csv:"requested_at"`
	Team           string `csv:"team"`
	Person         string `csv:"person"`
	Agent          string `csv:"agent"`
	Operation      string `csv:"operation"`
	Resource       string `csv:"resource"`
	Arguments      string `csv:"arguments"`
	ArgumentsState string `csv:"arguments_state"`
	Directory      string `csv:"directory"`
	Repository     string `csv:"repository"`
	Branch         string `csv:"branch"`
	Client         string `csv:"client"`
	Rules          string `csv:"rules"`

	Sentence string
	Values   []Value

	MergeWarning string // of a run's pull request
	mergeRule    string // from mergerule.Escape
}

// Escape is a dangerous call that was allowed without a second person.
type Escape struct {
	Call
	Effects  string `csv:"effects"`
	Cause    string `csv:"cause"`
	RanAt    string `csv:"allowed_at"`
	Event    uint64 `csv:"event"`
	TeamID   string `csv:"team_id"`
	PersonID string `csv:"person_id"`
	AgentID  string `csv:"agent_id"`
	Leaf     string `csv:"leaf_hash"`
}

// Outside is a time in which no enforcing team covered an agent.
type Outside struct {
	Agent    string `csv:"agent"`
	Person   string `csv:"person"`
	Team     string `csv:"team"`
	Reason   string `csv:"reason"`
	From     string `csv:"from"`
	To       string `csv:"to"`
	Duration string `csv:"duration"`
	Event    string `csv:"event"` // empty if it was outside before level 8
	AgentID  string `csv:"agent_id"`
	PersonID string `csv:"person_id"`
	TeamID   string `csv:"team_id"`
}

// Need is what a dangerous call needed in a team for some time.
type Need struct {
	Team    string `csv:"team"`
	From    string `csv:"from"`
	To      string `csv:"to"`
	Call    string `csv:"call"`
	Command string `csv:"example"`
	Needs   string `csv:"needs"`
	Rules   string `csv:"rules"`
	TeamID  string `csv:"team_id"`
}

// Approval is a request that needed a second person.
type Approval struct {
	Call
	CausedBy   string `csv:"caused_by"`
	Decision   string `csv:"decision"`
	DecidedBy  string `csv:"decided_by"`
	DecidedAt  string `csv:"decided_at"`
	Method     string `csv:"method"`
	Outcome    string `csv:"outcome"`
	PersonID   string `csv:"person_id"`
	AgentID    string `csv:"agent_id"`
	DeciderIDs string `csv:"decided_by_ids"`
	Leaf       string `csv:"leaf_hash"`
	TeamID     string `csv:"team_id" since:"2"`

	// The page of version 2 shows CausedBy in these two parts.
	NamedCauses    string
	UnknownStarter bool
}

// Period is a time in which a team's settings did not change. Without a team, it is that of a policy.
type Period struct {
	Team          string `csv:"team"`
	From          string `csv:"from"`
	To            string `csv:"to"`
	Duration      string `csv:"duration"`
	Supervision   string `csv:"supervision"`
	Approvers     string `csv:"approvers"`
	OtherPrograms bool   `csv:"other_programs"`
	Rules         string `csv:"approval_rules"`
	SetBy         string `csv:"set_by"`
	Event         uint64 `csv:"event"`
	TeamID        string `csv:"team_id" since:"2"`
}

// Change is a change to the rule, or to who decides.
type Change struct {
	Event     uint64 `csv:"event"`
	Time      string `csv:"time"`
	Author    string `csv:"author"`
	Text      string `csv:"change"`
	Weakens   string `csv:"weakens"`
	Kind      string `csv:"kind"`
	AuthorID  string `csv:"author_id"`
	SubjectID string `csv:"subject_id" since:"2"`

	// Of an event that the rule of two admins protects. A use of the authority's key has only a Reason.
	SecondAdmin   string `csv:"second_admin" since:"2"`
	Request       string `csv:"request" since:"2"`
	Reason        string `csv:"reason" since:"2"`
	SecondAdminID string `csv:"second_admin_id" since:"2"`

	Difference string // of a policy
	ListsSteps bool   // it is a confirmation whose Text says what the request changed
}

// AdminPeriod is a time in which the rule of two admins was on, or off.
type AdminPeriod struct {
	From      string `csv:"from"`
	To        string `csv:"to"`
	Duration  string `csv:"duration"`
	TwoAdmins string `csv:"two_admins"`
	SetBy     string `csv:"set_by"`
	Event     string `csv:"event"` // empty if the rule had never been on
}

// Exception is something that needed two people, and that a key or one person did.
type Exception struct {
	Event    uint64 `csv:"event"`
	Time     string `csv:"time"`
	Type     string `csv:"type"`
	Person   string `csv:"person"` // the key's operator, if known, or the approver
	Text     string `csv:"description"`
	Reason   string `csv:"reason"`
	Request  string `csv:"request"`
	PersonID string `csv:"person_id"`
	OtherID  string `csv:"other_id"` // the approver's other identity
}

// Gap is a sign that something escaped the control, or a time about which nothing is known.
type Gap struct {
	Event   uint64 `csv:"event"`
	From    string `csv:"from"`
	To      string `csv:"to"`
	Type    string `csv:"type"`
	Agent   string `csv:"agent"`
	Client  string `csv:"client"`
	Text    string `csv:"description"`
	AgentID string `csv:"agent_id" since:"2"`

	Person         string `csv:"person" level:"9"`
	PersonID       string `csv:"person_id" level:"9"`
	Operation      string `csv:"operation" level:"9"`
	Arguments      string `csv:"arguments" level:"9"`
	ArgumentsState string `csv:"arguments_state" level:"9"`

	Call *Call // of a control.KindUnchecked
}

// Table counts rows, writes them as CSV, and keeps the first ones for a page.
type Table[R any] struct {
	Count int `json:"rows"`
	Shown []R `json:"-"`

	out     io.Writer
	columns [][]int // field indexes
}

func newTable[R any](f *files, name string) *Table[R] {
	t := &Table[R]{out: f.open(name)}
	var header []string
	for _, field := range reflect.VisibleFields(reflect.TypeFor[R]()) {
		exists := (field.Tag.Get("since") == "" || f.version >= control.V2) && (field.Tag.Get("level") == "" || f.level9)
		if name := field.Tag.Get("csv"); name != "" && exists {
			header = append(header, name)
			t.columns = append(t.columns, field.Index)
		}
	}
	_, _ = io.WriteString(t.out, "\ufeff"+csvLine(header)) // the mark makes Excel read UTF-8
	return t
}

func (t *Table[R]) add(row R) {
	if t.Count++; t.Count <= maxShownRows {
		t.Shown = append(t.Shown, row)
	}
	if t.out == nil {
		return
	}
	value := reflect.ValueOf(row)
	cells := make([]string, len(t.columns))
	for i := range cells {
		cells[i] = fmt.Sprint(value.FieldByIndex(t.columns[i]))
	}
	_, _ = io.WriteString(t.out, csvLine(cells)) // the writer's owner keeps its errors
}

// Omitted returns how many rows only the CSV file has.
func (t *Table[R]) Omitted() int { return t.Count - len(t.Shown) }

// csvLine quotes every cell, so that any language can derive the same bytes.
func csvLine(cells []string) string {
	for i, cell := range cells {
		cells[i] = `"` + strings.ReplaceAll(table.SpreadsheetText(cell, ` "`), `"`, `""`) + `"`
	}
	return strings.Join(cells, ",") + "\r\n"
}

// files hashes the derived files, and passes them on.
type files struct {
	version control.Version
	level9  bool                        // see control.Statement.CountsUnobserved
	create  func(name string) io.Writer // may be nil
	hashes  map[string]hash.Hash
}

func (f *files) open(name string) io.Writer {
	if f.hashes == nil {
		f.hashes = make(map[string]hash.Hash)
	}
	f.hashes[name] = sha256.New()
	if f.create == nil {
		return f.hashes[name]
	}
	return io.MultiWriter(f.hashes[name], f.create(name))
}

func (f *files) digests() map[string]string {
	sums := make(map[string]string)
	for name, h := range f.hashes {
		sums[name] = fmt.Sprintf("%x", h.Sum(nil))
	}
	return sums
}

// visible escapes the characters that could hide or reorder text. The ranges are fixed, because
// Unicode's categories differ between versions.
func visible(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case r == '\n':
			b.WriteString(`\n`)
		case r < 0x20, 0x7f <= r && r <= 0x9f, 0x200b <= r && r <= 0x200f, 0x2028 <= r && r <= 0x202e, 0x2060 <= r && r <= 0x2069, r == 0xfeff:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

func timeText(ns int64) string { return time.Unix(0, ns).UTC().Format("2006-01-02T15:04:05.000Z") }

func startText(ns int64) string {
	if ns == 0 {
		return "the start of the log"
	}
	return timeText(ns)
}

func durationText(ns int64) string {
	const day = 24 * time.Hour
	d := time.Duration(ns)
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d/day)
	case d >= time.Minute:
		return d.Truncate(time.Second).String()
	}
	return d.Truncate(time.Millisecond).String()
}
