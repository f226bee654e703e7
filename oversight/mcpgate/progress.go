package mcpgate

import (
	"context"
	"encoding/json"
	"reflect"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

// progressStep is small, so that the gate's progress stays below what a server reports later.
const progressStep = 1e-6

// progress tells the client that a call still waits, if it asked for progress notifications.
func (g *gate) progress(ctx context.Context, c *call, message string) {
	token := c.params.Child("_meta")["progressToken"]
	if token == nil {
		return
	}
	g.mu.Lock()
	c.progressToken = token
	c.progress += progressStep
	value := c.progress
	g.mu.Unlock()
	g.send(ctx, &jsonrpc.Request{Method: "notifications/progress", Params: Marshal(map[string]any{
		"progressToken": token, "progress": value, "message": message,
	})})
}

// raiseProgress keeps a server's progress above the gate's, because progress must increase.
func (g *gate) raiseProgress(notification *jsonrpc.Request) {
	params := ParseObject(notification.Params)
	var value float64
	if json.Unmarshal(params["progress"], &value) != nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.calls {
		if c.progressToken != nil && value <= c.progress && SameValue(c.progressToken, params["progressToken"]) {
			c.progress += progressStep
			params["progress"] = Marshal(c.progress)
			notification.Params = Marshal(params)
			return
		}
	}
}

// SameValue reports whether two texts are valid JSON with equal values.
func SameValue(a, b json.RawMessage) bool {
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}
