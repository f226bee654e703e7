package sandboxapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/rpcarg"
	"github.com/creto-systems/creto/oversight"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runapi"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
)

const (
	defaultTimeoutSeconds = 600
	defaultWaitSeconds    = 30
	timerSlack            = 5 * time.Second // for the ledger's own deadline to end a wait
	killWait              = 10 * time.Second
	maxSamplePage         = 100
)

func seconds(n uint32) int64 { return int64(n) * int64(time.Second) }

func resourcesOf(p *cretov1.SandboxResources) kind.Resources {
	return kind.Resources{CPU: p.GetCpuMillis(), Memory: p.GetMemoryBytes(), Processes: p.GetProcesses(), Disk: p.GetDiskBytes()}
}

// CreateSandbox commits sandbox.create and waits for the session's receipt.
func (s *Service) CreateSandbox(ctx context.Context, req *cretov1.CreateSandboxRequest) (*cretov1.CreateSandboxResponse, error) {
	c, err := s.caller(ctx, req.GetTenant(), kind.Create)
	if err != nil {
		return nil, err
	}
	body := &kind.CreateBody{
		Template: req.GetTemplate(), Resources: resourcesOf(req.GetResources()), Idle: seconds(req.GetIdleTimeoutSeconds()),
		Timeout: seconds(cmp.Or(req.GetTimeoutSeconds(), defaultTimeoutSeconds)), Wait: seconds(cmp.Or(req.GetWaitSeconds(), defaultWaitSeconds)),
		Network: cmp.Or(kind.Network(req.GetNetwork()), kind.NetworkPolicy), Secrets: slices.Compact(slices.Sorted(slices.Values(req.GetSecrets()))),
	}
	if req.GetIsolation() != "" {
		if body.Class, err = kind.ParseClass(req.GetIsolation()); err != nil {
			return nil, invalid(err)
		}
	}
	budget, err := sandboxspec.ParseBudget("budget", req.GetBudget())
	if err != nil {
		return nil, invalid(err)
	}
	if err := s.check(ctx, c.tenant, func(st *state) error {
		return cmp.Or(c.checkSupervision(st, body, req.GetHookClient()), c.checkBudget(st, body, budget), c.checkServed(st, body.Template))
	}); err != nil {
		return nil, err
	}
	r, err := c.create(ctx, req.GetIdempotencyKey(), body, budget)
	if err != nil {
		return nil, c.explainDenial(ctx, body.Template, r, err)
	}
	i, p, err := s.await(ctx, c.tenant, r.GetIndex(), time.Duration(body.Wait)+timerSlack, func(i *sandbox.Info) bool {
		return i.Session.Receipt != 0 || i.State.Done()
	})
	switch {
	case err != nil:
		return nil, err
	case i.Session.Receipt != 0:
		return &cretov1.CreateSandboxResponse{Sandbox: p}, nil
	case i.State.Done():
		return nil, errEnded(i.Claim, i.Session.End, i.Reason)
	}
	return nil, status.Error(codes.Unavailable, "the sandbox has not started yet; retry the same request")
}

// explainDenial adds a hint to err if a policy refused to create a sandbox. Policies decide before the
// ledger looks for the template, so a mistyped name can be the cause.
func (c *caller) explainDenial(ctx context.Context, template string, r *cretov1.Result, err error) error {
	why := refusal.Decode(kind.Create, verify.OutcomeCode(r.GetOutcomeCode()), r.GetDetail())
	if why == nil || why.Cause != refusal.Policy || why.Policy == nil {
		return err
	}
	var hint string
	_ = c.read(ctx, c.tenant, stale, func(st *state) error { // a failed read leaves the general hint
		reasons := authz.PolicyReasons(oversight.CurrentPolicy(st).Bundle.Hard)
		for _, id := range why.Policy.Policies {
			hint = cmp.Or(hint, reasons[id])
		}
		if _, ok := sandbox.GetTemplate(st, template); !ok {
			hint = fmt.Sprintf("there is no template %q; see `creto sandbox template list`", template)
		}
		return nil
	})
	return failureWithHint(codes.PermissionDenied, "denied", status.Convert(err).Message(), hint)
}

