# `make help` lists the targets. test/README.md describes the test lanes.

SHELL         := /bin/bash
.SHELLFLAGS   := -euo pipefail -c
.DEFAULT_GOAL := build
MAKEFLAGS     += --no-print-directory

# One set of flags for building and testing, exported so that programs built by tests share the build
# cache too. Debug information takes a tenth of the compiler's time, and the linker drops it.
# Packages record their flags, so `make package` and `make release` add only -trimpath.
BUILD_FLAGS        := -trimpath $(if $(filter package release,$(MAKECMDGOALS)),,-gcflags=all=-dwarf=false)
export CGO_ENABLED := 0
export GOFLAGS     := $(strip $(filter-out $(BUILD_FLAGS),$(GOFLAGS)) $(BUILD_FLAGS))

CACHE     := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/creto
GO        ?= go
FUZZTIME  ?= 60s
SOAKTIME  ?= 30m
BENCHTIME ?= 60s
ROUNDTIME ?= 10s
MONTH     ?= 50000
DRILLS    ?= all
SEEDS     ?= $(or $(CRETO_SIM_SEEDS),1..40)
PLATFORMS := linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64

.PHONY: build wasm cross demo generate clean help fmt vet staticcheck generate-check vuln \
	sim fuzz soak drills screenshots clients bench

# Collecting less garbage makes the compiler and the linters about a tenth faster.
build fips wasm vet staticcheck generate-check: export GOGC := 400

# Building

build: ## build bin/creto and bin/creto-sandbox-init, static and reproducible (default)
	$(GO) build -ldflags=-w -o bin/creto ./cmd/creto
	$(GO) build -ldflags='-s -w' -o bin/creto-sandbox-init ./cmd/creto-sandbox-init

# The module's certificate covers the iteration in Go 1.27.5 and later.
FIPS_TOOLCHAIN ?= go1.27.5
FIPS_MODULE    := v1.26.0
fips_go = GOTOOLCHAIN=$(FIPS_TOOLCHAIN) GOFIPS140=$(FIPS_MODULE) $(GO)

.PHONY: fips
fips: ## build bin/fips/creto with the FIPS 140-3 Go Cryptographic Module
	@[[ $$($(fips_go) env GOVERSION) != @(go1.27|go1.27rc*|go1.27.[0-4]) ]] || { echo "FIPS_TOOLCHAIN must be go1.27.5 or later" >&2; exit 1; }
	$(fips_go) build -tags=fips -ldflags=-w -o bin/fips/creto ./cmd/creto
	$(fips_go) build -tags=fips -ldflags='-s -w' -o bin/fips/creto-sandbox-init ./cmd/creto-sandbox-init

# Later versions need helper programs that `go install` does not build. To use or test one, set
# GVISOR to a directory that holds its runsc and gvisor-bin.
RUNSC_VERSION := v0.0.0-20260905035102-160fafc42237

.PHONY: tools
tools: ## install gVisor's runsc in bin/tools, for sandboxes (Linux); the first build takes minutes
	@[[ $$($(GO) env GOOS) == linux ]] || { echo "gVisor runs only on Linux" >&2; exit 1; }
	@rm -rf bin/tools/gvisor-bin
ifdef GVISOR
	@install -D -t bin/tools '$(GVISOR)/runsc'
	@install -D -t bin/tools/gvisor-bin '$(GVISOR)'/gvisor-bin/*
else
	@tools/pinned.sh go-install gvisor.dev/gvisor/runsc@$(RUNSC_VERSION)
endif

wasm: ## build bin/verify.html, the offline browser verifier
	@mkdir -p bin
	$(GO) run ./cmd/verifypage -o bin/verify.html

.PHONY: sandbox-controller
sandbox-controller: ## build bin/creto-sandbox-controller, for Kubernetes
	$(GO) build -C deploy/kubernetes -ldflags=-w -o ../../bin/ ./cmd/creto-sandbox-controller

cross: ## compile for every supported platform; run before a release
	for p in $(PLATFORMS); do GOOS=$${p%/*} GOARCH=$${p#*/} $(GO) build ./cmd/creto ./cmd/creto-sandbox-init; done

