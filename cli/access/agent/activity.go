package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence/activity"
	"github.com/creto-systems/creto/internal/table"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewActivityCmd returns "creto activity".
func NewActivityCmd(env *cmdenv.Env) *cobra.Command {
	var s activity.Search
	var person, decider, team, from, to string
	var sessions, details bool
	var limit uint16
	c := &cobra.Command{
		Use: "activity [WORDS...]", Short: "Search agents' tool calls, or list their sessions",
		Long: `Search the tool calls that you may read, newest first, including allowed ones. Each word must start a
word of the tool's name or arguments. Quote words that start with a dash.
Standard error says what was not searched.`,
		Example: `  creto activity "git push --force" --from 30d -o csv
  creto activity --outcome approved --from 30d -o csv --details
  creto activity --sessions --team payments --from 7d`,
		Args: cobra.ArbitraryArgs, Annotations: map[string]string{cmdenv.WritesCSV: "true"},
		RunE: func(c *cobra.Command, args []string) (err error) {
			s.Words, s.Limit = strings.Join(args, " "), cmp.Or(int(limit), math.MaxInt32)
			if limit == 0 && env.Settings.Output == "table" && !env.Settings.Quiet {
				s.Limit = 50
			}
			if sessions && (s.Words+s.File+s.Where+s.Outcome+s.Decision+s.Rule+decider != "" || env.Settings.Output == cmdenv.CSV) {
				return exit.UsageError(errors.New("--sessions cannot be combined with words, --file, --where, --outcome, --decision, --decided-by, --rule or -o csv"))
			}
			if s.Book != "" && !sessions {
				return exit.UsageError(errors.New("--book requires --sessions"))
			}
			if s.From, s.To, err = cmdenv.TimeRange(from, to); err != nil {
				return err
			}
			if err := s.Select(c.Context(), person, decider, team, env.ResolveIdentity, env.ResolveAccount); err != nil {
				return err
			}
			return env.LongCall(c.Context(), func(ctx context.Context, client *creto.Client, tenant []byte, progress func(done, total uint64)) error {
				s.Conn, s.Tenant = client, tenant
				if sessions {
					env.Settings.SayUnmeasured(ctx, env.Err, client, tenant)
					return printSessions(ctx, env, &s, func(ctx context.Context, req *cretov1.QueryCostRequest) (*cretov1.QueryCostResponse, error) {
						return creto.Answer(ctx, client, cretov1.NewCostServiceClient(client).StreamCost, req, progress)
					})
				}
				return printToolCalls(ctx, env, &s, details, progress)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&s.File, "file", "", "only calls with an argument that contains this part of a path")
	f.StringVar(&s.Where, "where", "", "only calls whose repository, branch, directory or client has these words")
	f.StringVar(&s.Outcome, "outcome", "", "only calls with this outcome, such as allowed, denied, or approved by a second person")
	f.StringVar(&s.Decision, "decision", "", "only calls with this decision: "+strings.Join(activity.Decisions, ", "))
	f.StringVar(&decider, "decided-by", "", "only calls that this person approved, confirmed or denied")
	f.StringVar(&s.Rule, "rule", "", "only calls that the rule with this ID allowed, denied or held")
	f.BoolVar(&details, "details", false, "with -o csv, add the decision, who decided, the rules and where the call ran")
	f.StringVar(&person, "person", "", "only the agents of this person; finance needs the ID, which -o json shows")
	f.StringVar(&team, "team", "", "only this team or account")
	f.StringVar(&from, "from", "", "start: a UTC date, a time, or a duration before now such as 7d (default for --sessions: the previous UTC day)")
	f.StringVar(&to, "to", "", "end, exclusive; in the same forms as --from")
	f.Uint16Var(&limit, "limit", 0, "show at most this many rows (default: 50 in a table, otherwise all)")
	f.StringVar(&s.Cursor, "cursor", "", "continue an earlier command that had the same filters")
	f.BoolVar(&sessions, "sessions", false, "list sessions instead, the most expensive first")
	f.StringVar(&s.Book, "book", "", "with --sessions, count only the price book with this ID (default: all that have costs)")
	return c
}

// printToolCalls prints a table also after an error, so that the search can continue from its cursor.
func printToolCalls(ctx context.Context, env *cmdenv.Env, s *activity.Search, details bool, progress func(done, total uint64)) error {
	err := s.Run(ctx, progress)
	if err != nil && (s.Last == nil || env.Settings.Output != "table") {
		return err
	}
	defer printNotes(env, s)
	if env.Settings.Output == cmdenv.CSV && !env.Settings.Quiet {
		header, rows := s.CSV(details)
		return table.WriteCSV(env.Stdout(), header, rows)
	}
	return errors.Join(err, cmdenv.PrintList(env, s.Calls))
}

func printSessions(ctx context.Context, env *cmdenv.Env, s *activity.Search, price activity.Pricer) error {
	sessions, err := s.Sessions(ctx, price)
	if message := status.Convert(err).Message(); strings.HasPrefix(message, "several price books") {
		return exit.UsageError(errors.New(message), "pass an ID with --book")
	} else if err != nil {
		return err
	}
	defer printNotes(env, s)
	env.Settings.SayOwnOnly(env.Err, "its own agent's sessions")
	for _, session := range sessions {
		if len(session.Unresolved) > 0 {
			s.Notes = append(s.Notes, fmt.Sprintf("Session %q: %s.", session.ID, session.Unresolved.Phrase()))
		}
	}
	s.Notes = append(s.Notes, "Its owner or an investigator can open a session with `creto agent timeline --session ID`.")
	return cmdenv.PrintList(env, sessions)
}

func printNotes(env *cmdenv.Env, s *activity.Search) {
	env.Infof("%s", strings.Join(s.Notes, "\n"))
	if s.Cursor != "" {
		env.Infof("To continue, add --cursor %s", s.Cursor)
	}
}