// checkSupervision refuses model calls to a supervised agent's sandbox if its tools would run
// unchecked. If the caller installs no hook after all, the gateway refuses the next call.
func (c *caller) checkSupervision(st *state, body *kind.CreateBody, hookClient string) error {
	run := kind.IsRun(body.Secrets)
	if !slices.Contains(body.Secrets, kind.InferenceSecret) || run && hookClient == "claude" {
		return nil
	}
	supervised, err := authn.Supervised(ledger.RegistryView(st), c.token, st.NextIndex())
	if supervised && run {
		return failureWithHint(codes.PermissionDenied, "denied", "a supervised agent can run only Claude Code in a sandbox, because no hook checks other programs there",
			"run `claude`, or use an agent without supervision")
	}
	if supervised {
		return failure(codes.PermissionDenied, "denied", "%s", authn.NoSandboxHook)
	}
	return err
}

// checkServed fails if waiting for a node would be in vain. The ledger reports an unknown template.
// An agent with a sandbox of the template may be repeating the request that created it.
func (c *caller) checkServed(st *state, name string) error {
	t, ok := sandbox.GetTemplate(st, name)
	nodes := sandbox.Nodes(st)
	if !ok || slices.ContainsFunc(nodes, func(n sandbox.NodeInfo) bool { return n.Serves(&t.Body) }) || c.runs(st, nodes, name) {
		return nil
	}
	if !slices.ContainsFunc(nodes, func(n sandbox.NodeInfo) bool { return n.Accepts(kind.Container) }) {
		return failureWithHint(codes.ResourceExhausted, kind.EndNoCapacity, "no sandbox node is running; start one with creto sandbox-node, or use creto dev --sandbox",
			"on the node's host, `creto sandbox doctor` shows what a node needs")
	}
	if pool := c.pool(st, nodes, t); pool.Nodes == 0 && len(pool.Problems) > 0 {
		reason := kind.EndStartFailed
		if !slices.ContainsFunc(nodes, func(n sandbox.NodeInfo) bool { return n.Accepts(t.Body.Class) }) {
			reason = "isolation_unavailable"
		}
		return failure(codes.FailedPrecondition, reason, "no node can run template %q: %s", name, strings.Join(pool.Problems, "; "))
	}
	return nil
}

// runs reports whether a node has a sandbox of the caller from a template.
func (c *caller) runs(st *state, nodes []sandbox.NodeInfo, template string) bool {
	return sandbox.HasOpen(st, c.token.Agent) && slices.ContainsFunc(nodes, func(n sandbox.NodeInfo) bool {
		return slices.ContainsFunc(sandbox.Running(st, n.ID), func(i *sandbox.Info) bool { return i.Agent == c.token.Agent && i.Template == template })
	})
}

// describeSession is sandbox.Describe with payloads and a run's unresolved cost.
func (st *state) describeSession(i *sandbox.Info) (*cretov1.Sandbox, error) {
	p, err := sandbox.Describe(st.snap, st.Tenant(), i, true)
	st.openCalls().Describe(p)
	return p, err
}

func (st *state) openCalls() *runapi.OpenCalls {
	return &runapi.OpenCalls{View: st.View, Now: st.info.GetTimeNs()}
}

// await returns a session once done accepts it, or as it is after the wait. It reads this server's
// state, which may not have the session yet.
func (s *Service) await(ctx context.Context, tenant nhi.ID, claim uint64, wait time.Duration, done func(*sandbox.Info) bool) (i *sandbox.Info, p *cretov1.Sandbox, err error) {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for consistency := stale; ; {
		changed := s.cfg.Approvals.Reads.Changed(ctx, tenant)
		err = s.read(ctx, tenant, consistency, func(st *state) (err error) {
			var ok bool
			if i, ok = sandbox.Get(st, claim); ok && i.Session != nil && (done(i) || consistency == current) {
				p, err = st.describeSession(i)
			}
			return err
		})
		if err != nil || p != nil {
			return i, p, err
		}
		if consistency == current {
			return nil, nil, errNoSandbox(claim)
		}
		select {
		case <-changed:
		case <-timer.C:
			consistency = current
		case <-ctx.Done():
			return nil, nil, status.FromContextError(ctx.Err()).Err()
		}
	}
}

