package arch

import (
	"slices"
	"strings"
)

// serverPackage links Raft, Pebble and every product, which slows the build of all that imports it.
const serverPackage = "server"

// raftPackage is the part of the server that links Raft.
const raftPackage = "consensus"

// serverGroups lists the command groups that may depend on serverPackage or raftPackage. Add none.
var serverGroups = []string{"cluster", "demo", "identity", "meter", "sandbox", "server"}

// checkServerDependency checks that cmdenv and the command groups link the server only if listed.
func (c *checker) checkServerDependency(pkg string) {
	rest, ok := strings.CutPrefix(pkg, cliRoot+"/")
	if !ok {
		return
	}
	group, _, _ := strings.Cut(rest, "/")
	chain := c.importChain(pkg, serverPackage)
	listed := slices.Contains(serverGroups, group)
	if chain == nil && !listed {
		chain = c.importChain(pkg, raftPackage)
	}
	switch {
	case chain != nil && !listed:
		c.add(pkg, "must not depend on the server, but imports %s: move the code that it needs to a package in internal", strings.Join(chain, ", which imports "))
	case chain == nil && listed && rest == group:
		c.add(pkg, "no longer depends on the server: remove it from serverGroups in test/arch/server.go")
	}
}

// importChain returns a shortest chain of non-test imports that leads from one package to another,
// without the first package. It returns nil if there is none.
func (c *checker) importChain(from, to string) []string {
	chains := map[string][]string{from: nil}
	for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
		for _, next := range c.imports[queue[0]] {
			if _, seen := chains[next]; !seen {
				chains[next], queue = with(chains[queue[0]], next), append(queue, next)
			}
		}
	}
	return chains[to]
}