demo: build ## build, then run the demo on a local three-node cluster
	@bin/creto demo

generate: ## regenerate code from proto/, and the reference pages
	tools/generate.sh
	$(GO) test ./cli ./cli/cmdenv -run 'CLIReference|ExitTable' -update

clean: ## remove build and demo output
	rm -rf bin dist demo-out

help: ## print this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-17s %s\n", $$1, $$2 }' Makefile

# Packages. CONTRIBUTING.md describes the release steps.

GORELEASER_DIR ?= $(CACHE)/goreleaser
RELEASE_DIR    ?= $(CACHE)/release

# Packages are built with this patch release, which the go command downloads. "local" selects the
# installed Go. `make vuln` fails when a newer patch fixes a vulnerability.
RELEASE_TOOLCHAIN ?= go1.27.5
package release release-tools vuln: export GOTOOLCHAIN = $(RELEASE_TOOLCHAIN)

# The command line can set these, but unrelated variables in the environment cannot.
VERSION :=
COMMIT  :=
package_build = VERSION='$(VERSION)' COMMIT='$(COMMIT)' deploy/packages/build.sh

.PHONY: package release goreleaser release-tools test-dist
package release test-dist: export PATH := $(GORELEASER_DIR)/bin:$(RELEASE_DIR)/bin:$(PATH)
package: ## build this machine's archive, deb and rpm in dist/
	@PLATFORMS=$$($(GO) env GOOS)/$$($(GO) env GOARCH) $(package_build) package

release: ## build and sign all release files for PLATFORMS in dist/; needs SIGNING_KEY=FILE
	@PLATFORMS='$(PLATFORMS)' $(package_build) release

release-tools: goreleaser python-env typescript-env ## install the tools for `make release` (needs micromamba)
	$(GO) version
	deploy/packages/install-tools.sh '$(RELEASE_DIR)' ko=0.18.1 syft=1.44.0 kubernetes-helm=4.2.0

goreleaser: ## install GoReleaser for `make package` (needs micromamba)
	deploy/packages/install-tools.sh '$(GORELEASER_DIR)' goreleaser=2.11.2

# Without GoReleaser, the tests that install packages report a missing prerequisite.
# They use the installed Go, like all other tests.
test-dist:
	-@$(MAKE) goreleaser
	@if command -v goreleaser >/dev/null; then $(MAKE) package RELEASE_TOOLCHAIN=local; fi

# Static checks

fmt: ## fail if gofmt would change a file
	@out=$$(find . -name '*.go' -not -path './bin/*' -not -path '*/testdata/*' -exec gofmt -l {} +); \
	if [[ -n $$out ]]; then echo "gofmt would change:"; echo "$$out"; exit 1; fi

vet: ## run go vet
	$(GO) vet ./...
	$(GO) vet -C deploy/kubernetes ./...
	[[ $(RACE) == 0 ]] || CGO_ENABLED=1 $(GO) vet -race -tags=pebblegozstd,pkcs11 ./ledger/pkcs11

staticcheck: ## run the staticcheck version pinned in go.mod
	@tools/pinned.sh go . honnef.co/go/tools/cmd/staticcheck
	bin/tools/staticcheck ./...
	cd deploy/kubernetes && ../../bin/tools/staticcheck ./...

generate-check: ## fail if generated code is out of date
	tools/generate.sh --check

VULNDB ?= https://vuln.go.dev

vuln: ## check the release's Go and modules for known vulnerabilities (queries VULNDB)
	@tools/pinned.sh go tools golang.org/x/vuln/cmd/govulncheck
	tools/vuln.sh '$(VULNDB)' . deploy/kubernetes

