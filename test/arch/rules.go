package arch

import "strings"

// Module is the path all our own imports begin with.
const Module = "github.com/creto-systems/creto"

// A Room is a folder with one purpose and a list of what it may import. A package belongs to
// the room with the longest Path that is a prefix of its folder; within a room everything may
// import everything.
type Room struct {
	Path string
	// Own lists the rooms it may import. "nhi/..." stands for nhi and every room below it,
	// "..." for all rooms.
	Own []string
	// External lists the module prefixes that non-test files may import besides the standard
	// library; nil leaves outside modules free (but see Confined).
	External []string
	// Denied lists packages of the standard library that non-test files must not import.
	Denied []string
	// AnyProto is set where every file may name the generated API types; elsewhere only
	// rpc.go, rpc_*.go and their tests may, and only in rooms that list proto in Own.
	AnyProto bool
	// Root allows background contexts: the room is where contexts begin.
	Root bool
}

// identity are the only outside modules that code which decides who signed what may rest on.
var identity = []string{
	"github.com/cloudflare/circl",
	"github.com/fxamacker/cbor/v2",
	"filippo.io/edwards25519",
	"github.com/oasisprotocol/curve25519-voi",
}

// Rooms is the house. Arrows point down only; meter, oversight and sandbox never meet, they are
// joined in cmd/creto or through leaves.
var Rooms = []Room{
	{Path: "proto", Own: []string{}},
	{Path: "ledger/level", Own: []string{}, External: []string{}},
	// Key, PIN and certificate files are read below the application layer.
	{Path: "internal/lib/tartree", Own: []string{}, External: []string{}},
	{Path: "internal/lib/cgroups", Own: []string{}, External: []string{}},
	{Path: "internal/lib/textfile", Own: []string{}, External: []string{"golang.org/x/text"}},
	{Path: "internal/lib/boundedfile", Own: []string{}, External: []string{}},
	{Path: "internal/lib/pemfile", Own: []string{"internal/lib/boundedfile", "internal/lib/textfile"}, External: []string{}},
	{Path: "internal/lib/secretfile", Own: []string{"internal/lib/textfile"}, External: []string{}},
	{Path: "internal/lib/durable", Own: []string{}, External: []string{}},
	{Path: "internal/lib/fips", Own: []string{}, External: []string{}},
	{Path: "internal/lib/passphrase", Own: []string{"internal/lib/fips"}, External: []string{"filippo.io/age"}},
	{Path: "internal/lib/paging", Own: []string{"proto"}, AnyProto: true},
	{Path: "internal/lib/leaseid", Own: []string{}, External: []string{}},
	{Path: "internal/lib/logquery", Own: []string{"ledger"}},
	{Path: "internal/lib/segment", Own: []string{"nhi", "ledger/verify"}},
	{Path: "internal/lib/eventbody", Own: []string{"nhi"}},
	{Path: "internal/lib/jsonedit", Own: []string{}, External: []string{}},
	{Path: "internal/lib/callerteam", Own: []string{"nhi", "nhi/registry"}},
	{Path: "internal/lib/rpcarg", Own: []string{"nhi"}},
	{Path: "internal/lib/ctxtime", Own: []string{}, External: []string{}},
	{Path: "internal/lib/grpcweb", Own: []string{"internal/lib/ctxtime", "internal/lib/outproxy"}},
	{Path: "internal/lib/outproxy", Own: []string{}},

	{Path: "nhi", Own: []string{"internal/lib/fips"}, External: identity},
	{Path: "nhi/registry", Own: []string{"ledger/level", "nhi"}, External: identity},
	{Path: "nhi/authz", Own: []string{"nhi"}, External: with(identity, "github.com/cedar-policy/cedar-go")},
	{Path: "nhi/spiffe", Own: []string{"internal/lib/boundedfile", "internal/lib/durable", "nhi"}, External: with(identity, "github.com/spiffe/go-spiffe/v2")},
	{Path: "nhi/keyfile", Own: []string{"internal/lib/durable", "internal/lib/fips", "internal/lib/passphrase", "internal/lib/textfile", "nhi"}, External: identity},

	{
		Path: "ledger/verify", Own: []string{"internal/lib/fips", "nhi"},
		External: []string{"golang.org/x/mod", "github.com/transparency-dev/merkle", "github.com/fxamacker/cbor/v2"},
		// A verifier is a function of the files it is given.
		Denied: []string{"net", "net/http", "os/exec", "math/rand", "math/rand/v2"},
	},
	{Path: "ledger", Own: []string{"internal/lib/ctxtime", "internal/lib/durable", "internal/lib/fips", "internal/lib/outproxy", "internal/lib/pemfile", "internal/lib/secretfile", "internal/lib/segment", "internal/lib/textfile", "ledger/level", "nhi/...", "ledger/verify", "ledger/keyring", "ledger/timecert", "proto"}},
	// Keys that wrap keys: clients and adapters have no use for the store.
	{Path: "ledger/keyring", Own: []string{"internal/lib/durable", "internal/lib/fips", "internal/lib/secretfile", "nhi"}},
	{Path: "ledger/timecert", Own: []string{"nhi/...", "ledger/verify"}},
	{Path: "ledger/tiles", Own: []string{"nhi/...", "ledger", "ledger/verify", "proto"}},

	{Path: "consensus", Own: []string{"internal/lib/durable"}},

	{Path: "meter", Own: []string{"internal/lib/durable", "internal/lib/eventbody", "internal/lib/fips", "internal/lib/leaseid", "internal/lib/logquery", "internal/lib/outproxy", "internal/lib/pemfile", "internal/lib/rpcarg", "ledger/level", "nhi/...", "ledger", "ledger/verify", "meter/kind", "meter/aggregate", "meter/enforce", "meter/money", "proto"}},
	// What a room's events say: kind names, bodies and their codecs. Pure, because clients import it and link no store.
	{Path: "meter/kind", Own: []string{"nhi/...", "ledger/verify"}},
	// What a meter comes to: servers and offline verifiers run the same code.
	{Path: "meter/aggregate", Own: []string{"ledger/verify", "meter/kind"}},
	// What providers count, as quantities: clients import it as well.
	{Path: "meter/genai", Own: []string{"ledger/verify", "meter/kind"}},
	{Path: "oversight/kind", Own: []string{"internal/lib/callerteam", "nhi/...", "ledger/verify"}},
	{Path: "sandbox/kind", Own: []string{"nhi/...", "ledger/verify"}},
	{Path: "messaging/kind", Own: []string{"nhi/...", "ledger/verify"}},
	// The SDK's message encryption uses only the standard library.
	{Path: "internal/messaging/ratchet", Own: []string{}, External: []string{}},
	{Path: "internal/messaging/disclosure", Own: []string{"nhi", "ledger/verify", "messaging/kind"}, External: []string{}},
	// Prices are a function of a book and usage: anybody can compute an invoice again.
	{
		Path: "meter/price", Own: []string{}, External: []string{"github.com/cockroachdb/apd/v3"},
		Denied: []string{"net", "net/http", "os", "os/exec", "math/rand", "math/rand/v2"},
	},
	{Path: "meter/money", Own: []string{"ledger/verify", "meter/kind", "meter/price"}, Denied: []string{"net", "net/http", "os", "os/exec"}},
	// An invoice is a function of leaves and book: whoever has both computes it.
	{
		Path: "meter/invoice", Own: []string{"nhi", "ledger/verify", "meter/kind", "meter/aggregate", "meter/money", "meter/price"},
		Denied: []string{"net", "net/http", "os", "os/exec", "math/rand", "math/rand/v2"},
	},
	// The PDF renderer reads font files, which the rest of meter/invoice must not.
	{Path: "meter/invoice/pdf", Own: []string{"meter/invoice"}, Denied: []string{"net", "net/http", "os/exec", "math/rand", "math/rand/v2"}},
	// What was spent is priced by the code that verifies invoices. A room of its own, so that Apply's handlers cannot call a price.
	{
		Path: "meter/cost",
		Own:  []string{"internal/lib/rpcarg", "nhi/...", "ledger", "ledger/level", "ledger/verify", "meter", "meter/kind", "meter/aggregate", "meter/money", "meter/price", "meter/invoice", "proto"},
	},
	// The enforcer runs inside other people's programs.
	{Path: "meter/enforce", Own: []string{"internal/lib/callerteam", "nhi", "nhi/authz", "nhi/registry", "ledger/verify", "meter/kind"}},
	{Path: "oversight", Own: []string{"internal/lib/callerteam", "internal/lib/eventbody", "internal/lib/jsonedit", "internal/lib/rpcarg", "ledger/level", "nhi/...", "ledger", "ledger/verify", "oversight/kind", "proto"}},
	{Path: "sandbox", Own: []string{"internal/lib/cgroups", "internal/lib/durable", "internal/lib/eventbody", "internal/lib/rpcarg", "ledger/level", "nhi/...", "ledger", "ledger/verify", "ledger/keyring", "sandbox/kind", "proto"}},
	{Path: "messaging", Own: []string{"ledger/level", "nhi/...", "ledger", "ledger/verify", "messaging/kind"}},

	{Path: "sdk", Own: []string{"internal/lib/durable", "internal/lib/fips", "internal/lib/grpcweb", "internal/messaging/disclosure", "internal/messaging/ratchet", "internal/lib/outproxy", "internal/lib/paging", "internal/lib/pemfile", "internal/lib/tartree", "internal/lib/textfile", "nhi/...", "ledger/verify", "messaging/kind", "meter/kind", "oversight/kind", "sandbox/kind", "meter/enforce", "meter/genai", "proto"}, AnyProto: true, Root: true},
	// The application layer: above the domains and the SDK, below cmd.
	{Path: "internal", Own: []string{"internal/lib/boundedfile", "internal/lib/callerteam", "internal/lib/cgroups", "internal/lib/ctxtime", "internal/lib/durable", "internal/lib/eventbody", "internal/lib/fips", "internal/lib/leaseid", "internal/lib/logquery", "internal/messaging/disclosure", "internal/lib/outproxy", "internal/lib/paging", "internal/lib/pemfile", "internal/lib/rpcarg", "internal/lib/secretfile", "internal/lib/segment", "internal/lib/tartree", "internal/lib/textfile", "nhi/...", "ledger/...", "messaging/...", "meter/...", "oversight/...", "sandbox/...", "sdk", "proto"}, AnyProto: true},
	{Path: "cmd", Own: []string{"..."}, AnyProto: true, Root: true},
	{Path: "test", Own: []string{"..."}, AnyProto: true, Root: true},
}

