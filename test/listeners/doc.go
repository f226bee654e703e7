// Package listeners tests that no caller can exhaust the memory of a listener.
//
// Each listener is flooded under a memory cap, on a node with a guardrail, MCP and SCIM. A new
// listener needs a row in the test's table.
package listeners