# The test gate. test/gate runs the static checks, makes LANE-deps for the lanes that it selected,
# compiles the tests and runs those that have not passed with the same inputs.
#
#   RUN, DIRS     narrow the tests: make test-integration RUN=Restart DIRS=server
#   LANES, CHECKS the lanes and static checks of `make test`
#   CI=true       run every test, and remember no pass
#   RACE          1 runs the concurrent packages and the integration lane under the race detector,
#                 and "all" every unit test too; both need a C compiler
#   RACE_SEED     with RACE=1, a text that selects a quarter of the integration lane for the detector
#   JOBS          test processes to run at once
#   KEEP_GOING=1  run the tests even if a static check or the compiler fails
#   BASE          the commit that `make check` compares with; the default is the upstream branch

JOBS :=
BASE :=
RACE := 0
RACE_SEED :=
LANES         := unit,integration,demo
CHECKS        :=
ALL_LANES     := unit,integration,demo,volume,cli
STATIC_CHECKS := fmt generate-check vet staticcheck wasm
LANE_TARGETS  := test-unit test-integration test-demo test-volume test-cli test-e2e test-system test-long
GATE_TARGETS  := check test test-all test-failed test-slow $(LANE_TARGETS)
gate = $(GO) run ./test/gate -race $(RACE) $(if $(JOBS),-j $(JOBS)) $(if $(filter 1,$(KEEP_GOING)),-keep-going) \
	-race-seed '$(RACE_SEED)' -run '$(value RUN)'

.PHONY: $(GATE_TARGETS)
# With the commit in bin/creto, every commit would make the gate forget its passes.
$(GATE_TARGETS): export GOFLAGS := $(filter-out -buildvcs%,$(GOFLAGS)) -buildvcs=false

check: ## static checks, and the tests that uncommitted and unpushed changes can affect
	@lanes=$(ALL_LANES),e2e; ((EUID)) || lanes+=,system; \
	$(gate) -checks '$(STATIC_CHECKS)' -changed -base '$(BASE)' $$lanes $(DIRS)

test: ## unit and in-process tests, and the demo
	@$(gate) -checks '$(CHECKS)' $(LANES) $(DIRS)
ifeq ($(CHECKS),)
	@echo '`make test-all` adds the static checks, the simulator and the CLI scripts; test/README.md lists the other lanes.'
endif

test-all: ## `make test` with the static checks, the simulator and the CLI scripts
	@$(gate) -checks '$(STATIC_CHECKS)' $(ALL_LANES) $(DIRS)

test-failed: ## repeat the checks and tests that failed in the last run
	@$(gate) -failed

test-slow: ## only the tests in test/gate/slow.txt; needs root
	@$(gate) -slow $(ALL_LANES),e2e,system $(DIRS)

test-unit: ## unit tests and fuzz seeds
test-integration: ## in-process clusters
test-demo: ## `creto demo`, and an independent check of its costs
test-volume: ## the simulator and other CPU-heavy tests
test-cli: ## the CLI scripts
test-e2e: ## the built binary: clusters, upgrades, guides, Python
test-system: ## tests that need root or system packages
test-long: ## the tests in test/gate/slow.txt, then the long lane; needs root
$(LANE_TARGETS):
	@$(gate) $(@:test-%=%) $(DIRS)

# Where tests find what the targets below install.
GITEA_DIR         ?= $(CACHE)/gitea
HELM_DIR          ?= $(CACHE)/helm
HOST_PACKAGES_DIR ?= $(CACHE)/host-packages
CREWAI_PYTHON_DIR ?= $(CACHE)/python-3.13
KEYCLOAK_DIR      ?= $(CACHE)/keycloak
KUBERNETES_DIR    ?= $(CACHE)/kubernetes
MAILPIT_DIR       ?= $(CACHE)/mailpit
SEAWEEDFS_DIR     ?= $(CACHE)/seaweedfs
VAULT_DIR         ?= $(CACHE)/vault
VDE_DIR           ?= $(CACHE)/vde
VM_KERNEL_DIR     ?= $(CACHE)/vm-kernel
CRETO_LLAMA       ?= $(CACHE)/llama

