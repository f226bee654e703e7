package main

import (
	"path"
	"slices"
	"strings"
)

// These tables select the tests of `make check`. Remembered passes also depend on readers. With
// CI=true, the full gate runs every test without reading them.
// A pattern is a file, a directory or a glob, from the repository root; {a,b} lists alternatives.

const (
	serverPackage = "cmd/creto/node"
	cli           = "cmd/creto/internal/cli/"
	scripts       = "cmd/creto/testdata/"
	guides        = "docs/guides/"
)

// programs are the packages that tests of the e2e and system lanes may run as binaries.
var programs = []string{"cmd/creto", "cmd/creto-sandbox-init"}

// everything lists the files that decide how all tests are built and run.
var everything = []string{"Makefile", "tools/pinned.sh"}

// product is a part of the code, and the tests of the whole program that exercise it. Code in no
// product, such as ledger, nhi, proto, internal/agents and internal/change, is the core: a change to
// it selects every test that links it or runs the binary.
type product struct {
	code, tests []string
}

var products = map[string]product{
	"billing": {
		code: []string{"internal/billing", "meter/{billing,invoice,stripe}", cli + "billing"},
		tests: []string{
			scripts + "{apply,bill,billnames,book,cost,cost_rollups,customer,import,inputfiles,invoice,invoice_fonts,invoicecrash}.txt",
			scripts + "{message_billing,monthend,price,reverse,stripe,verify_unknown,wallet}.txt",
			guides + "{billing,budgets,llm-prices,meters,migrate,stripe}.md", "test/docs/billing_guide_test.go",
			serverPackage + "/{migrate,openapi,stripe}_test.go", cli + "{invoiceissue,price}_test.go",
			"test/{cluster/trace,console/reports}_test.go", "test/company/admins*_test.go",
		},
	},
	"metering": {
		code: []string{"internal/metering", "meter/{cost,enforce,genai,kafka,watch}", cli + "meter"},
		tests: []string{
			scripts + "{amounts,budget,cost,cost_rollups,enforce,forward*,import,load,meter,quota,quotanames,reverse,usage,watch}.txt",
			guides + "{agents,budgets,enforcer,llm-prices,meters,migrate,usage}.md", "README.md", "test/company/grpc_test.go",
			serverPackage + "/{budgets,clients,convert,enforcer,gateway,http,migrate,openapi,usagebatch}_test.go",
			"test/{cluster/trace,console/overview,console/reports,python/client}_test.go", "test/{clients,company,inference,typescript}",
		},
	},
	"inference": {
		code: []string{"internal/inference", "internal/evidence/modelcall", "meter/inference", cli + "inference"},
		tests: []string{
			scripts + "{inference_proof,run,suite}.txt", "test/docs/inference_guide_test.go", "test/{clients,company,inference}",
			serverPackage + "/callproof_test.go", "test/{helm/guide,invariants/calls}_test.go",
		},
	},
	"oversight": {
		code: []string{"oversight", "internal/oversight", "internal/evidence/approval", cli + "{approval,approver,channel,hook,mcp}"},
		tests: []string{
			scripts + "{agent,approval,approval_void,approvalnames,approver,budget,channel,decisions,inputfiles,message,raise,starters,strict,supervised}.txt",
			guides + "{approvals,channels,configuration,console,mcp,policies,sandbox-egress,totals,verify}.md",
			serverPackage + "/{act,approval*,calltokens,channels*,enforcer,sandboxapprove,signin*}_test.go", cli + "goapprovals_test.go",
			"test/{cluster/approval,cluster/backlog,docs/calltokens_guide,invariants/quota,python/approvals}_test.go",
			"test/clients/{supervised,written}_test.go", "test/docs/inference_guide_test.go",
			"test/{approvals,company,console,mcp,typescript}", "test/inference/{faults,sites}_test.go",
		},
	},
	"sandbox": {
		code: []string{
			"sandbox", "internal/{sandbox,sandboxd}", "internal/lib/{cgroups,tartree}", "internal/evidence/{run,sandbox}", cli + "sandbox",
			"cmd/{creto-sandbox-init,creto/sandboxnode}",
		},
		tests: []string{
			"test/{sandbox,sandboxsdk}", "deploy/kubernetes", scripts + "cluster.txt", guides + "sandbox*.md",
			serverPackage + "/{sandbox*,matrix,workload}_test.go", cli + "{demo,server}",
			"test/{company/runs*,console/sandboxes,docs/sandbox_guide,invariants/sandbox}_test.go",
		},
	},
	"messaging": {
		code: []string{"messaging", "internal/messaging", "internal/evidence/message", "sdk/go/mailbox", cli + "message"},
		tests: []string{
			scripts + "message*.txt", guides + "messaging*.md", "README.md", "test/{messaging,messagepeer}",
			serverPackage + "/messages_test.go", "test/{cluster/messaging,cluster/upgrade,typescript/messages}_test.go",
			"test/inference/{faults,sites}_test.go", "test/company/admins*_test.go",
		},
	},
	"console": {
		code:  []string{"internal/console"},
		tests: []string{"test/{company,console}", guides + "console.md", serverPackage + "/{approval*,channels*,member_role,signin*}_test.go"},
	},
	"timeline": { // its fields also appear in "creto event get" and in forwarded events
		code: []string{"internal/activity", "internal/timeline"},
		tests: []string{
			"test/console", scripts + "{agent,forward*,message_billing,quota,strict}.txt", guides + "{console,policies,siem}.md", "test/deploy",
		},
	},
	"audit": {
		code: []string{"internal/{audit,ocsf}"},
		tests: []string{
			scripts + "{audit,forward*,message_billing}.txt", guides + "siem.md", "test/{company,deploy}",
			serverPackage + "/audit_test.go", "test/inference/{faults,sites}_test.go",
		},
	},
	"ops": {
		code: []string{"internal/ops", cli + "update"},
		tests: []string{
			scripts + "{backup,suite}.txt", "test/{company,deploy,ops}", cli + "doctor_test.go",
			serverPackage + "/{backupschedule,renew,tls}_test.go", "test/{cluster/certificates,docs/airgap}_test.go",
		},
	},
}