// Confined are libraries whose types stay behind one room's door; test may use all of them.
var Confined = map[string][]string{
	"github.com/hashicorp/raft":     {"consensus"},
	"github.com/hashicorp/raft-wal": {"consensus"},
	"github.com/cockroachdb/apd":    {"meter/price"},
	"github.com/cockroachdb/pebble": {"consensus", "ledger"},
	// Libraries return values and errors; only commands know flags.
	"github.com/spf13/cobra": {"cmd"},
	"github.com/spf13/pflag": {"cmd"},
	// What is generated for HTTP, and the listener that serves it.
	"github.com/grpc-ecosystem/grpc-gateway": {"proto", "cmd"},
}

// Folders are the only ones at the top of the tree that may hold anything of ours.
var Folders = []string{
	"proto", "nhi", "ledger", "consensus", "meter", "oversight", "sandbox", "messaging", "internal", "cmd", "test",
	"docs", "deploy", "sdk", "tools", ".ci", ".github",
}

// unowned are folders that git ignores or owns.
var unowned = []string{".git", "bin", "demo-out", "dist"}

// drawers are names under which things are put that belong nowhere.
var drawers = []string{"common", "helper", "helpers", "misc", "pkg", "util", "utils"}

func with(list []string, more ...string) []string {
	return append(append([]string(nil), list...), more...)
}