$(GATE_TARGETS): export PATH := $(CURDIR)/bin/tools:$(PATH):$(MAILPIT_DIR)/bin:$(SEAWEEDFS_DIR)/bin:$(VAULT_DIR)/bin:$(VDE_DIR)/bin
$(GATE_TARGETS) clients: export CRETO_BIN = $(CURDIR)/bin/creto
$(GATE_TARGETS): export CRETO_BINARY = $(CURDIR)/bin/creto
$(GATE_TARGETS): export CRETO_BUF = buf
$(GATE_TARGETS) clients: export CRETO_CODING_AGENTS = $(CURDIR)/bin/agents
$(GATE_TARGETS): export CRETO_DIST = $(CURDIR)/dist
$(GATE_TARGETS): export CRETO_FIPS_BIN = $(CURDIR)/bin/fips/creto
$(GATE_TARGETS): export CRETO_GITEA = $(GITEA_DIR)/bin/gitea
$(GATE_TARGETS): export CRETO_HELM = $(HELM_DIR)/bin
$(GATE_TARGETS): export CRETO_HOST_PACKAGES = $(HOST_PACKAGES_DIR)
$(GATE_TARGETS): export CRETO_KEYCLOAK = $(KEYCLOAK_DIR)
$(GATE_TARGETS): export CRETO_KUBERNETES = $(KUBERNETES_DIR)/bin
$(GATE_TARGETS) clients: export CRETO_LIBRARIES = $(CURDIR)/bin/libraries
$(GATE_TARGETS): export CRETO_LITELLM = $(CURDIR)/bin/clients/litellm
$(GATE_TARGETS): export CRETO_LLAMA := $(CRETO_LLAMA)
$(GATE_TARGETS): export CRETO_MCP_PACKAGES = $(CURDIR)/bin/mcp
$(GATE_TARGETS): export CRETO_MESSAGE_PEER = $(CURDIR)/bin/clients/messagepeer
$(GATE_TARGETS) clients: export CRETO_MODEL_CLIENTS = $(CURDIR)/bin/models
$(GATE_TARGETS) clients: export CRETO_NODE_MODULES = $(CURDIR)/bin/clients
$(GATE_TARGETS): export CRETO_PRESIDIO = $(CURDIR)/bin/clients/presidio
$(GATE_TARGETS) clients: export CRETO_PYTHON_CLIENTS = $(CURDIR)/bin/clients/python
$(GATE_TARGETS) clients: export CRETO_SCHEMATHESIS = $(CURDIR)/bin/clients/schemathesis
$(GATE_TARGETS): export CRETO_SCIM_TESTER = $(CURDIR)/bin/clients/scim
$(GATE_TARGETS): export CRETO_VM_KERNEL = $(VM_KERNEL_DIR)

.PHONY: unit-deps demo-deps cli-deps e2e-deps system-deps system-tools long-deps
unit-deps: python-env

demo-deps cli-deps: build

e2e-deps: build python-env
	@command -v buf >/dev/null || tools/pinned.sh go tools github.com/bufbuild/buf/cmd/buf
	@command -v grpcurl >/dev/null || tools/pinned.sh go tools github.com/fullstorydev/grpcurl/cmd/grpcurl
	-@tools/pinned.sh pip bin/clients/grpc test/company/testdata/grpc.txt
	@tools/pinned.sh go test/witness/testdata/tools tool
	$(GO) run ./test/cluster/prebuild

system-deps: build wasm sandbox-controller python-env system-tools

# Nothing here depends on Creto's code, so .ci/run installs it while the other lanes run.
system-tools: tools usage-clients model-clients message-peer python-frameworks browser-env typescript-env \
	gitea host-packages mailpit kubernetes helm idp mcp-packages sandbox-kernel
	@tools/pinned.sh go tools github.com/stripe/stripe-mock
	-@tools/pinned.sh npm bin/claude test/company/testdata/claude --ignore-scripts

