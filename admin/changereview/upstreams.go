package changereview

import (
	"fmt"

	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/ledger"
)

// bypassWarnings names the MCP servers that reach, without a second person, an address whose calls
// need one under another name or have needed one until now.
func bypassWarnings(v ledger.View, events []*event) (warnings []string) {
	entries := upstream.Read(v, upstream.MCPServer).Entries
	protected := make(map[string]string) // names by address
	var unprotected []*upstream.Entry
	for _, e := range entries {
		if e.SecondPerson {
			protected[e.Address] = e.Name
		}
	}
	for _, e := range events {
		switch entry, _ := e.body.(*upstream.Entry); {
		case entry == nil || entry.Type != upstream.MCPServer:
		case entry.SecondPerson:
			protected[entry.Address] = entry.Name
		default:
			unprotected = append(unprotected, entry)
		}
	}
	for _, entry := range unprotected {
		if name, found := protected[entry.Address]; found {
			warnings = append(warnings, fmt.Sprintf("Calls of the MCP server %s will reach %s without a second person, which those of %s need.", entry.Name, entry.Address, name))
		}
	}
	return warnings
}
