package arch

import (
	"slices"
	"strings"
)

// layers are the top-level folders with Go code. A package may import its own layer and those before it.
var layers = []string{
	"internal",
	"nhi", "proto", "consensus", "ledger", "sdk",
	"meter", "access", "messaging", "billing", "gateway", "oversight", "sandbox",
	"notify", "evidence", "ops", "admin",
	"console", "server", "setup", "cli", "cmd",
	"test",
}

// upwardImports are the exceptions to the order of layers, as importer and imported. Add none.
var upwardImports = [][2]string{
	// Sign-in reads teams, approval chains and kill switches.
	{"access/accessapi", "oversight"},
	{"access/signin", "oversight"},
	// A person whose login has ended keeps a running sandbox for a while.
	{"access/signin", "sandbox"},
	// A request shows the task and deadline of its run.
	{"oversight/approvalapi", "sandbox"},
}

// heavyPackages are the store, Raft and the SDK. A package that links none can be imported from any layer
// but internal.
var heavyPackages = []string{"ledger/internal/store", "consensus", "sdk/go"}

// domains have rules that run in Apply. They meet only through interfaces, which server/domains connects.
var domains = []string{"meter", "oversight", "sandbox", "messaging"}

// layerOf returns the index of a package's layer, or -1.
func layerOf(pkg string) int {
	folder, _, _ := strings.Cut(pkg, "/")
	return slices.Index(layers, folder)
}

func (c *checker) links(pkg, other string) bool {
	return pkg == other || c.importChain(pkg, other) != nil
}

// checkLayers checks the imports of a package's source files. Test files may import any layer.
func (c *checker) checkLayers(pkg string) {
	imports := slices.Compact(slices.Sorted(slices.Values(c.imports[pkg])))
	for _, imported := range imports {
		isHeavy := func() bool {
			return slices.ContainsFunc(heavyPackages, func(heavy string) bool { return c.links(imported, heavy) })
		}
		switch {
		case layerOf(imported) <= layerOf(pkg), slices.Contains(upwardImports, [2]string{pkg, imported}):
		case within(imported, "test"):
			c.add(pkg, "imports %s outside a test", imported)
		case within(pkg, "internal"):
			c.add(pkg, "must not import %s: internal has only general libraries", imported)
		case isHeavy():
			c.add(pkg, "must not import %s, which is in a later layer and links the store, Raft or the SDK: move the code, or declare an interface", imported)
		}
	}
	for _, exception := range upwardImports {
		if exception[0] == pkg && !slices.Contains(imports, exception[1]) {
			c.add(pkg, "no longer imports %s: remove the exception from test/arch/layers.go", exception[1])
		}
	}
	for _, other := range domains {
		if slices.Contains(domains, pkg) && other != pkg && c.links(pkg, other) {
			c.add(pkg, "must not link %s: declare an interface, and connect it in server/domains", other)
		}
	}
}
