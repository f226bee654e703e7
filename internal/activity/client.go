package activity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/lib/rpcarg"
	"github.com/creto-systems/creto/internal/oversight/origin"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Search is a client's filters, with what it has found so far. Zero filters select everything.
type Search struct {
	Conn                 grpc.ClientConnInterface
	Tenant, Person, Team []byte
	From, To             int64 // ns; half-open
	Words, File, Outcome string
	Where                string // words of the repository, branch, directory or client
	Limit                int    // of rows
	Cursor               string // where the next request starts; empty at the start and the end

	Calls []Call
	Notes []string                         // sentences that say what the result covers and omits
	Last  *cretov1.SearchToolCallsResponse // nil before the first step
}

// Call is a cretov1.ToolCall for printing.
type Call struct {
	Index     uint64 `json:"index,string"`
	Time      string `json:"time"`
	TimeNs    int64  `json:"-"`
	Person    string `json:"person"`
	Agent     string `json:"agent"`
	AgentID   string `json:"agent_id" table:"-"`
	Outcome   string `json:"outcome"`
	Operation string `json:"operation"`
	Where     string `json:"where,omitempty"` // the repository and branch, or else the directory
	Summary   string `json:"summary"`

	Origin origin.Origin `json:"origin,omitzero" table:"-"`
}

func newCall(c *cretov1.ToolCall) Call {
	from := origin.Origin{Client: c.Client, Version: c.ClientVersion, Directory: c.Directory, Repository: c.Repository, Branch: c.Branch}
	return Call{
		Index: c.Index, Time: formatTime(c.TimeNs), TimeNs: c.TimeNs, Person: c.PersonName, Agent: c.AgentName, AgentID: c.AgentId,
		Outcome: c.Outcome, Operation: c.Operation, Summary: c.Summary,
		Where: strings.TrimSpace(cmp.Or(c.Repository, c.Directory) + " " + c.Branch), Origin: from,
	}
}

// QuietID returns what the CLI prints with --quiet.
func (c Call) QuietID() string { return fmt.Sprint(c.Index) }

// Select sets Person and Team from names, which may be empty.
func (s *Search) Select(ctx context.Context, person, team string, identity, account func(context.Context, string) (nhi.ID, error)) error {
	if person != "" {
		id, err := identity(ctx, person)
		if err != nil {
			return err
		}
		s.Person = id[:]
	}
	if team == "" {
		return nil
	}
	id, err := account(ctx, team)
	s.Team = id[:]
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
		Cursor: s.Cursor, PageSize: uint32(min(s.Limit-len(s.Calls), rpcarg.MaxPageSize)),
	})
	if err != nil {
		return err
	}
	for _, c := range res.Calls {
		if s.Where != "" && c.Client == "" { // the node has ignored the filter
			return errors.New("this node cannot search by where a call ran; upgrade the cluster")
		}
		s.Calls = append(s.Calls, newCall(c))
	}
	s.Cursor, s.Last = res.NextCursor, res
	s.Notes = []string{fmt.Sprintf("Tool calls searched: %d. Matches: %d.", res.Searched, res.Matched)}
	s.noteIf(s.Cursor != "", "Not searched yet: the oldest %d of the period's %d events.", res.TotalEvents-res.ReachedEvents, res.TotalEvents)
	s.noteIf(res.OwnOnly, "Not searched: agents other than your own. The investigator role can search them.")
	s.noteIf(s.Where != "", "Calls from the MCP gateway, or from a hook of release 0.6 or earlier, do not say where they ran, so they never match.")
	s.noteIf(res.Hidden > 0, "Not searched: %d that you may not read.", res.Hidden)
	s.noteIf(res.Erased > 0, "Not searched: %d whose arguments were erased, expired or not stored.", res.Erased)
	s.noteIf(res.PrunedBeforeNs > 0, "Not searched: calls before %s, which retention has pruned.", formatTime(res.PrunedBeforeNs))
	return nil
}

func (s *Search) noteIf(condition bool, format string, args ...any) {
	if condition {
		s.Notes = append(s.Notes, fmt.Sprintf(format, args...))
	}
}

// CSV returns the calls as cells.
func (s *Search) CSV() (header []string, rows [][]string) {
	for _, c := range s.Calls {
		rows = append(rows, []string{c.QuietID(), c.Time, c.Person, c.Agent, c.AgentID, c.Outcome, c.Operation, c.Summary})
	}
	return []string{"index", "time", "person", "agent", "agent_id", "outcome", "operation", "summary"}, rows
}

func formatTime(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339) }
