package mcpgate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	meter = "tool_calls"
	// reportWindow is how long the ledger waits for the result of a claimed action.
	reportWindow = 15 * time.Minute
	retryDelay   = time.Second

	// Clients' timeouts include the tool's run. An approval in the last runAllowance of the wait is
	// therefore left for a repeat of the call, unless it came within minStartWindow.
	runAllowance   = 30 * time.Second
	minStartWindow = 15 * time.Second
)

// execution is the permission to run one call.
type execution struct {
	toolcheck.Execution
	started time.Time

	// Set once the server has interrupted the call to ask for input or authorization.
	suspended   bool
	call        string // see call.identity
	serverState json.RawMessage
}

// authorize returns the permission to run a call, or the message that explains why there is none.
func (g *gate) authorize(ctx context.Context, c *call) (*execution, error) {
	if e, err := g.resume(ctx, c); e != nil || err != nil {
		return e, err
	}
	if g.Ready != nil {
		if err := g.Ready(ctx); err != nil {
			return nil, toolcheck.NotRun("%v.", err)
		}
	}
	operation := Operation(g.Name, c.tool)
	// The account is read on first use, so that the server starts and lists its tools without the cluster.
	account, err := g.checker.Account(ctx)
	if err != nil {
		return nil, toolcheck.Explain(operation, err)
	}
	g.setAgent.Do(func() { g.checker.Agent = account })
	waiting, stopWaiting := context.WithCancel(g.closing)
	defer stopWaiting()
	var conversation string
	if g.SandboxRun != 0 {
		conversation = fmt.Sprint("run-", g.SandboxRun)
	}
	permission, err := g.authorizeDefinition(ctx, c, toolcheck.Call{
		Conversation: conversation,
		Operation:    operation, Arguments: c.params["arguments"], WithToken: g.CallTokens,
		Wait: g.Wait, StartWithin: max(g.Wait-runAllowance, minStartWindow),
		StopWaiting: waiting.Done(), // nothing should start after the client has left
		Progress: func(message string) {
			if g.progress(ctx, c, message); g.disconnected(c) {
				stopWaiting()
			}
		},
	})
	if err != nil {
		return nil, err
	}
	e := &execution{Execution: *permission, started: time.Now()}
	if err = g.recordUsage(ctx, c); err == nil {
		return e, nil
	}
	g.checker.Forget(&e.Execution)
	g.running.Go(func() { g.report(ctx, e, false) })
	if err = toolcheck.Explain(operation, err); e.Edited != nil {
		err = fmt.Errorf("%w\n%s", err, toolcheck.EditNote(e.Edited))
	}
	return nil, err
}

// recordUsage counts a call. It does so before the tool runs, when quotas and budgets can refuse it.
func (g *gate) recordUsage(ctx context.Context, c *call) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(g.Timeout, time.Minute))
	defer cancel()
	resp, err := cretov1.NewGatewayServiceClient(g.Cluster).Record(ctx, &cretov1.RecordRequest{Tenant: g.Tenant[:], Usage: []*cretov1.Usage{{
		Id: "mcp/" + rand.Text(), Quantities: []*cretov1.Quantity{{Meter: meter, N: 1}}, Dims: map[string]string{"server": g.Name, "tool": c.tool},
	}}})
	if err != nil {
		return err
	}
	if len(resp.GetResults()) != 1 {
		return toolcheck.NotRun("the cluster did not record its usage.")
	}
	r := resp.GetResults()[0]
	logged := r.GetState() == cretov1.Result_STATE_SEQUENCED || r.GetState() == cretov1.Result_STATE_DUPLICATE
	if !logged || !verify.OutcomeCode(r.GetOutcomeCode()).Accepted() {
		return usageRefusal(r)
	}
	return nil
}

// report records how a call ended. It retries while the ledger would accept the report.
func (g *gate) report(ctx context.Context, e *execution, succeeded bool) {
	// Without State, the call's file stays: only a result that reached the client removes it.
	claim := &toolcheck.Execution{Request: e.Request, Fence: e.Fence}
	for {
		err := g.checker.Report(context.WithoutCancel(ctx), claim, succeeded)
		if err == nil {
			return
		}
		if !creto.Unavailable(err) || g.closing.Err() != nil || time.Since(e.started) > reportWindow {
			g.Logf("the outcome will be unknown: %v", err)
			return
		}
		select {
		case <-g.closing.Done():
		case <-time.After(retryDelay):
		}
	}
}
