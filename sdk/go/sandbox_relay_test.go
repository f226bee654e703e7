package creto

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// outage is a connection whose calls fail until a time.
type outage struct {
	grpc.ClientConnInterface
	err   error
	until time.Time
}

func (o *outage) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	if time.Now().Before(o.until) {
		return o.err
	}
	return nil
}

func TestSandboxCallsOutlastAnOutage(t *testing.T) {
	const short = 30 * time.Second
	down := status.Error(codes.Unavailable, "connection refused")
	for name, c := range map[string]struct {
		byDefault               bool
		err                     error
		outage, deadline, takes time.Duration
	}{
		"unavailable":   {err: down, outage: short, deadline: time.Hour, takes: short},
		"no answer":     {err: status.Error(codes.DeadlineExceeded, "attempt"), outage: short, deadline: time.Hour, takes: short},
		"expired token": {err: fmt.Errorf("%w: refused", errExchangeFailed), outage: short, deadline: time.Hour, takes: short},
		"by default":    {byDefault: true, err: down, outage: short, deadline: time.Hour},
		"deadline":      {err: down, outage: short, deadline: 5 * time.Second, takes: 5 * time.Second},
		"long outage":   {err: down, outage: time.Hour, deadline: time.Hour, takes: nodeWait + time.Second},
		"no capacity":   {err: status.Error(codes.ResourceExhausted, "full"), outage: short, deadline: time.Hour},
		"refused JWT":   {err: &ExchangeError{Code: "invalid_grant"}, outage: short, deadline: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := new(outage)
			conn := &sandboxConn{ClientConnInterface: cluster}
			if !c.byDefault {
				(&Sandboxes{conn: conn}).WaitForCluster()
			}
			start := time.Now()
			cluster.err = c.err
			cluster.until = start.Add(c.outage)
			ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
			defer cancel()
			err := conn.Invoke(ctx, "/Read", nil, nil)
			if took := time.Since(start); took != c.takes || (err == nil) != (c.takes == c.outage) {
				t.Errorf("%s: got %v after %s, want a result after %s", name, err, took, c.takes)
			}
		})
	}
}
