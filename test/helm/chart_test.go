//go:build linux

package helm

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

const chart = "../../deploy/helm/creto"

func TestLint(t *testing.T) {
	lane.System(t)
	for _, values := range []string{"--set=image.repository=localhost:5000/creto", "--values=testdata/full.yaml"} {
		if out, err := exec.Command(program(t, "helm"), "lint", "--strict", chart, values).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", values, err, out)
		}
	}
}

func TestInvalidValues(t *testing.T) {
	lane.System(t)
	for set, want := range map[string]string{
		"image.repository=":                              "image.repository is required",
		"image.repository=creto:1":                       "/image/repository",
		"ledger.replica=3":                               "replica",
		"ledger.replicas=0":                              "/ledger/replicas",
		"ledger.config.data_dir=/tmp":                    "/ledger/config/data_dir",
		"ingress.host=":                                  "ingress.host is required",
		"networkPolicy.ingressController=null":           "would block the ingress",
		"networkPolicy.monitoring=null":                  "would block Prometheus",
		"backup.state.existingClaim=no":                  "must differ",
		"gateway.tlsSecret=":                             "set either gateway.tlsSecret or",
		"gateway.credentialsSecret=":                     "gateway.credentialsSecret is required",
		"gateway.serviceAccount.create=false":            "needs the name of an existing account",
		"gateway.serviceAccount.name=release-name-creto": "is the ledger's account",
		"gateway.serviceAccount.tokens.aws=":             "/gateway/serviceAccount/tokens/aws",
		"sandbox.namespace=creto":                        "another namespace",
	} {
		out, err := exec.Command(program(t, "helm"), "template", chart, "--namespace=creto", "--values=testdata/full.yaml", "--set="+set).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v and %q, want an error with %q", set, err, tail(out), want)
		}
	}
}

func TestDisruptionBudgetKeepsQuorum(t *testing.T) {
	lane.System(t)
	for replicas, ledger := range map[int]int{1: 0, 2: 0, 3: 1, 4: 1, 5: 1} {
		for template, want := range map[string]int{"ledger": ledger, "gateway": 1} {
			out, err := exec.Command(program(t, "helm"), "template", chart, "--namespace=creto", "--values=testdata/full.yaml",
				fmt.Sprintf("--set=ledger.replicas=%d", replicas), "--show-only=templates/"+template+".yaml").CombinedOutput()
			if err != nil || !strings.Contains(string(out), fmt.Sprintf("\nspec:\n  maxUnavailable: %d\n", want)) {
				t.Errorf("%d voters: want maxUnavailable %d for the %s, got %v and\n%s", replicas, want, template, err, out)
			}
		}
	}
}

// Kubernetes updates a Secret's files only where the volume is mounted without subPath.
func TestVaultTokenIsMountedDirectly(t *testing.T) {
	lane.System(t)
	for _, template := range []string{"ledger", "sandbox"} {
		out, err := exec.Command(program(t, "helm"), "template", chart, "--namespace=creto", "--values=testdata/full.yaml", "--show-only=templates/"+template+".yaml").CombinedOutput()
		for _, want := range []string{`{name: vault-token, mountPath: /etc/creto/vault, readOnly: true}`, `secretName: "0x1", defaultMode: 0440`} {
			if err != nil || !strings.Contains(string(out), want) {
				t.Errorf("%s: want %s, got %v and\n%s", template, want, err, out)
			}
		}
	}
}

func TestGVisorHelpersAreMounted(t *testing.T) {
	lane.System(t)
	for set, hostPath := range map[string]string{"sandbox.runsc=/opt/gvisor/runsc": "/opt/gvisor/gvisor-bin", "sandbox.gvisorBin=/opt/helpers": "/opt/helpers"} {
		out, err := exec.Command(program(t, "helm"), "template", chart, "--namespace=creto", "--values=testdata/full.yaml", "--set="+set, "--show-only=templates/sandbox.yaml").CombinedOutput()
		for _, want := range []string{"mountPath: /usr/bin/runsc,", "mountPath: /usr/bin/gvisor-bin,", fmt.Sprintf("hostPath: {path: %q,", hostPath)} {
			if err != nil || !strings.Contains(string(out), want) {
				t.Errorf("%s: want %s, got %v and\n%s", set, want, err, out)
			}
		}
	}
}

func TestGatewayCloudIdentity(t *testing.T) {
	lane.System(t)
	const account, egress = "gateway.serviceAccount=", `networkPolicy.gatewayEgress=[{"ports":[{"port":8443}]}]`
	for _, c := range []struct {
		template, set string
		want          map[string]int // occurrences
	}{
		{"gateway", account + "null", map[string]int{"kind: ServiceAccount": 1, `serviceAccountName: "release-name-creto-gateway"`: 1, "cloud-tokens": 0, "azure": 0}},
		{"gateway", account + `{"create":false,"name":"models"}`, map[string]int{"kind: ServiceAccount": 0, `serviceAccountName: "models"`: 1}},
		{"gateway", account + `{"name":"models","labels":{"team":"ai"},"annotations":{"eks.amazonaws.com/role-arn":"arn:x"}}`, map[string]int{
			`annotations: {"eks.amazonaws.com/role-arn":"arn:x"}`: 1, `"team":"ai"`: 1, `: "models"`: 2, "checksum/service-account": 1,
		}},
		{"gateway", account + `{"annotations":{"azure.workload.identity/client-id":"id"}}`, map[string]int{`azure.workload.identity/use: "true"`: 1}},
		{"gateway", account + `{"tokens":{"aws":"sts.amazonaws.com"}}`, map[string]int{
			`{path: "aws", audience: "sts.amazonaws.com", expirationSeconds: 3600}`: 1, "mountPath: /var/run/secrets/creto": 1,
		}},
		{"networkpolicy", egress, map[string]int{"port: 8443": 1}},
	} {
		out, err := exec.Command(program(t, "helm"), "template", chart, "--namespace=creto", "--values=testdata/full.yaml",
			"--set-json="+c.set, "--show-only=templates/"+c.template+".yaml").CombinedOutput()
		for text, want := range c.want {
			if got := strings.Count(string(out), text); err != nil || got != want {
				t.Errorf("%s: got %s %d times, want %d: %v\n%s", c.set, text, got, want, err, out)
			}
		}
	}
}
