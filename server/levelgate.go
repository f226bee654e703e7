package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"path"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/level"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/rest"
)

// levelGate keeps clients and the leader's tasks away from state below [level.MinServed], so that no
// service needs to know an earlier level. Until the cluster is finalized, a node only replicates, keeps
// time, publishes checkpoints and answers its operators.
type levelGate struct {
	log *ledger.Log
	// barrier returns when the node has applied every acknowledged write.
	barrier func(context.Context) error
	open    atomic.Bool // the active level never falls
}

// catchUpTimeout is how long a request waits for a node that replays its log or looks for the leader.
const catchUpTimeout = 10 * time.Second

// active returns the feature level of the node's state.
func (g *levelGate) active() (uint32, error) {
	snap, err := g.log.Read()
	if err != nil {
		return 0, err
	}
	return snap.Active(), snap.Close()
}

// check returns nil if the node serves clients. Its error is a temporary one, so that senders keep
// their events.
func (g *levelGate) check() error {
	if g.open.Load() {
		return nil
	}
	active, err := g.active()
	if err != nil {
		return err
	}
	if active < level.MinServed {
		return &Error{
			Kind: KindUnavailable, After: time.Second,
			Message: fmt.Sprintf("this node is at feature level %d, and serves clients only from level %d", active, level.MinServed),
			Hint:    "an operator must upgrade every node and run `creto cluster finalize`",
		}
	}
	g.open.Store(true)
	return nil
}

// admit is check for a request. A new node replays the earlier levels of any cluster, so the request
// waits until the node has caught up.
func (g *levelGate) admit(ctx context.Context) error {
	if g.check() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for {
		err := g.barrier(ctx)
		if refusal := g.check(); refusal == nil || err == nil {
			return refusal
		}
		if ctxtime.Sleep(ctx, edge.RetryAfter) != nil {
			return edge.Unavailable("this node has not caught up with a leader", err)
		}
	}
}

// admitCall is admit for a gRPC method.
func (g *levelGate) admitCall(ctx context.Context, method string) error {
	if g.open.Load() || servedAtEveryLevel(method) {
		return nil
	}
	return g.admit(ctx)
}

// servedAtEveryLevel reports whether a method is needed to operate, back up or finalize a cluster.
func servedAtEveryLevel(method string) bool {
	switch method {
	case cretov1.IdentityService_GetTenant_FullMethodName, // an admin signs for the ledger ID in its answer
		cretov1.LedgerService_GetTrust_FullMethodName,
		cretov1.LedgerService_GetHeads_FullMethodName,
		cretov1.LedgerService_GetConsistency_FullMethodName,
		cretov1.LogKeyService_FetchLogKey_FullMethodName,
		cretov1.LogKeyService_ListLogKeys_FullMethodName:
		return true
	}
	switch path.Dir(method) {
	case "/creto.v1.CertificateService", "/creto.v1.ClusterService", "/creto.v1.MaintenanceService", "/creto.v1.NodeService",
		"/creto.v1.RemoteBackupService", "/creto.v1.TestClockService", "/grpc.health.v1.Health":
		return true
	}
	return false
}

// handler refuses every request while the gate is closed.
func (g *levelGate) handler(next http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := g.admit(r.Context()); err != nil {
			rest.WriteError(w, toStatus(r.Context(), log, "check the feature level", err))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// delay returns a task that starts once the gate is open.
func (g *levelGate) delay(task func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		for {
			applied := g.log.Applied()
			if g.check() == nil {
				return task(ctx)
			}
			select {
			case <-applied:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}
