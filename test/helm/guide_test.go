//go:build linux

package helm

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

const (
	guide       = "../../docs/guides/kubernetes.md"
	gatewayHost = "creto-gateway.creto.svc"
)

// workstation runs an operator's commands. Exported variables last from one call to the next.
type workstation struct {
	t        *testing.T
	dir      string
	env      []string
	sections map[string]string // scripts of the guide that have not run yet, by heading
}

func (w *workstation) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", "touch .env; . ./.env\n"+script+"\nexport -p >.env")
	cmd.Dir, cmd.Env, cmd.WaitDelay = w.dir, w.env, time.Second
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (w *workstation) run(script string) string {
	w.t.Helper()
	out, err := w.try(script)
	if err != nil {
		w.t.Fatalf("%s\n%v\n%s", script, err, tail([]byte(out)))
	}
	return out
}

func (w *workstation) expect(script, want string) {
	w.t.Helper()
	if got := w.run(script); got != want {
		w.t.Errorf("%s\ngot  %q\nwant %q", script, got, want)
	}
}

func (w *workstation) refused(script, want string) {
	w.t.Helper()
	if out, err := w.try(script); err == nil || !strings.Contains(out, want) {
		w.t.Errorf("%s\ngot %v and %q, want an error with %q", script, err, out, want)
	}
}

// await waits until a script prints want.
func (w *workstation) await(script, want string) {
	w.t.Helper()
	eventually(w.t, func() error {
		if got, err := w.try(script); err != nil || got != want {
			return fmt.Errorf("%s\ngot %q and %v, want %q", script, got, err, want)
		}
		return nil
	})
}

// follow runs a section of the guide.
func (w *workstation) follow(heading string) {
	w.t.Helper()
	if w.sections[heading] == "" {
		w.t.Fatalf("the guide has no commands under %q", heading)
	}
	w.t.Log(time.Now().Format(time.TimeOnly), heading)
	w.run(w.sections[heading])
	delete(w.sections, heading)
}

func (w *workstation) write(name string, data []byte) {
	check(os.WriteFile(filepath.Join(w.dir, name), data, 0o600))
}

func guideSections() map[string]string {
	sections := make(map[string]string)
	for section := range strings.SplitSeq(string(must(os.ReadFile(guide))), "\n## ") {
		heading, text, _ := strings.Cut(section, "\n")
		for _, m := range regexp.MustCompile("(?ms)^```sh\n(.*?)^```").FindAllStringSubmatch(text, -1) {
			sections[heading] += m[1]
		}
	}
	return sections
}

// writeCertificate writes tls.crt and tls.key, and returns a client that trusts them.
func (w *workstation) writeCertificate() *http.Client {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{DNSNames: []string{gatewayHost}, NotAfter: time.Now().Add(24 * time.Hour)}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))})
	w.write("tls.crt", cert)
	w.write("tls.key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}))
	return trusting(cert, gatewayHost)
}

// newWorkstation returns a directory with the guide's creto.yaml and the files that it names.
func newWorkstation(t *testing.T, api *apiServer, path, upstream string) *workstation {
	w := &workstation{t: t, dir: t.TempDir(), sections: guideSections(), env: []string{
		"PATH=" + path, "HOME=" + t.TempDir(), "KUBECONFIG=" + api.kubeconfig, "TESTDATA=" + must(filepath.Abs("testdata")),
		"CHART=" + must(filepath.Abs(chart)), "IMAGE=registry.example.org/creto", "UPSTREAM_URL=" + upstream, "CRETO_PASSPHRASE_FILE=passphrase",
	}}
	file := regexp.MustCompile("(?ms)^```yaml\n(.*?)^```").FindSubmatch(must(os.ReadFile(guide)))[1]
	w.write("creto.yaml", []byte(strings.Replace(string(file), "https://api.anthropic.com/v1", upstream, 1)+
		"node:\n  time: {max_error: 50ms}\n  membership: {stabilization: 1s}\n"))
	w.write("passphrase", []byte("correct horse battery staple"))
	w.write("anthropic.key", []byte("provider-key"))
	w.write("prices.json", provider.PriceList())
	return w
}

