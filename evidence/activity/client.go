package activity

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	"github.com/creto-systems/creto/oversight/origin"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Search is a client's filters, with what it has found so far. Zero filters select everything.
type Search struct {
	Conn                 grpc.ClientConnInterface
	Tenant, Person, Team []byte
	From, To             int64 // ns; half-open
	Words, File, Outcome string
	Where                string // words of the repository, branch, directory or client
	Decision, Rule       string
	Decider              []byte // a person whose vote decided
	Book                 string // ID of the price book of sessions; by default, all that have costs
	Limit                int    // of rows
	Cursor               string // where the next request starts; empty at the start and the end

	Calls []Call
	Notes []string                         // sentences that say what the result covers and omits
	Last  *cretov1.SearchToolCallsResponse // nil before the first step
}

// Call is a cretov1.ToolCall for printing.
type Call struct {
	Index     uint64   `json:"index,string"`
	Time      string   `json:"time"`
	TimeNs    int64    `json:"-"`
	Person    string   `json:"person"`
	Agent     string   `json:"agent"`
	AgentID   string   `json:"agent_id" table:"-"`
	Outcome   string   `json:"outcome"`
	Decision  string   `json:"decision,omitempty"` // one of Decisions
	DecidedBy []string `json:"decided_by,omitempty"`
	Rules     []string `json:"rules,omitempty" table:"-"`
	Operation string   `json:"operation"`
	Where     string   `json:"where,omitempty"` // the repository and branch, or else the directory
	Summary   string   `json:"summary"`

	Origin origin.Origin `json:"origin,omitzero" table:"-"`
}

func newCall(c *cretov1.ToolCall) Call {
	from := origin.Origin{Client: c.Client, Version: c.ClientVersion, Directory: c.Directory, Repository: c.Repository, Branch: c.Branch}
	return Call{
		Index: c.Index, Time: formatTime(c.TimeNs), TimeNs: c.TimeNs, Person: c.PersonName, Agent: c.AgentName, AgentID: c.AgentId,
		Outcome: c.Outcome, Operation: c.Operation, Summary: c.Summary, Decision: c.Decision, DecidedBy: c.DecidedBy, Rules: c.Rules,
		Where: strings.TrimSpace(cmp.Or(c.Repository, c.Directory) + " " + c.Branch), Origin: from,
	}
}

// QuietID returns what the CLI prints with --quiet.
func (c Call) QuietID() string { return fmt.Sprint(c.Index) }

// Select sets Person, Decider and Team from names, which may be empty.
func (s *Search) Select(ctx context.Context, person, decider, team string, identity, account func(context.Context, string) (nhi.ID, error)) error {
	for _, filter := range []struct {
		name string
		id   *[]byte
	}{{person, &s.Person}, {decider, &s.Decider}} {
		if filter.name == "" {
			continue
		}
		id, err := identity(ctx, filter.name)
		if err != nil {
			return err
		} else if id.IsZero() { // the node would ignore the filter
			return status.Errorf(codes.InvalidArgument, "no person has the ID %s", id)
		}
		*filter.id = id[:]
	}
	if team == "" {
		return nil
	}
	id, err := account(ctx, team)
	if s.Team = id[:]; err == nil && id.IsZero() {
		return status.Errorf(codes.InvalidArgument, "no team or account has the ID %s", id)
	}
	return err
}

// Run searches tool calls up to the end or the limit. It reports progress in events.
func (s *Search) Run(ctx context.Context, progress func(done, total uint64)) error {
	for s.Last == nil || s.Cursor != "" && len(s.Calls) < s.Limit {
		if err := s.Step(ctx); err != nil {
			return err
		}
		progress(s.Last.ReachedEvents, s.Last.TotalEvents)
	}
	return nil
}

// Step makes one request. An error leaves the search unchanged.
func (s *Search) Step(ctx context.Context) error {
	res, err := cretov1.NewActivityServiceClient(s.Conn).SearchToolCalls(ctx, &cretov1.SearchToolCallsRequest{
		Tenant: s.Tenant, Owner: s.Person, Account: s.Team, FromTimeNs: s.From, ToTimeNs: s.To,
		Text: s.Words, Path: s.File, Where: cmp.Or(origin.RepositoryLabel(s.Where), s.Where), Outcome: s.Outcome,
		Decision: s.Decision, DecidedBy: s.Decider, Rule: s.Rule,
		Cursor: s.Cursor, PageSize: uint32(min(s.Limit-len(s.Calls), rpcarg.MaxPageSize)),
	})
	if err != nil {
		return err
	}
	for _, c := range res.Calls {
		s.Calls = append(s.Calls, newCall(c))
	}
	s.Cursor, s.Last = res.NextCursor, res
	s.Notes = []string{fmt.Sprintf("Tool calls searched: %d. Matches: %d.", res.Searched, res.Matched)}
	s.noteIf(s.Cursor != "", "Not searched yet: the oldest %d of the period's %d events.", res.TotalEvents-res.ReachedEvents, res.TotalEvents)
	s.noteIf(res.OwnOnly, "Not searched: agents other than your own. The investigator role can search them.")
	s.noteUnrecorded(res.UnrecordedTeams)
	s.noteIf(s.Where != "", "Calls from the MCP gateway, or from a hook of release 0.6 or earlier, do not say where they ran, so they never match.")
	s.noteIf(res.Hidden > 0, "Not searched: %d that you may not read.", res.Hidden)
	s.noteIf(res.Erased > 0, "Not searched: %d whose arguments were erased, expired or not stored.", res.Erased)
	s.noteIf(res.PrunedBeforeNs > 0, "Not searched: calls before %s, which retention has pruned.", formatTime(res.PrunedBeforeNs))
	return nil
}

// maxNamedTeams keeps a note readable in a company that supervises few of its teams.
const maxNamedTeams = 20

func (s *Search) noteUnrecorded(teams []*cretov1.UnrecordedTeam) {
	var names []string
	for _, team := range teams[:min(len(teams), maxNamedTeams)] {
		name := fmt.Sprintf("%q", team.Name)
		if team.Partly {
			name += " (part of the period)"
		}
		names = append(names, name)
	}
	if more := len(teams) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("and %d more teams", more))
	}
	s.noteIf(len(teams) > 0, "Not recorded: the shell commands and file edits of %s, because supervision was off.", strings.Join(names, ", "))
}

func (s *Search) noteIf(condition bool, format string, args ...any) {
	if condition {
		s.Notes = append(s.Notes, fmt.Sprintf(format, args...))
	}
}

// CSV returns the calls as cells. Released programs read the columns by position, so the decision and
// the origin come last, and only with details.
func (s *Search) CSV(details bool) (header []string, rows [][]string) {
	header = []string{"index", "time", "person", "agent", "agent_id", "outcome", "operation", "summary"}
	if details {
		header = append(header, "decision", "decided_by", "rules", "repository", "branch", "directory", "client")
	}
	for _, c := range s.Calls {
		row := []string{c.QuietID(), c.Time, c.Person, c.Agent, c.AgentID, c.Outcome, c.Operation, c.Summary}
		if from := c.Origin; details {
			row = append(row, c.Decision, strings.Join(c.DecidedBy, ", "), strings.Join(c.Rules, ", "),
				from.Repository, from.Branch, from.Directory, from.ClientAndVersion())
		}
		rows = append(rows, row)
	}
	return header, rows
}

func formatTime(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339) }