// roomOf returns the room that holds the package folder dir (slash-separated, from the root).
func roomOf(dir string) *Room {
	var best *Room
	for i := range Rooms {
		r := &Rooms[i]
		if within(dir, r.Path) && (best == nil || len(r.Path) > len(best.Path)) {
			best = r
		}
	}
	return best
}

// within reports whether path is prefix or lies below it.
func within(path, prefix string) bool {
	return path == prefix || strings.HasPrefix(path, prefix+"/")
}

// mayImport reports whether files of r may import packages of the room to.
func (r *Room) mayImport(to *Room) bool {
	if r == to {
		return true
	}
	for _, own := range r.Own {
		if own == "..." || own == to.Path {
			return true
		}
		if tree, ok := strings.CutSuffix(own, "/..."); ok && within(to.Path, tree) {
			return true
		}
	}
	return false
}

// cliRoot is the package of the root command. Each folder below it is a command group, except cmdenv.
const cliRoot = "cmd/creto/internal/cli"

// mayImportCLI enforces main → cli → group → cmdenv for an import of a package within cliRoot.
func mayImportCLI(from, to string) bool {
	switch {
	case from == to:
		return true
	case to == cliRoot:
		return from == "cmd/creto"
	case to == cliRoot+"/cmdenv":
		return from == "cmd/creto" || within(from, cliRoot)
	}
	return from == cliRoot
}
