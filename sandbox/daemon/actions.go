package daemon

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

const (
	// runsDir has a directory for each run, with the keys of its unfinished actions.
	runsDir = "runs"
	// actionTimeout limits one RPC about an action, including retries. It outlasts a server's restart.
	actionTimeout = 45 * time.Second
	// withdrawTimeout is how long an ended run tries to withdraw its requests.
	withdrawTimeout = 2 * time.Second
)

// runActions requests the actions of one run. It is the connection of its own checker.
type runActions struct {
	grpc.ClientConnInterface
	session *session
	checker *toolcheck.Checker
	unused  sync.Map // the IDs of requests that went to approvers and were not claimed
}

func newRunActions(s *session) *runActions {
	n := s.node
	a := &runActions{ClientConnInterface: n.Cluster, session: s}
	a.checker = &toolcheck.Checker{
		Cluster: a, Tenant: n.Tenant, Timeout: actionTimeout,
		StateDir: filepath.Join(n.Dir, runsDir, strconv.FormatUint(s.Claim, 10)),
	}
	return a
}

// Invoke calls an RPC with the run's token.
func (a *runActions) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	ctx, err := a.session.asAgent(ctx)
	if err != nil {
		return err
	}
	if err := a.ClientConnInterface.Invoke(ctx, method, request, reply, options...); err != nil {
		return err
	}
	switch r := reply.(type) {
	case *cretov1.RequestApprovalResponse:
		if !r.GetAllowed() {
			a.unused.Store(r.GetDetail().GetApproval().GetRequestId(), true)
		}
	case *cretov1.ApproveEgressResponse:
		if r.GetApproved() {
			a.unused.Delete(r.GetRequestId())
		} else {
			a.unused.Store(r.GetRequestId(), true)
		}
	case *cretov1.ClaimApprovalResponse:
		a.unused.Delete(request.(*cretov1.ClaimApprovalRequest).GetRequestId())
	}
	return nil
}

// close withdraws the requests that nothing can use any more, so that nobody decides them in vain.
func (a *runActions) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	for id := range a.unused.Range {
		request := &cretov1.CancelApprovalRequest{Tenant: a.checker.Tenant[:], RequestId: id.(uint64)}
		_, _ = cretov1.NewApprovalServiceClient(a).CancelApproval(ctx, request) // it was denied, or will expire
	}
	_ = os.RemoveAll(a.checker.StateDir) // the node's next start tries again
}

// authorizeCommand records a run's command before it starts. The result reports whether it did.
func (s *session) authorizeCommand(args []string) (report func(started bool), _ error) {
	if s.actions == nil {
		return func(bool) {}, nil
	}
	arguments, err := json.Marshal(runspec.Command{Sandbox: s.Claim, Template: s.Template, Argv: args})
	if err != nil {
		return nil, err
	}
	execution, err := s.actions.checker.Authorize(s.alive, toolcheck.Call{Operation: kind.ActionCommand, Arguments: arguments})
	if err != nil {
		return nil, reasonError(codes.PermissionDenied, "denied", "%s", err)
	}
	report = func(started bool) {
		if err := s.actions.checker.Report(context.WithoutCancel(s.alive), execution, started); err != nil {
			s.log.Warn("start of a command not reported", "err", err)
		}
	}
	if execution.Edited != nil {
		report(false)
		return nil, reasonError(codes.PermissionDenied, "denied", "an approver changed the command to %s; start that command instead", execution.Edited)
	}
	return report, nil
}

// approveEgress asks for the approval of a connection or request.
func (s *session) approveEgress(ctx context.Context, r *cretov1.ApproveEgressRequest) (*cretov1.ApproveEgressResponse, error) {
	r.Tenant = s.node.Tenant[:]
	if s.actions != nil {
		return cretov1.NewSandboxNodeServiceClient(s.actions).ApproveEgress(ctx, r)
	}
	// Without a token, the server uses the creator's, or explains why it cannot.
	if withToken, err := s.asAgent(ctx); err == nil {
		ctx = withToken
	}
	return cretov1.NewSandboxNodeServiceClient(s.node.Cluster).ApproveEgress(ctx, r)
}
