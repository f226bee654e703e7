package arch

import (
	"path"
	"slices"
	"strings"
)

// Every directory directly below internal is in exactly one of these layers, from lowest to highest.
// A package may import its own directory and the layers below its own. Test files are exempt, so
// that a test can build its input with another product.
var layers = []struct {
	dirs []string
	rule string
}{
	{
		[]string{"lib"},
		"a library may import only other libraries within internal, because lower layers import it",
	},
	{
		[]string{"agents", "authn", "change", "githost", "names", "pricebook", "readyfile", "refusal", "setuprun", "subaccount", "suites", "unresolved"},
		"a shared package may import only other shared packages and libraries within internal",
	},
	{
		[]string{"access", "billing", "inference", "messaging", "metering", "oversight", "sandbox", "sandboxd"},
		"a product may import only itself and shared packages; move the code that both need to a shared package",
	},
	{
		[]string{"activity", "evidence", "team", "timeline"},
		"activity, evidence, team and timeline may import only products and shared packages",
	},
	{
		[]string{"audit", "console", "manifest", "ocsf", "ops", "reconcile"},
		"a package that spans products may import only activity, evidence, team, timeline, products and shared packages",
	},
}

// sharedLayer is the only layer whose directories may import each other.
const sharedLayer = 1

// productImports lists the imports that are allowed between products, as importer and imported.
var productImports = [][2]string{
	// A sandbox uses approvals to allow egress.
	{"internal/sandbox/sandboxapi", "internal/oversight/approvalapi"},
	// A run's task and result are arguments of its requests, and approvers see them.
	{"internal/sandbox/runapi", "internal/oversight/approvalapi"},
	{"internal/oversight/approvalapi", "internal/sandbox/runspec"},
	{"internal/oversight/display", "internal/sandbox/runspec"},
	{"internal/oversight/notify", "internal/sandbox/runspec"},
	// Approvers and the control record learn whether a run's starter can merge its pull request alone.
	{"internal/oversight/display", "internal/sandbox/mergerule"},
	{"internal/oversight/escape", "internal/sandbox/mergerule"},
	// A sandbox node checks and records a run's commands, tool calls and pushes.
	{"internal/sandboxd", "internal/oversight/hook"},
	{"internal/sandboxd", "internal/oversight/toolcheck"},
	{"internal/sandboxd", "internal/sandbox/runspec"},
	{"internal/sandboxd/delivery", "internal/oversight/toolcheck"},
	{"internal/sandboxd/delivery", "internal/sandbox/runspec"},
	{"internal/sandboxd/egress", "internal/oversight/toolcheck"},
	{"internal/sandboxd/egress", "internal/sandbox/runspec"},
	{"internal/sandboxd/egress/gitwire", "internal/sandbox/runspec"},
	// The egress proxy lists a run's MCP servers, and tells the hook which calls the gateway checks.
	{"internal/sandboxd/egress", "internal/oversight/hook"},
	{"internal/sandboxd/egress", "internal/oversight/mcpgate"},
	// Policies name hosts in the form that the egress proxy matches.
	{"internal/oversight/policy", "internal/sandboxd/egress/target"},
	// A policy's tests give a request the effect that the egress proxy would.
	{"internal/oversight/policy", "internal/sandboxd/egress/effect"},
	{"internal/oversight/policy", "internal/sandboxd/egress/gitwire"},
	// The control record counts changes to sign-in rules, groups and workloads.
	{"internal/oversight/control/counter", "internal/access/kind"},
	{"internal/oversight/control/counter", "internal/access/provision"},
	{"internal/oversight/control/counter", "internal/access/signin"},
	{"internal/oversight/control/counter", "internal/access/workload"},
	// The rule of two admins reads changes to sign-in rules and workloads.
	{"internal/oversight/twoadmins", "internal/access/kind"},
	{"internal/oversight/twoadmins", "internal/access/signin"},
	{"internal/oversight/twoadmins", "internal/access/workload"},
	// A replay follows the agents, delegations and accounts that sign-in creates.
	{"internal/oversight/replay", "internal/access/kind"},
	// A person asks with their login, and only for a budget that limits their own agents.
	{"internal/oversight/budgetrequest", "internal/oversight/owned"},
	{"internal/oversight/budgetrequest", "internal/access/signin"},
	// A budget alert has the forecast, and goes to the people whose agents spend there.
	{"internal/oversight/notify", "internal/oversight/owned"},
	{"internal/oversight/notify", "internal/metering/budgets"},
	// Mail about blocked people and waiting prices follows the same rules as the console.
	{"internal/oversight/notify", "internal/metering/blocked"},
	{"internal/oversight/notify", "internal/billing/proposals"},
	// A call that its gateway retried is not refused yet.
	{"internal/metering/blocked", "internal/inference/retryid"},
	// Changes to the control go to the auditors, who can have that role from a group.
	{"internal/oversight/notify", "internal/access/kind"},
	{"internal/oversight/notify", "internal/access/signin"},
	// The directory says whom SCIM manages, and mail goes to the address of the latest sign-in.
	{"internal/oversight/approvalapi", "internal/access/provision"},
	{"internal/oversight/notify", "internal/access/provision"},
	// The MCP gateway calls a server with the token of the agent's person.
	{"internal/oversight/mcpgateway", "internal/access/connection"},
}

// layerOf returns the directory below internal that holds a package, and the index of its layer.
// The directory is empty for a package outside internal. The index is -1 if there is no layer.
func layerOf(pkg string) (dir string, layer int) {
	rest, ok := strings.CutPrefix(pkg, "internal/")
	if !ok {
		return "", -1
	}
	dir, _, _ = strings.Cut(rest, "/")
	for i, l := range layers {
		if slices.Contains(l.dirs, dir) {
			return dir, i
		}
	}
	return dir, -1
}

// checkLayerImport checks an import of one of the module's packages by a non-test file.
func (c *checker) checkLayerImport(file, imported string) {
	importer := path.Dir(file)
	fromDir, from := layerOf(importer)
	toDir, to := layerOf(imported)
	switch {
	case from < 0 || to < 0: // outside internal, or reported by checkHasLayer
	case fromDir == toDir, to < from, from == sharedLayer && to == sharedLayer:
	case slices.Contains(productImports, [2]string{importer, imported}):
	default:
		c.add(file, "must not import %s: %s", imported, layers[from].rule)
	}
}

func (c *checker) checkHasLayer(pkg string) {
	if dir, layer := layerOf(pkg); within(pkg, "internal") && layer < 0 {
		c.add(pkg, "is in no layer: move it into a product's directory, or add %q to a layer in test/arch/layers.go", dir)
	}
}
