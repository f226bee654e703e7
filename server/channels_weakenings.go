package server

import (
	"context"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/control"
)

// requestWeakenings implements notify.Config.Weakenings.
func (s *Server) requestWeakenings(ctx context.Context, state *approvalapi.State, r *request.Request) ([]control.Change, error) {
	return changereview.WeakeningsOf(ctx, state, r, s.now(), s.ledger.Kind)
}