long-deps: build python-env system-tools coding-agents claude-agent keycloak llama seaweedfs vault vde vercel-ai vm-kernel
	-$(MAKE) fips
	-@tools/pinned.sh pip bin/clients/litellm billing/pricebook/litellm/testdata/requirements.txt
	-@tools/pinned.sh pip bin/clients/presidio test/docs/testdata/presidio.txt
	-@tools/pinned.sh pip bin/clients/scim server/testdata/scim/requirements.txt
	$(GO) run ./test/cluster/prebuild

# Third-party software. If something cannot be installed, its tests report a missing prerequisite.

.PHONY: python-env python-frameworks browser-env typescript-env usage-clients model-clients message-peer \
	claude-agent vercel-ai coding-agents gitea host-packages mailpit keycloak kubernetes helm llama idp mcp-packages seaweedfs vault vde vm-kernel sandbox-kernel

python-env: ## install the Python SDK's pinned dependencies in bin/clients/sdk
	-@tools/pinned.sh venv bin/clients/sdk sdk/python/requirements-dev.txt

# pip would take minutes to install these. CrewAI supports Python only up to 3.13.
python-frameworks: ## install the agent frameworks that the Python adapters are tested on
	-@tools/pinned.sh pip bin/clients/uv test/python/testdata/uv.txt
	-@tools/pinned.sh uv bin/clients/frameworks test/python/testdata/frameworks.txt
	-@test -x '$(CREWAI_PYTHON_DIR)/bin/python3' || micromamba create --quiet --yes --prefix '$(CREWAI_PYTHON_DIR)' --override-channels --channel conda-forge python=3.13
	-@PATH='$(CREWAI_PYTHON_DIR)/bin':$$PATH tools/pinned.sh uv bin/clients/crewai test/python/testdata/crewai.txt

# The Claude Agent SDK includes Claude Code, which takes 330 MB.
claude-agent:
	-@tools/pinned.sh pip bin/clients/uv test/python/testdata/uv.txt
	-@tools/pinned.sh uv bin/clients/claude-agent test/python/testdata/claude-agent.txt

vercel-ai:
	-@tools/pinned.sh npm bin/ai test/typescript/testdata/ai --ignore-scripts

browser-env: ## install the browser tests' pinned packages in bin/browser
	-@tools/pinned.sh npm bin/browser test/console/testdata

typescript-env: ## install the TypeScript SDK's pinned packages in bin/typescript
	-@tools/pinned.sh npm bin/typescript sdk/typescript --ignore-scripts

idp: ## install the tests' OpenID Connect provider in bin/idp
	-@tools/pinned.sh npm bin/idp test/internal/idp/testdata --ignore-scripts

mcp-packages: ## install the official MCP clients and servers in bin/mcp
	-@tools/pinned.sh npm bin/mcp test/mcp/testdata --ignore-scripts
	-@tools/pinned.sh pip bin/mcp/python test/mcp/testdata/requirements.txt

# The clients of OpenMeter and Lago, and Schemathesis.
usage-clients:
	-@tools/pinned.sh npm bin/clients server/testdata/clients
	-@tools/pinned.sh pip bin/clients/schemathesis server/testdata/clients/requirements.txt
	-@tools/pinned.sh pip bin/clients/python server/testdata/pyclients/requirements.txt

# The official clients of OpenAI, Anthropic, AWS and Google.
model-clients:
	-@tools/pinned.sh npm bin/models test/clients/testdata
	-@tools/pinned.sh pip bin/models/python test/clients/testdata/requirements.txt

# Claude Code, Codex, Gemini CLI and opencode take over 1 GB. The libraries run the same sessions.
coding-agents:
	-@tools/pinned.sh npm bin/agents test/clients/testdata/agents --ignore-scripts
	-@tools/pinned.sh npm bin/libraries test/clients/testdata/libraries --ignore-scripts
	-@tools/pinned.sh pip bin/clients/uv test/python/testdata/uv.txt
	-@tools/pinned.sh uv bin/libraries/python test/clients/testdata/libraries/requirements.txt

message-peer:
	-@tools/pinned.sh pip bin/clients/messagepeer test/messagepeer/testdata/requirements.txt