// ExtendSandbox commits sandbox.extend.
func (s *Service) ExtendSandbox(ctx context.Context, req *cretov1.ExtendSandboxRequest) (*cretov1.ExtendSandboxResponse, error) {
	c, err := s.caller(ctx, req.GetTenant(), kind.Extend)
	if err != nil {
		return nil, err
	}
	_, refused := c.submit(ctx, kind.Extend, "", (&kind.ExtendBody{Claim: req.GetClaim(), Timeout: seconds(req.GetTimeoutSeconds())}).Encode)
	if refused != nil && status.Code(refused) != codes.FailedPrecondition {
		return nil, refused
	}
	resp := new(cretov1.ExtendSandboxResponse)
	err = s.read(ctx, c.tenant, current, func(st *state) error {
		i, err := c.running(st, req.GetClaim())
		if err = cmp.Or(err, refused); err == nil {
			resp.Sandbox, err = st.describeSession(i)
		}
		return err
	})
	return resp, err
}

// running returns one of the caller's sessions, or why it has ended or must end.
func (c *caller) running(st *state, claim uint64) (*sandbox.Info, error) {
	i, err := c.own(st, claim)
	if err != nil {
		return nil, err
	}
	if end := c.cfg.Sandbox.MustEnd(st, claim, c.cfg.Now()); end != "" {
		return nil, cmp.Or(errCreatorExpired(st, i, end, c.cfg.Now()), errEnded(claim, end, i.Reason))
	}
	return i, c.checkStarter(st, i)
}

// checkStarter keeps a CI job out of the sandbox of a job that somebody else started. The sandbox's
// requests bar only the starter of the job that created it.
func (c *caller) checkStarter(st *state, i *sandbox.Info) error {
	identities := ledger.RegistryView(st)
	own := registry.TokenProvenance(identities, c.token.ID)
	if own.Job == 0 || slices.Equal(own.Starters, registry.TokenProvenance(identities, i.Session.Token).Starters) {
		return nil
	}
	return failure(codes.PermissionDenied, "denied", "sandbox %d belongs to a CI job that another person started; create a new sandbox", i.Claim)
}

// readable is like running, but also returns an ended session whose node may still have its output.
func (c *caller) readable(st *state, claim uint64) (*sandbox.Info, error) {
	i, err := c.own(st, claim)
	if err != nil {
		return nil, err
	}
	if end := c.cfg.Sandbox.MustEnd(st, claim, c.cfg.Now()); i.Session.Receipt == 0 || end == kind.EndRevoked || end == kind.EndNodeLost {
		return c.running(st, claim)
	}
	return i, c.checkStarter(st, i)
}

// ListRunningSandboxes returns the caller's sessions, of which there are at most
// sandbox.MaxOpenPerAgent.
func (s *Service) ListRunningSandboxes(ctx context.Context, req *cretov1.ListRunningSandboxesRequest) (*cretov1.ListRunningSandboxesResponse, error) {
	c, err := s.caller(ctx, req.GetTenant(), kind.Create)
	if err != nil {
		return nil, err
	}
	resp := new(cretov1.ListRunningSandboxesResponse)
	err = s.read(ctx, c.tenant, current, func(st *state) error {
		for _, node := range sandbox.Nodes(st) {
			for _, i := range sandbox.Running(st, node.ID) {
				if !c.owns(i) || i.Session.Receipt == 0 || s.cfg.Sandbox.MustEnd(st, i.Claim, s.cfg.Now()) != "" {
					continue
				}
				p, err := st.describeSession(i)
				if err != nil {
					return err
				}
				p.Statement = nil
				resp.Sandboxes = append(resp.Sandboxes, p)
			}
		}
		return nil
	})
	slices.SortFunc(resp.Sandboxes, func(a, b *cretov1.Sandbox) int { return cmp.Compare(b.GetClaim(), a.GetClaim()) })
	return resp, err
}

