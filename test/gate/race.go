package main

import (
	"crypto/sha256"
	"slices"
)

// raceMode says which tests run under the race detector.
type raceMode string

const (
	raceOff    raceMode = "0"   // none, so no C compiler is needed
	raceListed raceMode = "1"   // the integration lane, racePackages and tests that call lane.Race
	raceAll    raceMode = "all" // every unit test too
)

// racePackages are the packages whose own goroutines share state. Elsewhere the race detector has
// little to find, and makes unit tests several times slower.
var racePackages = []string{
	"cli/session",
	"server",
	"server/admission",
	"server/internal/coalesce",
	"server/rest",
	"server/timekeeper",
	"consensus",
	"deploy/kubernetes/internal/controller",
	"access/authn",
	"gateway",
	"gateway/accounting",
	"gateway/cloudauth",
	"gateway/outage",
	"gateway/spares",
	"messaging/messagesidecar",
	"evidence/ocsf",
	"ops/backups",
	"ops/certs",
	"oversight/mcpgate",
	"oversight/mcpgateway",
	"notify",
	"sandbox/daemon",
	"sandbox/egress",
	"sandbox/daemon/guest",
	"ledger",
	"ledger/edge",
	"ledger/internal/store",
	"ledger/outbox",
	"ledger/publish",
	"meter/enforce",
	"meter/kafka",
	"meter/watch",
	"nhi/spiffe",
	"sandbox/batch",
	"sdk/go",
	"sdk/go/mailbox",
}

// covers reports whether a test runs under the race detector. declared is true if it calls lane.Race.
func (m raceMode) covers(dir, lane string, declared bool) bool {
	switch {
	case m == raceOff:
		return false
	case lane == "unit":
		return m == raceAll || slices.Contains(racePackages, dir)
	}
	return declared || lane == "integration"
}

// raceTurns is the number of groups of integration tests that take turns under the race detector.
const raceTurns = 4

func raceTurn(text string) int { return int(sha256.Sum256([]byte(text))[0]) % raceTurns }

// takeRaceTurns moves the tests whose turn it is not to the plain build, and returns their number.
// The seed selects the turn. Without one, no test moves.
func takeRaceTurns(tests []test, seed string) (moved int) {
	if seed == "" {
		return 0
	}
	for i, t := range tests {
		if t.raceOptional && raceTurn(t.key()) != raceTurn(seed) {
			tests[i].race = false
			moved++
		}
	}
	return moved
}

// raceTags are the build tags of the race build, the only build with cgo. pebblegozstd keeps the
// pure Go zstd that releases use; pkcs11 adds the HSM code.
const raceTags = "pebblegozstd,pkcs11"

// raceExperiment keeps the packages of withoutRace from using allocators that bypass the detector. It
// would take their objects for the ones that had the same memory before, and report false races.
const raceExperiment = "GOEXPERIMENT=nosizespecializedmalloc"

// withoutRace lists third-party arithmetic that the race build compiles without instrumentation.
// It starts no goroutines, and instrumenting it makes a signature six times slower.
var withoutRace = []string{
	"github.com/cloudflare/circl/...",
	"filippo.io/edwards25519/...",
	"github.com/oasisprotocol/curve25519-voi/...",
	"crypto/internal/fips140/edwards25519/...",
	"crypto/internal/fips140/nistec/...",
	"crypto/internal/fips140/mlkem",
	"crypto/internal/fips140/bigmod",
	"golang.org/x/crypto/scrypt",
}
