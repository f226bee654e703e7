package daemon

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/savedwork"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// maxUploads is below the number of calls that a server allows a node at once.
	maxUploads = 4
	partTime   = 15 * time.Second
	// stragglerWait is how long a part waits for the other servers once a majority has it.
	stragglerWait = 2 * time.Second
)

// An uploadError means that no server has taken a save.
type uploadError struct{ error }

// A workUpload sends one save to every server, part by part. The node keeps only one part in memory,
// and nothing on its disk.
type workUpload struct {
	work    *runWork
	ctx     context.Context
	final   bool
	servers []grpc.ClientConnInterface // those that have all parts so far
	part    uint32
	data    []byte
}

func (w *runWork) newUpload(ctx context.Context, final bool) *workUpload {
	return &workUpload{work: w, ctx: ctx, final: final, servers: slices.Collect(maps.Values(w.node.Servers))}
}

func (u *workUpload) Write(p []byte) (n int, _ error) {
	for n < len(p) {
		if len(u.data) == savedwork.PartSize { // only now is it known not to be the last
			if err := u.send(new(cretov1.WriteRunWorkRequest)); err != nil {
				return n, err
			}
		}
		more := min(len(p)-n, savedwork.PartSize-len(u.data))
		u.data, n = append(u.data, p[n:n+more]...), n+more
	}
	return n, nil
}

// Commit succeeds if any server has the save.
func (u *workUpload) Commit(incomplete bool) error {
	err := u.send(&cretov1.WriteRunWorkRequest{Last: true, Final: u.final, Incomplete: incomplete})
	u.work.lacking = len(u.servers) < len(u.work.node.Servers)
	return err
}

// send drops the servers that do not take the part.
func (u *workUpload) send(req *cretov1.WriteRunWorkRequest) error {
	n := u.work.node
	req.Tenant, req.Claim, req.Sequence, req.Part, req.Data = n.Tenant[:], u.work.Claim, u.work.sequence, u.part, u.data
	u.part, u.data = u.part+1, nil
	select {
	case n.uploads <- struct{}{}:
		defer func() { <-n.uploads }()
	case <-u.ctx.Done():
		return u.ctx.Err()
	}
	ctx, cancel := context.WithTimeout(u.ctx, partTime)
	defer cancel()
	type answer struct {
		server grpc.ClientConnInterface
		err    error
	}
	asked := u.servers
	answers := make(chan answer, len(asked))
	for _, server := range asked {
		go func() {
			_, err := cretov1.NewSandboxNodeServiceClient(server).WriteRunWork(ctx, req)
			answers <- answer{server, err}
		}()
	}
	u.servers = nil
	var failure error
	for range asked {
		a := <-answers
		if status.Code(a.err) == codes.DeadlineExceeded {
			a.err = status.Error(codes.Unavailable, "the server does not answer")
		}
		if a.err == nil {
			if u.servers = append(u.servers, a.server); len(u.servers) == len(n.Servers)/2+1 {
				defer time.AfterFunc(stragglerWait, cancel).Stop()
			}
		} else if failure == nil || creto.Unavailable(failure) { // a refusal says more
			failure = a.err
		}
	}
	if len(u.servers) > 0 {
		return nil
	} else if failure == nil {
		failure = status.Error(codes.FailedPrecondition, "no server has taken the earlier parts")
	}
	return uploadError{failure}
}