// frozenCode gets only fixes: billing, messaging and batch runs. Most of its tests that start a
// cluster are in slow.txt, so a change to it selects every slow test that it can affect.
var frozenCode = slices.Concat(products["billing"].code, products["messaging"].code, []string{"sandbox/{backend,bubblewrap,node,oci}"})

// coreTests exercise no product, except where a product or allProducts names them. A test of the
// whole program that no table names is selected by every product.
var coreTests = []string{
	serverPackage, scripts + "*.txt", guides + "*.md", cli + "{doctor,heads,monitor,restore,witnessed}_test.go",
	"consensus", "ledger", "cmd/verifypage", "sdk/go", "test/{badinput,cluster,gate,helm,invariants,packages,python,sim,witness}",
	"test/compat/cli_test.go",
}

var allProducts = []string{serverPackage + "/{auth,oracle,outage,owndata,reads}_test.go"}

// readers lists files that tests read from outside their own package, and those tests.
var readers = []struct{ files, tests []string }{
	{[]string{"."}, []string{"test/{arch,faults}", "test/docs/{docs,formats,scenarios}_test.go", "ledger/verify/bounds_test.go"}},
	{[]string{"{cmd,consensus,internal,ledger,messaging,meter,nhi,oversight,proto,sandbox,sdk/go}"}, []string{"test/platforms"}},
	{[]string{"docs/reference/cli.md"}, []string{"test/compat/cli_test.go"}}, // generated from the help
	{[]string{"docs"}, []string{
		cli + "{approval/policy,cluster/health,cmdenv/exit,price,reference}_test.go",
		serverPackage + "/{datadir/reference,edges,http,outage}_test.go", "test/ops/{alerts,dashboard,deploy,metrics}_test.go",
		"internal/{inference/telemetry,messaging/messagesidecar,ocsf,ops/alerts,ops/doctor}",
	}},
	{[]string{"README.md"}, []string{"test/demo"}},
	{[]string{"docs", "README.md", "tools/site", ".github"}, []string{"test/docs/site_test.go"}},
	{[]string{scripts + "*.txt", "test/compat/testdata/*/scripts.tar.gz"}, []string{"cmd/creto/released_test.go"}},
	{[]string{"docs/runbooks"}, []string{"test/{deploy,ops}"}},
	{[]string{"docs/operations/proxies.md"}, []string{"test/company/proxies_test.go"}},
	{[]string{"docs/handbook"}, []string{"test/company/handbook_test.go", "cmd/creto/internal/setup/spec/handbook_test.go"}},
	{[]string{
		guides + "{agents,billing,budgets,call-tokens,channels,enforcer,llm-prices}.md",
		guides + "{messaging,messaging-sdks,meters,migrate,policies,stripe,totals,usage}.md",
	}, []string{"test/company/admins*_test.go"}},
	{[]string{guides + "seats.md", "docs/reference/teams.md"}, []string{"test/docs/teams_test.go"}},
	{[]string{guides + "billing.md", "test/fakes/stripe"}, []string{"test/docs/billing_guide_test.go"}},
	{[]string{guides + "clouds.md"}, []string{"test/docs/clouds_guide_test.go"}},
	{[]string{"docs/handbook/deploy.md", "docs/reference/setup.md", "docs/operations"}, []string{"test/deploy", "test/docs/airgap_test.go"}},
	{[]string{guides + "call-tokens.md"}, []string{"test/docs/calltokens_guide_test.go"}},
	{[]string{guides + "frameworks.md", "sdk/python/examples/support_refund.py"}, []string{"test/company/services*_test.go"}},
	{[]string{guides + "grpc-quota.md", "proto", "sdk/python/creto/__init__.py"}, []string{"test/company/grpc_test.go"}},
	{[]string{"docs/runbooks/second-tenant.md"}, []string{"test/company/secondtenant_test.go"}},
	{[]string{guides + "guardrails.md"}, []string{"test/docs/guardrails_guide_test.go"}},
	{[]string{guides + "{coding-agents,inference,supervised-agents}.md"}, []string{"test/docs/inference_guide_test.go"}},
	{[]string{guides + "sign-in.md", "docs/operations/manual-deployment.md"}, []string{"test/docs/{keycloak,signin_guide}_test.go"}},
	{[]string{guides + "mcp-oauth.md"}, []string{"test/docs/mcp_oauth_test.go"}},
	{[]string{guides + "install.md"}, []string{"test/packages"}},
	{[]string{guides + "kubernetes.md", "deploy/helm"}, []string{"test/helm", "cmd/creto/internal/setup/spec/file_test.go"}},
	{[]string{guides + "messaging-sdks.md"}, []string{"test/typescript"}},
	{[]string{guides + "sandbox*.md"}, []string{"test/docs/sandbox_guide_test.go", "test/{sandbox/egress,sandbox/secrets,sandboxsdk}", "deploy/kubernetes"}},
	{[]string{"deploy/{grafana,packages,prometheus,systemd}", ".goreleaser.yaml"}, []string{"test/{deploy,ops,packages}"}},
	{[]string{"deploy/kubernetes"}, []string{"deploy/kubernetes"}},
	{[]string{"sdk/python", "ruff.toml"}, []string{
		"test/{compat,python,sandboxsdk,typescript}", "test/{company/company,company/services,console/firstpath,docs/calltokens_guide,docs/sandbox_guide}_test.go",
		guides + "messaging-sdks.md", cli + "witnessed_test.go", "sdk/go/heads_test.go", "internal/evidence/{newer,trustfile}_test.go", "cmd/creto/node/{chainapprover,void}_test.go",
	}},
	{[]string{"sdk/typescript"}, []string{"test/{compat,sandboxsdk,typescript}"}},
	{[]string{"sdk/testdata"}, []string{"test/python/approvals_test.go", "test/typescript/ai_test.go"}},
	{[]string{"internal/console/static", "test/{clients,console}/testdata"}, []string{"test/typescript/typescript_test.go"}},
	{[]string{"internal/messaging/ratchet/testdata"}, []string{"test/messagepeer"}},
	{[]string{"cmd/verifypage/{internal,wasm}", "internal/evidence/testdata"}, []string{"cmd/verifypage"}},
	{[]string{"internal/evidence/testdata"}, []string{"test/python/python_test.go"}},
	{[]string{"meter/testdata"}, []string{"meter/catalog"}},
	{[]string{"test/compat/testdata"}, []string{"test/cluster/upgrade_test.go", "test/deploy"}},
	{[]string{"test/*/testdata"}, []string{"test/python/lint_test.go"}},
}

