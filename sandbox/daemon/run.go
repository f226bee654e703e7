package daemon

import (
	"context"
	"crypto/rand"
	"io"
	"slices"

	"google.golang.org/grpc/codes"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/delivery"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/sandbox/daemon/guest"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// runSandbox is a run's session, as package delivery uses it.
type runSandbox struct{ *session }

func (s runSandbox) Exec(ctx context.Context, c guest.Command) (int, error) {
	p, err := s.startCommand(rand.Text(), c)
	if err != nil {
		return 0, err
	}
	_ = p.Stdin.Close()
	defer context.AfterFunc(ctx, func() { _ = p.Signal(s.alive, sigkill) })() // fails only if the sandbox has ended
	return p.Wait(context.WithoutCancel(ctx))
}

func (s runSandbox) Exists(ctx context.Context, path string) (bool, error) {
	size, err := workSandbox{guest: s.instance.guest}.Size(ctx, path)
	return err == nil && size >= 0, err
}

func (s runSandbox) Download(ctx context.Context, path string, w io.Writer) error {
	return workSandbox{guest: s.instance.guest}.Download(ctx, path, w)
}

func (s runSandbox) HasFiles(ctx context.Context, path string) bool {
	files, err := s.instance.guest.ListFiles(ctx, path)
	if err == nil {
		return len(files) > 0
	}
	exists, err := s.Exists(ctx, path)
	return exists || err != nil
}

func (s runSandbox) Remove(ctx context.Context, path string) error {
	return s.instance.guest.Remove(ctx, path, false)
}

func (s runSandbox) Forge() (*forge.Client, error) { return s.egress.Forge() }

func (s runSandbox) PrivateSources(ctx context.Context) []string { return s.egress.PrivateSources(ctx) }

func (s runSandbox) EndModelCalls() { s.egress.EndModelCalls() }

func (s runSandbox) EndAbandoned() { s.endIdle() }

// noteClone makes the first repository that the caller clones into a run the run's own.
func (s *session) noteClone(c guest.Command) {
	url := runspec.Command{Argv: c.Args}.Repository()
	if s.delivery != nil && url != "" && s.egress.SetRepository(url) {
		s.delivery.Cloned(delivery.Clone{URL: url, Dir: c.Args[len(c.Args)-1], Env: slices.Clone(c.Env)})
	}
}

// endIdle ends a sandbox that nobody uses. A run first stops its program and delivers its work.
func (s *session) endIdle() {
	if s.delivery != nil {
		for _, p := range s.processes.started() {
			_ = p.guest.Signal(s.alive, sigkill) // fails only if the sandbox has ended
		}
		s.delivery.Abandon()
	}
	s.end(kind.EndIdle, "")
}

func (ps *processService) BeginRun(ctx context.Context, r *cretov1.BeginRunRequest) (*cretov1.BeginRunResponse, error) {
	return inRun(ctx, ps.node, r.GetClaim(), func(s *session) (*cretov1.BeginRunResponse, error) { return s.delivery.Begin(r) })
}

func (ps *processService) WatchRun(ctx context.Context, r *cretov1.WatchRunRequest) (*cretov1.WatchRunResponse, error) {
	return inRun(ctx, ps.node, r.GetClaim(), func(s *session) (*cretov1.WatchRunResponse, error) {
		done, err := s.work.watch(r.GetDirectory())
		return &cretov1.WatchRunResponse{Done: done}, err
	})
}

func (ps *processService) FinishRun(ctx context.Context, r *cretov1.FinishRunRequest) (*cretov1.FinishRunResponse, error) {
	return inRun(ctx, ps.node, r.GetClaim(), func(s *session) (*cretov1.FinishRunResponse, error) {
		s.program.CompareAndSwap(nil, s.lastCommand())
		resp := s.delivery.Finish(r)
		resp.KeepsExitCode = true
		return resp, nil
	})
}

func (ps *processService) FailRun(ctx context.Context, r *cretov1.FailRunRequest) (*cretov1.FailRunResponse, error) {
	return inRunningSandbox(ctx, ps.node, r.GetClaim(), func(_ context.Context, s *session) (*cretov1.FailRunResponse, error) {
		text := runspec.FailureTexts[r.GetCause()]
		if s.delivery == nil || text == "" {
			return nil, reasonError(codes.InvalidArgument, "invalid", "sandbox %d is not a run, or the cause %q is unknown", r.GetClaim(), r.GetCause())
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.failure = text
		return new(cretov1.FailRunResponse), nil
	})
}

// inRun is inRunningSandbox for calls about a run's work.
func inRun[T any](ctx context.Context, n *Node, claim uint64, call func(*session) (T, error)) (T, error) {
	return inRunningSandbox(ctx, n, claim, func(_ context.Context, s *session) (response T, err error) {
		if s.delivery == nil {
			return response, reasonError(codes.FailedPrecondition, "task", "sandbox %d is not a run", claim)
		}
		if response, err = call(s); err != nil {
			return response, reasonError(codes.FailedPrecondition, "task", "%v", err)
		}
		return response, nil
	})
}