// KillSandbox commits sandbox.kill unless the session is already ending, and waits for its end.
func (s *Service) KillSandbox(ctx context.Context, req *cretov1.KillSandboxRequest) (*cretov1.KillSandboxResponse, error) {
	c, err := s.caller(ctx, req.GetTenant(), kind.Kill)
	if err != nil {
		return nil, err
	}
	ending := func(consistency cretov1.Consistency) (ending bool) {
		_ = s.read(ctx, c.tenant, consistency, func(st *state) error { // a failed read means that it is not known
			_, err := c.own(st, req.GetClaim())
			ending = err == nil && s.cfg.Sandbox.MustEnd(st, req.GetClaim(), s.cfg.Now()) != ""
			return nil
		})
		return ending
	}
	if !ending(stale) {
		if _, err := c.submit(ctx, kind.Kill, "", (&kind.KillBody{Claim: req.GetClaim()}).Encode); err != nil && !ending(current) {
			return nil, err
		}
	}
	_, p, err := s.await(ctx, c.tenant, req.GetClaim(), killWait, func(i *sandbox.Info) bool { return i.State.Done() })
	return &cretov1.KillSandboxResponse{Sandbox: p}, err
}

// ListSandboxSamples returns a session's samples, oldest first. It skips those that were pruned.
func (s *Service) ListSandboxSamples(ctx context.Context, req *cretov1.ListSandboxSamplesRequest) (*cretov1.ListSandboxSamplesResponse, error) {
	from, err := strconv.ParseUint(cmp.Or(req.GetCursor(), "0"), 10, 64)
	if err != nil {
		return nil, rpcarg.ErrCursor
	}
	limit := int(min(cmp.Or(req.GetPageSize(), maxSamplePage), maxSamplePage))
	resp := new(cretov1.ListSandboxSamplesResponse)
	err = s.read(ctx, nhi.ID(req.GetTenant()), current, func(st *state) error {
		if i, ok := sandbox.Get(st, req.GetClaim()); !ok || i.Session == nil {
			return errNoSandbox(req.GetClaim())
		}
		resp.Read = st.info
		indexes := sandbox.Samples(st, req.GetClaim(), from, limit+1)
		if len(indexes) > limit {
			resp.NextCursor, indexes = strconv.FormatUint(indexes[limit], 10), indexes[:limit]
		}
		for _, index := range indexes {
			switch p, err := sampleAt(st, index, s.cfg.Payloads(ctx)); {
			case err == nil:
				resp.Samples = append(resp.Samples, p)
			case !errors.Is(err, ledger.ErrPruned):
				return err
			}
		}
		return nil
	})
	return resp, err
}

func sampleAt(st *state, index uint64, payloads bool) (*cretov1.SandboxSample, error) {
	stored, err := st.snap.Event(st.Tenant().Slot, index)
	if err != nil {
		return nil, err
	}
	p := &cretov1.SandboxSample{Index: index, TimeNs: stored.Leaf.Time}
	for _, q := range stored.Leaf.Quantities {
		p.Usage = append(p.Usage, &cretov1.Quantity{Meter: q.Meter, N: q.N})
	}
	if !payloads {
		return p, nil
	}
	ev, err := nhi.DecodeEvent(stored.Payload)
	if err != nil {
		return nil, err
	}
	b, err := kind.DecodeSampleBody(ev.Body)
	if err != nil {
		return nil, err
	}
	p.OmittedDenials = b.Omitted
	for _, digest := range b.Commands {
		p.Commands = append(p.Commands, digest[:])
	}
	for _, f := range b.Flows {
		p.Flows = append(p.Flows, &cretov1.SandboxFlow{
			Action: f.Action, Host: f.Host, Port: uint32(f.Port), Method: f.Method, Secret: f.Secret, Outcome: f.Outcome, Policies: f.Policies,
			PolicyEpoch: f.Epoch, Count: f.Count, SentBytes: f.Sent, ReceivedBytes: f.Received,
		})
	}
	return p, nil
}
