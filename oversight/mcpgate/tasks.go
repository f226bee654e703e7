package mcpgate

import (
	"context"
	"errors"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

// A server can answer a call with a task, which runs in the background. The gate learns the outcome
// from the client's queries and the server's notifications. Protocol 2025-11-25 returns the tool's
// result from tasks/result; later ones include it in the task.

// task is an execution that continues in the background. Only the reader of the server uses
// its flags.
type task struct {
	*execution
	completed bool // its status says so, but its result is not known yet
	cancelled bool
	reported  bool
}

// taskQuery is a client's request about a task.
type taskQuery struct {
	*task
	method string
	sent   time.Time
}

// TaskID returns the task that the result of a tool call started, or "".
func TaskID(result Object) string {
	if result.Text("resultType") == "task" {
		return result.Text("taskId")
	}
	return result.Child("task").Text("taskId")
}

// startTask must run before the server's next message is read, which can already end the task. It
// returns true if it changed the result.
func (g *gate) startTask(ctx context.Context, id string, e *execution, result Object) bool {
	t := &task{execution: e}
	g.mu.Lock()
	putBounded(g.tasks, id, t, func(t *task) time.Time { return t.started })
	g.mu.Unlock()
	if state := result.Child("task"); state != nil {
		g.observeTask(ctx, t, state)
		return false
	}
	return g.observeTask(ctx, t, result)
}

func (g *gate) noteTaskQuery(req *jsonrpc.Request) {
	id := ParseObject(req.Params).Text("taskId")
	g.mu.Lock()
	defer g.mu.Unlock()
	if t := g.tasks[id]; t != nil {
		putBounded(g.taskQueries, req.ID, taskQuery{t, req.Method, time.Now()}, func(q taskQuery) time.Time { return q.sent })
	}
}

// observeTaskResponse reads and amends the response to a task query. It ignores other responses.
func (g *gate) observeTaskResponse(ctx context.Context, resp *jsonrpc.Response) {
	g.mu.Lock()
	q, ok := g.taskQueries[resp.ID]
	delete(g.taskQueries, resp.ID)
	g.mu.Unlock()
	switch {
	case !ok:
	case q.method != "tasks/result":
		if state := ParseObject(resp.Result); g.observeTask(ctx, q.task, state) {
			resp.Result = Marshal(state)
		}
	case resp.Error == nil:
		g.endTask(ctx, q.task, succeeded(ParseObject(resp.Result)))
		addEditNote(resp, q.execution)
	default:
		// Invalid parameters mean an unknown or expired task, not a failed one.
		if e, ok := errors.AsType[*jsonrpc.Error](resp.Error); ok && e.Code != jsonrpc.CodeInvalidParams && !q.cancelled {
			g.endTask(ctx, q.task, false)
		}
		addEditNote(resp, q.execution)
	}
}

func (g *gate) observeTaskNotification(ctx context.Context, req *jsonrpc.Request) {
	state := ParseObject(req.Params)
	g.mu.Lock()
	t := g.tasks[state.Text("taskId")]
	g.mu.Unlock()
	if t != nil && g.observeTask(ctx, t, state) {
		req.Params = Marshal(state)
	}
}

// observeTask reports a task whose state is final. It returns true if it added a note to the state.
func (g *gate) observeTask(ctx context.Context, t *task, state Object) bool {
	result := state.Child("result")
	switch status := state.Text("status"); {
	case status == "cancelled": // the tool may still have its effect, so the outcome is unknown
		t.cancelled = true
	case status == "failed":
		g.endTask(ctx, t, false)
	case status == "completed" && result != nil:
		g.endTask(ctx, t, succeeded(result))
	case status == "completed":
		t.completed = true
	}
	switch failure := state.Child("error"); {
	case t.Edited == nil:
		return false
	case result != nil:
		state["result"] = withEditNote(result, t.execution)
	case failure != nil:
		failure["message"] = Marshal(failure.Text("message") + "\n" + editNote(t.execution))
		state["error"] = Marshal(failure)
	default:
		return false
	}
	return true
}

func (g *gate) endTask(ctx context.Context, t *task, ok bool) {
	if !t.reported {
		t.reported = true
		g.taskReports.Go(func() { g.report(ctx, t.execution, ok) })
	}
}

// endCompletedTasks reports the tasks whose results the client never fetched.
func (g *gate) endCompletedTasks(ctx context.Context) {
	for _, t := range g.tasks {
		if t.completed {
			g.endTask(ctx, t, true)
		}
	}
}