// createAgent returns the token of a new agent with a budget.
func (w *workstation) createAgent() string {
	return w.run(`export CRETO_CONFIG=keys/authority/config.yaml
{
creto identity create --type human --name ben --plain
creto role set ben admin developer billing
creto agent create probe --as ben
creto agent create bot --as ben --budget 5USD/day -o json >bot.json
} >agent.log 2>&1 || cat agent.log
jq -er .token bot.json`)
}

func callModel(t *testing.T, client *http.Client, token, base string) {
	t.Helper()
	body := fmt.Sprintf(`{"model": %q, "messages": [{"role": "user", "content": "Say hello."}]}`, provider.Small)
	eventually(t, func() error { // a gateway may not have found the tenant, or the nodes' new addresses
		req := must(http.NewRequest("POST", base+"/v1/chat/completions", strings.NewReader(body)))
		req.Header.Set("Authorization", "Bearer "+token)
		_, err := fetch(client, req)
		return err
	})
}

// forwarder answers `kubectl port-forward` with the address of kubelet.forward.
const forwarder = `#!/bin/sh
case $* in *port-forward*pod/creto-*) ;; *) exec %q "$@" ;; esac
echo "Forwarding from 127.0.0.1:1740$(echo "$*" | sed 's|.*pod/creto-||; s| .*||') -> 7401"
exec sleep 600
`

