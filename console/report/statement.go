package report

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/statement"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const statementTable = "statement"

// HasStatement reports whether the report covers whole days and all models, as a statement does.
func (s *Spend) HasStatement() bool {
	for _, f := range s.Filters {
		if f.Key == "model" {
			return false
		}
	}
	return !s.From.IsZero() && s.From.Equal(s.From.Truncate(day))
}

// fileName adds the report's period to the name of a download.
func (s *Spend) fileName(name string) string { return name + "-" + statement.Period(s.Range).String() }

// statement reads the statement of the report's period, with its filters.
func (r *Reader) statement(ctx context.Context, s *Spend, req *cretov1.QueryCostRequest, markEstimates bool) error {
	if !s.HasStatement() {
		return InputError("A statement covers whole days and all models. Choose other dates, or remove the model filter.")
	}
	if req.GroupBy = nil; len(s.Books) > 1 {
		req.BookId = s.bookID()
	}
	file, err := statement.Fetch(ctx, r.conn, req, statement.Period(s.Range), markEstimates, nil)
	switch {
	case status.Code(err) == codes.DeadlineExceeded:
		return InputError("This statement takes too long for the console. Reload to continue it, or run creto usage statement.")
	case err != nil:
		return err
	case file.Incomplete != "" && file.Incomplete != statement.OwnRowsOnly: // a member's page says whose it is
		return inputErrorf("The statement is incomplete: %s. To get it anyway, run creto usage statement.", file.Incomplete)
	}
	s.statement = file.CSV
	return nil
}