# Debian's SSH server and sudo, for the test hosts of the deployment and upgrade guides.
host-packages:
	-@test/deploy/testdata/download.sh '$(HOST_PACKAGES_DIR)'

# A real git host, for runs that open pull requests.
gitea:
	-@test/internal/gitea/install.sh '$(GITEA_DIR)'

# A real SMTP server for the e-mail channel.
mailpit:
	-@test/fakes/mailpit/install.sh '$(MAILPIT_DIR)'

# A real identity provider for the sign-in guide. It needs Java and Maven.
keycloak:
	-@test/docs/testdata/keycloak/install.sh '$(KEYCLOAK_DIR)'

# A real Kubernetes control plane for the sandbox controller.
kubernetes:
	-@deploy/kubernetes/internal/controller/testdata/install.sh '$(KUBERNETES_DIR)'

# A real S3 store for the archive.
seaweedfs:
	-@deploy/packages/install-tools.sh '$(SEAWEEDFS_DIR)' seaweedfs=4.18

# A real Vault for key-encryption keys and sandbox secrets.
vault:
	-@ledger/vault/testdata/install.sh '$(VAULT_DIR)'

helm:
	-@test/helm/testdata/install.sh '$(HELM_DIR)'

# Debian's wirefilter, for the delay between the sites of the multi-site test.
vde:
	-@test/hosts/install-vde.sh '$(VDE_DIR)'

# ipykernel and matplotlib, for the SDKs' run_code.
sandbox-kernel:
	-@tools/pinned.sh venv bin/clients/kernel test/sandboxsdk/testdata/kernel.txt

# Debian's Linux kernel, for the cgroup v2 and kubelet tests. Both also need the package
# qemu-system-x86, and the second containernetworking-plugins.
vm-kernel:
	-@test/sandbox/cgroupv2/testdata/install-kernel.sh '$(VM_KERNEL_DIR)'

# llama.cpp and its model take 1.2 GB.
llama:
	-test/clients/testdata/llama/install.sh '$(CRETO_LLAMA)'

# The documentation site and the GitHub workflow. test/docs checks both in the system lane.

ACTIONLINT_DIR ?= $(CACHE)/actionlint

.PHONY: site site-env actionlint
system-tools: site-env actionlint

site: ## build the documentation with search in bin/site
	@tools/pinned.sh venv bin/clients/site tools/site/requirements.txt
	bin/clients/site/bin/python tools/site/build.py

site-env:
	-@tools/pinned.sh venv bin/clients/site tools/site/requirements.txt

actionlint:
	-@deploy/packages/install-tools.sh '$(ACTIONLINT_DIR)' actionlint=1.7.12 && \
		mkdir -p bin/tools && cp '$(ACTIONLINT_DIR)/bin/actionlint' bin/tools

# Long runs, for an idle machine. They gate nothing.

sim: ## run the simulator on SEEDS (1..40) and print its statistics
	@mkdir -p bin
	CRETO_SIM_SEEDS=$(SEEDS) CRETO_SIM_SUMMARY=$(CURDIR)/bin/sim.txt $(GO) test -count=1 -timeout 0 -skip TestSimMoreSeeds ./test/sim
	@cat bin/sim.txt

fuzz: ## fuzz every target for FUZZTIME (60s)
	@GUIDED=1 FUZZTIME=$(FUZZTIME) test/fuzz.sh

soak: ## run clusters and the simulator under faults for SOAKTIME (30m)
	CRETO_LANE=long CRETO_SOAK=$(SOAKTIME) $(GO) test -count=1 -timeout 0 -v -run '^TestSoak' ./test/...

drills: ## trigger alerts and follow their runbooks; DRILLS selects alerts
	CRETO_LANE=long CRETO_DRILLS="$(DRILLS)" $(GO) test -count=1 -timeout 0 -v -run '^TestAlertDrills$$' ./test/ops