// TestKubernetesGuide follows docs/guides/kubernetes.md, and injects faults between its sections.
func TestKubernetesGuide(t *testing.T) {
	lane.System(t)
	lane.Root(t)
	path := os.Getenv("PATH")
	for _, name := range []string{"helm", "kubectl", "etcd", "kube-apiserver", "kube-controller-manager", "jq"} {
		path = filepath.Dir(program(t, name)) + ":" + path
	}
	binary := must(cluster.Binary(t.TempDir()))
	t.Setenv("CRETO_BIN", binary)
	dir := isolate(t)
	if dir == "" {
		return
	}
	check(os.Symlink(binary, dir+"/creto"))
	check(os.WriteFile(dir+"/kubectl", fmt.Appendf(nil, forwarder, program(t, "kubectl")), 0o755))
	api := startAPIServer(t, dir)
	k := startKubelet(t, api, dir, binary)
	for n := range 3 {
		k.forward(fmt.Sprint("creto-", n), fmt.Sprint("127.0.0.1:1740", n))
	}
	upstream := must(provider.Start(provider.Options{Key: "provider-key"}))
	defer upstream.Close()
	w := newWorkstation(t, api, dir+":"+path, upstream.URL)
	const upgrade = `helm upgrade creto "$CHART" --reset-then-reuse-values `

	w.run(`kubectl create -f "$TESTDATA/servicemonitor.yaml"`)
	w.follow("Create the cluster")
	w.expect(`kubectl label namespace creto pod-security.kubernetes.io/enforce=restricted`, "namespace/creto labeled")
	w.expect(`kubectl get secrets -o name | xargs`, "secret/creto-settings secret/sh.helm.release.v1.creto.v1")
	w.expect(`find cluster -name 'node*' -o -name kubernetes`, "")
	w.await(`kubectl get pdb creto -o jsonpath={.status.disruptionsAllowed}`, "1")
	w.refused(`kubectl auth can-i get secret/sh.helm.release.v1.creto.v1 --as system:serviceaccount:creto:creto`, "no")
	w.follow("Use the admin keys")
	token := w.createAgent()
	w.run("creto usage add tokens=1 --agent probe")
	const usage = `creto usage query --agent probe --meter tokens -o json 2>/dev/null | jq 'map(.sum) | add'`
	w.expect(usage, "1")
	first := k.get("creto-0")
	callModel(t, prober, token, first.url("https", "https", "/inference"))

	// All gateways would listen on one port, so the test runs one.
	client := w.writeCertificate()
	w.run(upgrade + `--set gateway.replicas=1,ledger.minReadySeconds=0`)
	w.follow("Add an inference gateway")

	// An update replaces every pod, one at a time, and every pod's address.
	before := k.get("creto-0")
	k.locked(func() { k.fewestReady = 3 })
	w.run(`kubectl create secret generic kek --from-file ` + k.podDir(&before) + `/ledger/var/lib/creto/node/keys/kek
cat >more.yaml <<END
ledger:
  apiTLSSecret: creto-gateway-tls
  secrets: [kek]
  config: {keks: [{file: /run/creto/kek}], raft_log: {keep_bytes: 134217728}}
backup: {enabled: true, state: {existingClaim: state}, keyrings: {existingClaim: keyrings}}
serviceMonitor: {enabled: true}
networkPolicy: {monitoring: [{podSelector: {}}], ingressController: [{podSelector: {}}]}
END
for name in state keyrings; do
  kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $name}
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}
END
done`)
	if _, err := get(prober, before.url("http", "health", "/metrics")); err == nil {
		t.Error("the health port serves metrics without serviceMonitor.enabled")
	}
	w.run(upgrade + "-f more.yaml; kubectl rollout status statefulset/creto; kubectl rollout status statefulset/creto-gateway")
	w.run(`echo '  log: {level: warn}' >>creto.yaml`)
	w.follow("Change settings or upgrade")
	w.expect(`creto setup creto.yaml 2>&1 | grep -c 'Nothing to do'`, "1")
	k.locked(func() {
		if k.fewestReady != 2 {
			t.Errorf("the updates left %d nodes ready, want 2", k.fewestReady)
		}
	})
	for _, name := range []string{"creto-0", "creto-1", "creto-2", "creto-gateway-0"} {
		p := k.get(name)
		c := p.Spec.Containers[0]
		eventually(t, func() error {
			return errors.Join(p.probe(c.StartupProbe), p.probe(c.LivenessProbe), p.probe(c.ReadinessProbe))
		})
		if uid := p.cmd.SysProcAttr.Credential.Uid; uid != 65532 {
			t.Errorf("%s runs as user %d", name, uid)
		}
	}
	node, gateway := k.get("creto-0"), k.get("creto-gateway-0")
	for url, want := range map[string]string{
		node.url("http", "health", "/metrics"):     "creto_ready",
		node.url("https", "https", "/console/"):    "Sign in",
		gateway.url("http", "metrics", "/metrics"): "creto_inference_open_requests",
	} {
		if text, err := get(client, url); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: got %q and %v, want %q", url, tail(text), err, want)
		}
	}
	w.expect(`grep -c -e 'level: warn' -e 'keep_bytes: 134217728' `+k.podDir(&node)+`/ledger/var/lib/creto/node/node.yaml`, "2")
	w.await(`ls `+k.podDir(&node)+`/ledger/var/backups/creto/*/* | sed 's/.*\.//' | sort -u | xargs`, "creto-backup creto-keyring")
	w.run("creto usage add tokens=2 --agent probe")
	w.expect(usage, "3")
	callModel(t, client, token, gateway.url("https", "api", ""))
	if bill := upstream.Bill(); bill.Requests != 2 {
		t.Errorf("the provider got %d requests, want 2", bill.Requests)
	}
	w.await(`creto usage cost --agent bot -o json 2>/dev/null | jq -r .amount`, strings.TrimRight(upstream.Bill().TotalUSD, "0"))

	// An invalid setting stops at one pod, and a rollback repairs it.
	w.refused(upgrade+"--set 'hosts={creto-0.creto-peers.creto.svc}'", "would stop voters")
	w.run(upgrade + "--set ledger.config.log.level=loud")
	awaitInitError(t, k, "creto-2", `log.level "loud"`)
	w.run("helm rollback creto; kubectl rollout status statefulset/creto")
	if k.get("creto-0").ip != node.ip {
		t.Error("an invalid setting replaced a second pod")
	}

	// A node does not start again on an empty volume, and a new one can take its place.
	w.run(`kubectl delete pvc data-creto-2; kubectl delete pod creto-2`)
	awaitInitError(t, k, "creto-2", "exit status 3", "must not vote again")
	w.run("export CRETO_CONFIG=keys/admin/config.yaml")
	w.follow("Remove a node")
	w.follow("Add a node")
	w.expect(`creto cluster status -o json | jq '[.members[] | select(.voter)] | length'`, "3")
	added := k.get("creto-2") // it renews its certificate with its copy of the CA
	w.run("diff -r " + k.podDir(&node) + "/ledger/var/lib/creto/node/ca " + k.podDir(&added) + "/ledger/var/lib/creto/node/ca")

	// A node without a quorum is alive but not ready.
	before = k.get("creto-2")
	k.locked(func() { k.only = "creto-2" })
	w.run(`kubectl delete pod creto-0 creto-1; kubectl delete pod creto-2`)
	eventually(t, func() error {
		if node = k.get("creto-2"); node.cmd == nil || node.ip == before.ip {
			return errors.New("creto-2 has not restarted")
		}
		return node.probe(node.Spec.Containers[0].LivenessProbe)
	})
	if err := node.probe(node.Spec.Containers[0].ReadinessProbe); err == nil || !strings.Contains(err.Error(), "503") {
		t.Errorf("readiness without a quorum: got %v, want status 503", err)
	}

	w.run(`helm uninstall creto; kubectl delete pods,pvc --all; unset CRETO_CONFIG`)
	k.locked(func() { k.only = "creto-0" })
	w.follow("Install without creto setup")

	checkOptionalObjects(w)
	for heading := range w.sections {
		t.Errorf("the guide's section %q did not run", heading)
	}
}

