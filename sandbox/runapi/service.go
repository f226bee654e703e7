package runapi

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/sandbox/workstore"
)

const (
	maxPage      = 25
	maxSearch    = 10_000 // sandboxes that one page examines
	maxDescribed = 200    // runs that one page compares with its filter
	stopWait     = 10 * time.Second
)

// Service implements RunService.
type Service struct {
	cretov1.UnsafeRunServiceServer
	Approvals *approvalapi.Service
	// Viewer returns the caller.
	Viewer func(context.Context, *approvalapi.State) Viewer
	Work   *workstore.Store
	// Filter selects the runs of ListRuns. Only the console sets it.
	Filter Filter
}

// errNoRun is the same for a run that does not exist and for one that the viewer may not read.
func errNoRun(claim uint64) error {
	return status.Errorf(codes.PermissionDenied, "run %d does not exist, or belongs to someone else", claim)
}

func (s *Service) read(ctx context.Context, tenant []byte, fn func(*reader) error) error {
	return s.Approvals.Current(ctx, nhi.ID(tenant), func(state *approvalapi.State) error {
		viewer := s.Viewer(ctx, state)
		state.BeginList(ctx, cmp.Or(viewer.Person, viewer.Agent))
		return fn(newReader(state, viewer))
	})
}

// ListRuns returns the viewer's runs, newest first.
func (s *Service) ListRuns(ctx context.Context, req *cretov1.ListRunsRequest) (*cretov1.ListRunsResponse, error) {
	from, err := strconv.ParseUint(cmp.Or(req.GetCursor(), "0"), 10, 64)
	if err != nil {
		return nil, rpcarg.ErrCursor
	}
	resp := new(cretov1.ListRunsResponse)
	return resp, s.read(ctx, req.GetTenant(), func(r *reader) error {
		resp.Read = r.Info
		return r.list(resp, s.Filter, from, int(min(cmp.Or(req.GetPageSize(), maxPage), maxPage)))
	})
}

func (r *reader) list(resp *cretov1.ListRunsResponse, filter Filter, from uint64, size int) error {
	const batch = 100
	described := 0
	for range maxSearch / batch {
		page, next, more := sandbox.List(r.View, 0, from, batch)
		for _, run := range page {
			switch {
			case !isRun(run) || !r.All && !r.owns(run), lackedGateway(run):
			case run.Session.End == kind.EndNoCapacity && run.Session.Receipt == 0:
				resp.OmittedAttempts++
			case !filter.admitsState(stateOf(run)):
			case len(resp.Runs) == size || described == maxDescribed:
				resp.NextCursor = strconv.FormatUint(run.Claim, 10)
				resp.SearchLimited = len(resp.Runs) < size
				return nil
			default:
				p, err := r.describe(run, r.Requests || r.owns(run), listScan)
				if err != nil {
					return err
				}
				described++
				if filter.matches(p) {
					resp.Runs = append(resp.Runs, p)
				}
			}
		}
		if from = next; !more {
			return nil
		}
	}
	resp.NextCursor = strconv.FormatUint(from, 10)
	resp.SearchLimited = len(resp.Runs) < size
	return nil
}

// lackedGateway reports whether a node has refused to start a run, because it cannot serve model calls.
// The command then starts the run without them, or says why it cannot.
func lackedGateway(run *sandbox.Info) bool {
	return run.Session.End == kind.EndStartFailed && run.Session.Receipt == 0 && strings.Contains(run.Reason, runspec.NoGateway)
}

// GetRun returns a run to those who can list it, and to the people whom one of its requests asks.
func (s *Service) GetRun(ctx context.Context, req *cretov1.GetRunRequest) (*cretov1.GetRunResponse, error) {
	resp := new(cretov1.GetRunResponse)
	var work workstore.ID
	var hasKey bool
	err := s.read(ctx, req.GetTenant(), func(r *reader) (err error) {
		run, ok := sandbox.Get(r.View, req.GetClaim())
		if !ok || !isRun(run) {
			return errNoRun(req.GetClaim())
		}
		involved := r.isInvolved(run)
		if !involved && !r.All {
			return errNoRun(req.GetClaim())
		}
		resp.Read = r.Info
		texts := involved || r.Requests
		resp.Run, err = r.describe(run, texts, runScan)
		if err != nil {
			return err
		}
		if texts {
			resp.Run.MergeWarning = r.mergeWarning(resp.Run, run)
		}
		resp.Run.WorkReadable = r.mayReadWork(run)
		work, hasKey = workID(r.View, run.Claim)
		return nil
	})
	if err == nil && hasKey {
		resp.Run.SavedWork = s.Work.Latest(ctx, work)
	}
	return resp, err
}

// StopRun stops a run and waits for its end.
func (s *Service) StopRun(ctx context.Context, req *cretov1.StopRunRequest) (*cretov1.StopRunResponse, error) {
	if err := s.Stop(ctx, nhi.ID(req.GetTenant()), req.GetClaim()); err != nil {
		return nil, err
	}
	if err := s.Approvals.Await(ctx, nhi.ID(req.GetTenant()), stopWait, func(state *approvalapi.State) bool {
		run, ok := sandbox.Get(state.View, req.GetClaim())
		return ok && run.State.Done()
	}); err != nil {
		return nil, err
	}
	got, err := s.GetRun(ctx, &cretov1.GetRunRequest{Tenant: req.GetTenant(), Claim: req.GetClaim()})
	return &cretov1.StopRunResponse{Run: got.GetRun()}, err
}

// Stop commits sandbox.stop for the viewer, unless the run is ending already.
func (s *Service) Stop(ctx context.Context, tenant nhi.ID, claim uint64) error {
	var body []byte
	err := s.read(ctx, tenant[:], func(r *reader) (err error) {
		if !sandbox.MayStop(r.View, r.stopBody(claim)) {
			return status.Errorf(codes.PermissionDenied, "run %d does not exist, or you are neither its owner nor the starter of its CI job", claim)
		}
		if run, _ := sandbox.Get(r.View, claim); run.Session.End == "" {
			body, err = r.stopBody(claim).Encode()
		}
		return err
	})
	if err != nil || body == nil {
		return err
	}
	result, err := s.Approvals.SubmitAsNode(ctx, tenant, kind.Stop, body)
	if result.Outcome == verify.OutcomeClosed { // it ended meanwhile
		return nil
	}
	return err
}
