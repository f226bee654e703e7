package arch

import (
	"slices"
	"strings"
)

// serverPackage links Raft, Pebble and every product, which slows the build of all that imports it.
const serverPackage = "server"

// raftPackage is the part of the server that links Raft.
const raftPackage = "consensus"

// serverCommands lists the packages of the CLI that may depend on serverPackage or raftPackage. Add none.
var serverCommands = []string{"cli/access/identity", "cli/demo", "cli/meter", "cli/ops/cluster", "cli/sample", "cli/sandbox", "cli/server"}

// checkServerDependency checks that the packages below cli link the server only if they are listed.
func (c *checker) checkServerDependency(pkg string) {
	if !strings.HasPrefix(pkg, "cli/") {
		return
	}
	chain := c.importChain(pkg, serverPackage)
	listed := slices.Contains(serverCommands, pkg)
	if chain == nil {
		chain = c.importChain(pkg, raftPackage)
	}
	switch {
	case chain != nil && !listed:
		c.add(pkg, "must not depend on the server, but imports %s: move the code that it needs to its product", strings.Join(chain, ", which imports "))
	case chain == nil && listed:
		c.add(pkg, "no longer depends on the server: remove it from serverCommands in test/arch/server.go")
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
