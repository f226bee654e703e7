# Go 1.26, git, make, a C compiler (for -race) and Python are all that building and testing need;
# CONTRIBUTING.md has the command that installs the rest. `make help` explains every target.

SHELL      := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := build
MAKEFLAGS  += --no-print-directory

# Half of a first `make test` is compiling (CONTRIBUTING.md has the figures). So the compiler writes no tables for debuggers, which the linker would drop,
# takes one processor for a package, and collects no garbage below 512 MiB. None of that changes an instruction.
COMPILE := -dwarf=false -c=1 -d=gcstart=512
# What only tests and tools link takes longer to inline than to run.
AUXILIARY := honnef.co modernc.org zombiezen.com go.opentelemetry.io/otel/semconv github.com/bufbuild github.com/stripe github.com/twmb/franz-go/pkg/kfake
# $(call gcflags,PREFIXES,FLAGS) gives the compiler more flags for the packages below the prefixes.
gcflags = $(foreach p,$1,'-gcflags=$p/...=$(COMPILE) $2')

# One set of flags for all that is not -race: vet, staticcheck, fuzzing, the binary and what tests build then share
# one build cache, which is minutes on two cores.
export CGO_ENABLED := 0
ifeq ($(findstring $(COMPILE),$(GOFLAGS)),)
export GOFLAGS := $(strip $(GOFLAGS) -trimpath '-gcflags=all=$(COMPILE)' $(call gcflags,$(AUXILIARY),-l))
endif
# Memory is there, processors are few.
build vet staticcheck race clockless: export GOGC := 400

PLAINLY = $(GO) test -shuffle=on -vet=off -timeout 15m
# The arithmetic of signatures shares nothing between goroutines; watched, it would be most of what tests do.
ARITHMETIC := github.com/cloudflare/circl github.com/oasisprotocol filippo.io/edwards25519 filippo.io/mldsa \
	$(addprefix crypto/internal/fips140/,edwards25519 nistec mlkem bigmod sha3)
# Large, and hardly run by tests.
COLD := cel.dev buf.build codeberg.org go.opentelemetry.io go.yaml.in golang.org/x/text github.com/twmb github.com/gogo github.com/antlr4-go github.com/getsentry \
	github.com/klauspost github.com/prometheus github.com/grpc-ecosystem github.com/cockroachdb/errors github.com/creto-systems/creto/proto github.com/creto-systems/creto/cmd
# -race needs cgo, with which Pebble would take a zstd in C instead of the one that is shipped, and with which PKCS#11 can be tested.
RACEFLAGS = -race -tags=pebblegozstd,pkcs11 $(call gcflags,$(ARITHMETIC),-race=false) $(call gcflags,$(COLD),-l)
RACE      = CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(PLAINLY) $(RACEFLAGS)

GO        ?= go
FUZZTIME  ?= 60s
SOAKTIME  ?= 30m
BENCHTIME ?= 60s
DRILLS    ?= all
PLATFORMS := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64

# What gates a change. Tests of clusters wait a third of their time; what does not mind how long it takes runs meanwhile.
FIRST     := fmt build arch
THEN      := race cluster witness readme clockless
MEANWHILE := vet python platforms generate-check pkcs11 wasm staticcheck

.PHONY: build test check fmt vet staticcheck arch race cluster clockless sim witness fuzz fuzz-seeds soak drills bench demo \
	vuln generate generate-check cross platforms pkcs11 wasm python readme clients clean help

# Without tables for debuggers, which take the linker longer than all the rest. Stack traces and profiles have their names all the same.
build: ## build bin/creto, static and reproducible (the default target)
	$(GO) build -ldflags=-w -o bin/creto ./cmd/creto

test: ## everything that gates a change, phase by phase with durations; what CI runs
	@GO="$(GO)" tools/phases.sh "$(FIRST)" "$(THEN)" "$(MEANWHILE)"

check: fmt vet arch ## the fast subset: formatting, vet, import rule, unit tests without -race
	$(GO) test -vet=off $$($(GO) list ./... | grep -v '/creto/test/')

fmt: ## list files that gofmt would change, and fail if there are any
	@files=$$(find . -name '*.go' -not -path './bin/*' -not -path './proto/.deps/*' -not -path '*/testdata/*'); \
	out=$$(gofmt -l $$files); if [[ -n $$out ]]; then echo "gofmt would change:"; echo "$$out"; exit 1; fi

vet: ## go vet on every package
	$(GO) vet ./...
	$(GO) vet -C test/witness ./...

