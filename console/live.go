package console

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/creto-systems/creto/console/budgetindex"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	// changeInterval is how often the waiting requests of a tenant together look for a commit.
	changeInterval = 150 * time.Millisecond
	// spendInterval replaces it for Spend, which people leave open all day.
	spendInterval = time.Second
	// changeWait is how long a request waits. It is below requestTimeout.
	changeWait = 12 * time.Second
)

// changes serves the long poll of static/live.js.
type changes struct {
	*Console
	index *budgetindex.Index

	watchServer sync.Once
	stopping    chan struct{}
}

// wait answers when a commit later than the time "after" concerns the person, with the time to pass
// next. If none comes, it answers 204. Only their own agents' events concern a member.
func (c *changes) wait(r *request) error {
	after, err := strconv.ParseInt(r.Form.Get("after"), 10, 64)
	if err != nil {
		return failure(http.StatusBadRequest, "The parameter after is not a time in nanoseconds.")
	}
	// A server waits for its requests before it stops.
	c.watchServer.Do(func() {
		if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok {
			server.RegisterOnShutdown(sync.OnceFunc(func() { close(c.stopping) }))
		}
	})
	var member nhi.ID
	if !r.Can(roles.MeterRead) && !r.Can(roles.EventRead) {
		member = r.Human
	}
	source := c.indexSource(r.Context(), r.Tenant, cretov1.Consistency_CONSISTENCY_STALE)
	interval, spend := changeInterval, r.Form.Get("region") == "spend"
	if spend {
		interval = spendInterval
	}
	tick, timeout := time.Tick(interval), time.After(changeWait)
	for {
		at, err := c.index.ChangedAt(r.Context(), r.Tenant, member, spend, interval, source)
		if err != nil {
			return err
		}
		if at > after {
			r.w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			_, _ = fmt.Fprint(r.w, at) // fails only if the browser has gone
			return nil
		}
		select {
		case <-tick:
		case <-timeout:
			r.w.WriteHeader(http.StatusNoContent)
			return nil
		case <-c.stopping:
			return errUnavailable
		case <-r.Context().Done():
			return r.Context().Err()
		}
	}
}

func (c *Console) indexSource(ctx context.Context, tenant nhi.ID, consistency cretov1.Consistency) budgetindex.Source {
	return func(fn func(budgetindex.State) error) error {
		return c.cfg.Approvals.Read(ctx, tenant, consistency, func(s *approvalapi.State) error {
			return fn(budgetindex.State{View: s.View, Log: s.Log(), Now: s.Info.GetTimeNs()})
		})
	}
}
