package nodeupdate

import (
	"context"

	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// drain moves new calls to the other nodes, and waits for the running ones. A failure is only
// reported, because a node that is partly drained needs its restart.
func (u *update) drain(ctx context.Context) {
	switch {
	case !u.before.hasLeader():
		u.Log("The node does not answer or has no leader, so it is not drained.")
		return
	case u.before.alone():
		u.Log("Waiting up to %v for a pause between calls. This is the only node, so new calls fail while it restarts.", u.Wait)
	default:
		u.Log("Draining: new calls go to the other nodes, and running calls have %v to finish.", u.Wait)
	}
	running, err := u.requestDrain(ctx)
	if err != nil {
		u.Log("warning: the drain did not finish, so the restart can end running calls: %s", status.Convert(err).Message())
	} else if running > 0 {
		u.Log("warning: calls still running after %v: %d. The restart ends them within 30 seconds.", u.Wait, running)
	}
}

func (u *update) requestDrain(ctx context.Context) (running int, err error) {
	conn, err := dial(u.old)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, u.Delay+u.Wait+healthTimeout)
	defer cancel()
	r, err := cretov1.NewClusterServiceClient(conn).Drain(ctx, &cretov1.DrainRequest{WaitNs: int64(u.Wait), DelayNs: int64(u.Delay)})
	return int(r.GetRunningCalls()), err
}