# `go tool` takes no flags for the compiler, and would compile the standard library once more.
staticcheck: ## staticcheck in the version that go.mod pins
	@$(GO) build -o bin/tools/ honnef.co/go/tools/cmd/staticcheck
	bin/tools/staticcheck ./...

arch: ## the import rule, package comments and DESIGN.md files (test/arch)
	$(GO) test -vet=off ./test/arch

# What is about volume or arithmetic, not about goroutines, takes ten times as long under -race and shows no more: the tests named here, and
# the packages that drive a built program from outside, run in the phase `cluster`. A name that is missing here only costs time.
PLAIN   := Test(Addenda|BoundsOf|CompletenessEvery|ConsistencyFileEvery|EventProofEvery|Fault(12|13|17|19|20|24)|GiantRequests|HostileFiles|Identity29|JoinAndReplace|Model|Outage|OverloadIsRefused|PaceFollows|PublishedClients|Raft(10|22|32|35)|RecoveryRefuses|Retake|RetentionOfACluster|Schemathesis|SecretsStay|SkipCommandThat|StateTransfer|TenantCannot|TenantLimits|TileNodes)
PROGRAM := ^./(cmd/creto|cmd/verifypage|ledger/verify/wasm|test/.*)$$
NODE    := ./cmd/creto/node
PACKAGES = $(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' ./... | sed 's,^$(CURDIR),.,'

# Tests of clusters wait more than they compute, so a package of them runs in several processes (tools/shards.sh), beside the others. What they
# share is built first: commands that start on an empty build cache at once would each compile all of it.
race: ## unit and cluster tests, -race -shuffle=on
	@CGO_ENABLED=1 $(GO) build $(RACEFLAGS) $(NODE)
	@tools/beside.sh bin/test.log \
		"CGO_ENABLED=1 tools/shards.sh 3 $(NODE) . '^$(PLAIN)' $(RACEFLAGS)" \
		"$(RACE) -skip '^$(PLAIN)' ./consensus" \
		"$(RACE) -p 2 -skip '^$(PLAIN)' $$($(PACKAGES) | grep -vE -e '$(PROGRAM)' -e '^($(NODE)|./consensus)$$' | tr '\n' ' ')"

# Clients that other products publish, as the lock file has them. Where npm reaches no registry there are none; in CI the test that needs them fails then.
CLIENTS := bin/clients/node_modules/.ready
$(CLIENTS): $(wildcard cmd/creto/node/testdata/clients/package*.json)
	@mkdir -p bin/clients && cp $^ bin/clients
	@if npm ci --silent --no-audit --no-fund --prefix bin/clients; then touch $@; else echo "no clients of other products: npm has not brought them"; fi

# The same for schemathesis, from PyPI.
SCHEMATHESIS := bin/clients/schemathesis/.ready
$(SCHEMATHESIS): cmd/creto/node/testdata/clients/requirements.txt
	@rm -rf $(@D)
	@if PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --disable-pip-version-check --no-deps --no-compile --only-binary :all: --target $(@D) -r $<; \
	then touch $@; else echo "no schemathesis: pip has not brought it"; fi

cluster clients: export CRETO_SCHEMATHESIS = $(CURDIR)/$(dir $(SCHEMATHESIS))
cluster clients: export CRETO_NODE_MODULES = $(CURDIR)/bin/clients
cluster: export CRETO_BIN = $(CURDIR)/bin/creto
cluster: build $(CLIENTS) $(SCHEMATHESIS) ## clusters of the built program, floods and arithmetic, without -race
	@tools/beside.sh bin/test-programs.log \
		"tools/shards.sh 2 ./test/cluster ." \
		"tools/shards.sh 2 ./test/ops ." \
		"$(PLAINLY) -p 1 $$($(PACKAGES) | grep -E '$(PROGRAM)' | grep -vE '^./(cmd/creto|test/(sim|cluster|ops|arch|platforms))$$' | tr '\n' ' ')"
	@plain=$$(grep -rlE --include=*_test.go 'func $(PLAIN)' . | xargs dirname | sort -u | grep -vE -e '$(PROGRAM)' -e '^$(NODE)$$' | tr '\n' ' '); \
	tools/beside.sh bin/test-cluster.log \
		"tools/shards.sh 2 $(NODE) '^$(PLAIN)'" \
		"$(PLAINLY) -parallel 4 ./cmd/creto" \
		"$(PLAINLY) -p 1 -run '^$(PLAIN)' $$plain"

clockless: ## sim and fuzz-seeds side by side: neither minds how long anything takes
	@tools/beside.sh bin/clockless.log "$(MAKE) sim" "$(MAKE) fuzz-seeds"

sim: ## the simulator: a cluster in virtual time under faults, and planted bugs that it must find (make soak runs more seeds)
	@mkdir -p bin
	CRETO_SIM_SUMMARY=$(CURDIR)/bin/sim.txt $(GO) test -count=1 -vet=off -timeout 10m ./test/sim
	@cat bin/sim.txt

witness: ## a real witness, litewitness, cosigns a real cluster's spine (test/witness, a module of its own)
	$(GO) test -C test/witness -vet=off -count=1 -timeout 10m ./...

fuzz: ## fuzz every target of every package for FUZZTIME each (60s)
	@GUIDED=1 FUZZTIME=$(FUZZTIME) test/fuzz.sh

fuzz-seeds: ## fuzz every target of every package from its seeds, 3s each
	@FUZZTIME=3s test/fuzz.sh

soak: build ## long runs under faults (tests named TestSoak…) for SOAKTIME (30m)
	CRETO_SOAK=$(SOAKTIME) $(GO) test -count=1 -run '^TestSoak' -timeout 0 -v ./test/...

drills: ## the alerts that make test does not drill: fault, alert, the page's commands, the end; DRILLS names some of them
	CRETO_DRILLS="$(DRILLS)" $(GO) test -count=1 -run '^TestAlertDrills$$' -timeout 0 -v ./test/ops

bench: build ## the figures the design must reach, and those of peers, with percentiles and machine, BENCHTIME per load (60s)
	@status=0; \
	CRETO_BENCH=$(BENCHTIME) $(GO) run ./test/bench -o bin/bench.json || status=$$?; \
	$(GO) run -C test/peers . -time $(BENCHTIME) -creto ../../bin/bench.json || status=$$?; \
	exit $$status

demo: build ## three nodes, real traffic, a killed leader, an approval, a sandbox, proofs checked offline
	@$(GO) build -o bin/creto-hello ./sandbox/hello
	@bin/creto demo

vuln: ## known vulnerabilities in what we link (asks vuln.go.dev, so not part of test)
	$(GO) build -C tools -o ../bin/tools/govulncheck golang.org/x/vuln/cmd/govulncheck
	bin/tools/govulncheck ./...

generate: ## write the Go of proto/creto/v1 beside its sources
	tools/generate.sh

generate-check: ## fail if the generated Go is not what its sources say
	@tools/generate.sh --check

platforms: ## type-check cmd/creto for linux, darwin and windows on amd64 and arm64
	$(GO) test -vet=off -timeout 0 ./test/platforms

# Whether it compiles and links is the question; without inlining the answer takes half as long. `make test` type-checks the same (test/platforms).
cross: ## build cmd/creto for linux, darwin and windows on amd64 and arm64, without cgo (before a release: 12 minutes on an empty cache)
	@host=$$($(GO) env GOHOSTOS)/$$($(GO) env GOHOSTARCH); \
	for p in $(PLATFORMS); do \
		flags=('-gcflags=all=$(COMPILE) -l'); [[ $$p != $$host ]] || flags=(); \
		echo "$$p"; \
		GOOS=$${p%/*} GOARCH=$${p#*/} $(GO) build "$${flags[@]}" -o /dev/null ./cmd/creto; \
	done

pkcs11: ## what `race`, which tests PKCS#11 against SoftHSM, leaves of it: vet with its build tag, and the tests of a binary without
	@CGO_ENABLED=1 $(GO) vet $(RACEFLAGS) ./ledger/pkcs11
	$(PLAINLY) ./ledger/pkcs11

clients: $(CLIENTS) $(SCHEMATHESIS) ## usage through the clients that OpenMeter and Lago publish, and a long run of schemathesis on the API (minutes)
	CI=true CRETO_SCHEMATHESIS_LONG=1 $(GO) test -vet=off -count=1 -timeout 1h -v -run '^Test(PublishedClients|Schemathesis)$$' $(NODE)

wasm: ## build the verifier for the browser, and bin/verify.html, one page that works offline
	@mkdir -p bin
	$(GO) run ./cmd/verifypage -o bin/verify.html

python: build ## the verifier in Python: its tests, and both verifiers on the same files
	cd sdk/python && python3 -m unittest

readme: ## run the README's commands as written (all but make test, which is this)
	@tools/readme.sh README.md

clean: ## remove what building and the demo leave behind
	rm -rf bin proto/.deps demo-out

help: ## print this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' $(firstword $(MAKEFILE_LIST))
