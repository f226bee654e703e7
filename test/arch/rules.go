package arch

import (
	"path"
	"slices"
	"strings"
)

// Module is the prefix of the repository's import paths.
const Module = "github.com/creto-systems/creto"

// confined lists the folders that may import a library. The folder test may import all.
var confined = map[string][]string{
	"github.com/hashicorp/raft":     {"consensus"},
	"github.com/hashicorp/raft-wal": {"consensus"},
	"github.com/cockroachdb/apd":    {"meter/price"},
	"github.com/cockroachdb/pebble": {"consensus", "ledger"},
	// Libraries return values and errors; only commands know flags.
	"github.com/spf13/cobra": {"cli", "cmd"},
	"github.com/spf13/pflag": {"cli", "cmd"},
	// The generated HTTP routes, and the listener that serves them.
	"github.com/grpc-ecosystem/grpc-gateway": {"proto", "server"},
}

// identityModules are the only modules that the code which decides who signed what may use.
var identityModules = []string{
	"github.com/cloudflare/circl",
	"github.com/fxamacker/cbor/v2",
	"filippo.io/edwards25519",
	"github.com/oasisprotocol/curve25519-voi",
}

// allowedModules lists the only other modules that a folder's source files may import. The longest
// folder that contains a package applies.
var allowedModules = map[string][]string{
	"nhi":                  identityModules,
	"nhi/authz":            with(identityModules, "github.com/cedar-policy/cedar-go"),
	"nhi/rpcarg":           {"google.golang.org/grpc"},
	"nhi/spiffe":           with(identityModules, "github.com/spiffe/go-spiffe/v2"),
	"ledger/verify":        {"golang.org/x/mod", "github.com/transparency-dev/merkle", "github.com/fxamacker/cbor/v2"},
	"meter/price":          {"github.com/cockroachdb/apd/v3"},
	"messaging/ratchet":    {},
	"messaging/disclosure": {},
}

var networkAndRandom = []string{"net", "net/http", "os/exec", "math/rand", "math/rand/v2"}

// deniedPackages keeps verification, prices and invoices functions of their inputs. The longest folder
// that contains a package applies.
var deniedPackages = map[string][]string{
	"ledger/verify":       networkAndRandom,
	"meter/money":         with(networkAndRandom, "os"),
	"meter/price":         with(networkAndRandom, "os"),
	"billing/invoice":     with(networkAndRandom, "os"),
	"billing/invoice/pdf": networkAndRandom, // it reads font files
}

// contextRoots are the folders that may create a background context.
var contextRoots = []string{"sdk", "server", "setup", "cli", "cmd", "test"}

// otherFolders are the top-level folders that have no Go code of this module.
var otherFolders = []string{"docs", "deploy", "tools", ".ci", ".github"}

// unowned are folders that git ignores or owns.
var unowned = []string{".git", "bin", "demo-out", "dist"}

// drawers are names under which things are put that belong nowhere.
var drawers = []string{"common", "helper", "helpers", "misc", "pkg", "util", "utils"}

func with(list []string, more ...string) []string {
	return append(append([]string(nil), list...), more...)
}

// within reports whether path is prefix or lies below it.
func within(path, prefix string) bool {
	return path == prefix || strings.HasPrefix(path, prefix+"/")
}

func withinAny(path string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return within(path, prefix) })
}

// ruleFor returns the entry of the longest folder that contains a package.
func ruleFor(rules map[string][]string, pkg string) (list []string, ok bool) {
	for ; pkg != "."; pkg = path.Dir(pkg) {
		if list, ok = rules[pkg]; ok {
			break
		}
	}
	return list, ok
}
