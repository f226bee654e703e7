package team

import "fmt"

const serverRule = `
` + generatedHeader + `@id(%q)
@oversight("` + Chain + `")
@reason("Each call of this MCP server needs a second person.")
forbid (principal, action in Action::%q, resource);
`

// serverRules returns the soft rules of the MCP servers whose calls need a second person. They apply
// whatever a team's supervision is.
func serverRules(servers []string) (soft rules) {
	for _, name := range servers {
		soft = append(soft, parseRule(fmt.Sprintf(serverRule, serverPrefix+name, "mcp."+name)))
	}
	return soft
}
