package doctor

import (
	"strings"
)

// checkSandboxes warns about templates that no node can run. It reports nothing without templates.
func (r *Report) checkSandboxes(t *Tenant) {
	c := r.check("sandboxes", "", Node{})
	if t.PoolsErr != nil {
		c.notChecked("listing sandbox templates needs the tenant's read token", t.PoolsErr)
	}
	var unserved []string
	for _, pool := range t.Pools {
		if pool.GetNodes() == 0 {
			unserved = append(unserved, pool.GetTemplate().GetName())
		}
	}
	if len(unserved) > 0 {
		c.warn("start the sandbox hosts; `creto sandbox template list` shows the problems of those that run",
			"no sandbox node serves these templates: %s", strings.Join(unserved, ", "))
	} else if len(t.Pools) > 0 {
		c.ok("a sandbox node serves each template")
	}
}