// productOf returns the product that contains a file or package, or "" for the core.
func productOf(name string) string {
	for key, p := range products {
		if matchAny(name, p.code) {
			return key
		}
	}
	return ""
}

// exercises reports whether a test of the whole program covers a product.
func exercises(t test, name string) bool {
	if productOf(t.dir) == name || matchAny(t.file, products[name].tests) || matchAny(t.file, allProducts) {
		return true
	}
	for _, p := range products {
		if matchAny(t.file, p.tests) {
			return false
		}
	}
	return productOf(t.dir) == "" && !matchAny(t.file, coreTests)
}

// reads reports whether the readers table says that a test reads a file.
func reads(t test, file string) bool { return matchAny(file, readPatterns(t)) }

// readPatterns returns the files that the readers table lists for a test.
func readPatterns(t test) []string {
	var patterns []string
	for _, r := range readers {
		if matchAny(t.file, r.tests) {
			patterns = append(patterns, r.files...)
		}
	}
	return patterns
}

// hasReaders reports whether a row of readers other than the one for all files names a file.
func hasReaders(file string) bool {
	for _, r := range readers[1:] {
		if matchAny(file, r.files) {
			return true
		}
	}
	return false
}

// matchAny reports whether a pattern matches name or a directory that contains it.
func matchAny(name string, patterns []string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		for _, alternative := range expand(pattern) {
			for dir := name; ; dir = path.Dir(dir) {
				if ok, _ := path.Match(alternative, dir); ok {
					return true
				} else if dir == "." {
					break
				}
			}
		}
		return false
	})
}

// expand returns a pattern for each alternative between braces.
func expand(pattern string) []string {
	before, rest, found := strings.Cut(pattern, "{")
	if !found {
		return []string{pattern}
	}
	list, after, _ := strings.Cut(rest, "}")
	var patterns []string
	for alternative := range strings.SplitSeq(list, ",") {
		patterns = append(patterns, expand(before+alternative+after)...)
	}
	return patterns
}