func awaitInitError(t *testing.T, k *kubelet, name string, parts ...string) {
	t.Helper()
	eventually(t, func() error {
		err := k.get(name).initErr
		for _, want := range parts {
			if err == nil || !strings.Contains(err.Error(), want) {
				return fmt.Errorf("init container of %s: got %v, want an error with %q", name, err, want)
			}
		}
		return nil
	})
}

// checkOptionalObjects installs a release with every part, whose pods do not run.
func checkOptionalObjects(w *workstation) {
	w.run(`kubectl create namespace full
kubectl create namespace sandboxes
kubectl label namespace full pod-security.kubernetes.io/enforce=restricted
kubectl config set-context --current --namespace full
helm install creto "$CHART" -f "$TESTDATA/full.yaml"`)
	w.await(`kubectl get pods -o name | xargs`, "pod/creto-0 pod/creto-1 pod/creto-2 pod/creto-gateway-0 pod/creto-gateway-1")
	w.await(`kubectl get pods -n sandboxes -o name`, "pod/creto-sandbox-0")
	w.refused(`kubectl get pod creto-0 -o json | jq '.metadata = {name: "root"} | .spec.securityContext.runAsUser = 0' | kubectl create -f -`, `violates PodSecurity "restricted`)

	const text = "a: \"b\" # {{ .Chart.Name }} $1\n---\nkind: 'x' é"
	w.expect(`kubectl get pod/creto-0 service/creto ingress/creto -o json | jq -r '[.items[].metadata.annotations.note] | unique[]'`, text)
	// A rule without peers would allow everyone.
	w.expect(`kubectl get networkpolicy -o json | jq -c '[.items[].spec.ingress[] | [(.from | length), .ports[].port]]'`,
		"[[1,7400],[3,7401],[1,7404],[1,7403,7406],[2,7480],[1,7481]]")
	w.expect(`kubectl get servicemonitors,services -o json | jq -r '.items as $all | $all[] | select(.kind == "ServiceMonitor").spec as $m |
  $all[] | select(.kind == "Service" and (.metadata.labels | contains($m.selector.matchLabels)) and any(.spec.ports[]; .name == $m.endpoints[0].port)).metadata.name'`,
		"creto-peers\ncreto-gateway-pods")
}