screenshots: build browser-env ## check and save every console page of the sample week in bin/screenshots
	CRETO_LANE=long CRETO_BIN=$(CURDIR)/bin/creto CRETO_SCREENSHOTS=$(CURDIR)/bin/screenshots \
		$(GO) test -count=1 -timeout 30m -run '^TestEveryPage$$' ./test/console

clients: build usage-clients model-clients coding-agents idp ## coding agents (Linux) and other third-party clients, with a long Schemathesis run
	CRETO_REQUIRE_ALL=1 CRETO_LANE=long $(GO) test -count=1 -timeout 1h -v -run '^Test(AgentRefusals|CloudAgents|CloudClients|CodingAgents|Copilot|CopilotWatchdog|EmbeddingAndAzureClients|Engineering|KeepAlives|Libraries|MCPGateway|RepositoryLabels|ServedHook|SupervisedAgents|SupervisedSignIn)$$' ./test/clients
	CRETO_REQUIRE_ALL=1 CRETO_LANE=long $(GO) test -count=1 -timeout 1h -v -run '^TestSeats(KeepTheirHook)?$$' ./test/company
	CRETO_REQUIRE_ALL=1 CRETO_SCHEMATHESIS_LONG=1 \
		$(GO) test -count=1 -timeout 1h -v -run '^Test(PublishedClients|PythonClients|Schemathesis)$$' ./server

.PHONY: bin/peers bench-details
bin/peers:
	$(GO) build -C test/peers -o $(CURDIR)/$@ .

# Valkey needs its dependencies, which install-tools.sh leaves out.
.PHONY: valkey
valkey:
	-@test -x bin/valkey/bin/valkey-server || micromamba create --quiet --yes --prefix '$(CURDIR)/bin/valkey' --override-channels --channel conda-forge valkey-server=9.1.0

bench: build bin/peers bench-gateways valkey ## compare speed with other systems: three alternating rounds of ROUNDTIME (10s)
	$(GO) run ./test/bench -time $(ROUNDTIME) -month $(MONTH) -o bin/bench.json

.PHONY: bench-sizing
bench-sizing: build ## measure CPU, memory and disk at 1, 100 and 1,000 million events a month
	$(GO) run ./test/bench -only sizing -time $(BENCHTIME)

bench-details: build ## measure latency, write amplification, proofs, failover and enforcement
	$(GO) run ./test/bench -only details -time $(BENCHTIME) -o bin/bench-details.json

.PHONY: bench-sandbox
bench-sandbox: build tools ## compare claims of warm sandboxes with cold runs of gVisor (needs root)
	$(GO) run ./test/bench -only sandbox

MONTHDAYS ?= 30
.PHONY: bench-archive
bench-archive: ## measure a node's disk and the archive over ten months on a test clock
	$(GO) test ./test/bench/archivedisk -run '^$$' -bench . -benchtime 1x -timeout 0 -month $(MONTHDAYS)

.PHONY: bench-scale
bench-scale: build ## compare the nodes' CPU time for pages and commands at 300 and 3,000 people (Linux)
	CRETO_BIN=$(CURDIR)/bin/creto $(GO) test -run '^$$' -bench '^BenchmarkScale$$' -benchtime 1x -timeout 0 ./test/company

.PHONY: bench-audit
bench-audit: build ## measure the time and memory of creto audit on 50,000 and 500,000 events (Linux)
	CRETO_BIN=$(CURDIR)/bin/creto $(GO) test -run '^$$' -bench '^BenchmarkScale$$' -benchtime 1x -timeout 0 ./evidence/audit

.PHONY: bench-inference bench-gateways
bench-inference: build bin/peers bench-gateways ## run only the model call rows of `make bench`
	$(GO) run ./test/bench -time $(ROUNDTIME) -only inference,limit,supervised,prompt,disk

# LiteLLM looks for its Rust gateway in a virtual environment.
bench-gateways:
	-@tools/pinned.sh pip bin/clients/uv test/python/testdata/uv.txt
	-@tools/pinned.sh uv bin/clients/litellm-proxy test/bench/testdata/litellm-proxy.txt
