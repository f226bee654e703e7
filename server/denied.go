package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/creto-systems/creto/nhi"
)

// deniedPerSecond bounds the records about refused calls: whoever is refused decides how often.
const deniedPerSecond = 10

// denials tells operators of calls that somebody was not allowed to make.
type denials struct {
	log   *slog.Logger
	total *prometheus.CounterVec // by action

	mu     sync.Mutex
	second int64  // guarded by mu
	told   int    // guarded by mu; in that second
	silent uint64 // guarded by mu; refusals without a record since the last one with
}

// of counts a refusal, and records it as long as there are few.
func (d *denials) of(ctx context.Context, c caller, method string, req any, err error) {
	e, ok := errors.AsType[*Error](err)
	// The node's gateway polls until its tenant exists, and logs that itself.
	if !ok || e.Kind != KindDenied && e.Kind != KindNotFound || c.inference {
		return
	}
	d.total.WithLabelValues(string(methods[method].action)).Inc()
	d.mu.Lock()
	now := time.Now().Unix()
	if now != d.second {
		d.second, d.told = now, 0
	}
	d.told++
	tell, silent := d.told <= deniedPerSecond, d.silent
	if tell {
		d.silent = 0
	} else {
		d.silent++
	}
	d.mu.Unlock()
	if !tell {
		return
	}
	args := []any{"method", method, "action", string(methods[method].action), "by", c.String(), "answer", string(e.Kind)}
	if r, ok := req.(interface{ GetTenant() []byte }); ok && len(r.GetTenant()) == len(nhi.ID{}) {
		args = append(args, "tenant", nhi.ID(r.GetTenant()).String())
	}
	if silent > 0 {
		args = append(args, "unrecorded_before", silent)
	}
	d.log.InfoContext(ctx, "call was denied", args...)
}

// String names a caller without saying its token.
func (c caller) String() string {
	switch {
	case c.local:
		return "admin socket"
	case c.principal.System || !c.principal.ID.IsZero():
		return c.principal.String()
	case c.token != nil:
		return "a token"
	}
	return "nobody"
}
