//go:build linux

package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
	"github.com/creto-systems/creto/test/lane"
)

// cretoBinary returns the path of a creto that can run gVisor.
func cretoBinary(t *testing.T) string {
	lane.Root(t)
	bin := os.Getenv("CRETO_BIN")
	if bin == "" {
		lane.Missing(t, "CRETO_BIN is not set; run this test with make")
	}
	lane.Program(t, filepath.Join(filepath.Dir(bin), "tools", "runsc"))
	return bin
}

// Both tests use a real API server. Only the subtests FakeCreto do without Creto and gVisor.
func TestSandbox25Kubernetes(t *testing.T) {
	lane.System(t)
	bin, c := cretoBinary(t), startCluster(t)
	t.Run("Guide", func(t *testing.T) { testGuide(t, c, bin) })
	t.Run("FakeCreto", func(t *testing.T) { testConcurrentClaims(t, c, 20) })
}

func TestSandbox25KubernetesInFull(t *testing.T) {
	lane.Long(t)
	bin, c := cretoBinary(t), startCluster(t)
	t.Run("RealCreto", func(t *testing.T) {
		d := startDev(t, c, bin)
		t.Run("Claims", d.testClaims)
		t.Run("TemplateChange", d.testTemplateChange)
		t.Run("Commands", d.testCommands)
		t.Run("Expiry", d.testExpiry)
		t.Run("Refusals", d.testRefusals)
		t.Run("Tokens", d.testTokens)
	})
	t.Run("FakeCreto", func(t *testing.T) { testConcurrentClaims(t, c, 200) })
}

// testGuide runs the guide's sh blocks as one script.
func testGuide(t *testing.T, c *cluster, bin string) {
	lane.Program(t, filepath.Join(filepath.Dir(bin), "creto-sandbox-controller"))
	lane.Program(t, "jq")
	script := "trap 'kill $(jobs -p) || true; wait; creto dev stop --all' EXIT\n"
	page := must(os.ReadFile(repository + "/docs/guides/sandbox-kubernetes.md"))
	for _, block := range regexp.MustCompile("(?ms)^```sh\n(.*?)^```").FindAllSubmatch(page, -1) {
		script += string(block[1])
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.SysProcAttr, cmd.WaitDelay = t.TempDir(), &syscall.SysProcAttr{Setpgid: true}, time.Minute
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.Env = []string{"PATH=" + filepath.Dir(bin) + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "KUBECONFIG=" + c.kubeconfig}
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "\nhello from Kubernetes\n") {
		log, _ := os.ReadFile(filepath.Join(cmd.Dir, "controller.log"))
		t.Fatalf("got %v and this output, want the sandbox's greeting:\n%s\n%s", err, out, log)
	}
}

// dev is `creto dev --sandbox` with a controller.
type dev struct {
	*cluster
	shell       func(t *testing.T, script string) string
	api         *creto.Client
	admin, bot  string // tokens
	image       string
	stop, start func() // the controller
}

func startDev(t *testing.T, c *cluster, bin string) *dev {
	dir := t.TempDir()
	serve(t, syscall.SIGTERM, bin, "dev", "--sandbox", "--port=0", "--ready="+dir+"/ready.json")
	eventually(t, func() error { _, err := os.Stat(dir + "/ready.json"); return err })
	d := &dev{cluster: c, shell: func(t *testing.T, script string) string {
		t.Helper()
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), "bash", "-euc", `eval "$(creto env --ready ready.json)"; `+script)
		cmd.Dir, cmd.Env, cmd.Stderr = dir, []string{"PATH=" + filepath.Dir(bin) + ":" + os.Getenv("PATH"), "HOME=" + dir}, &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, &stderr)
		}
		return strings.TrimSpace(string(out))
	}}
	d.api = must(creto.New(d.shell(t, "echo $CRETO_API_URL"), d.shell(t, "echo $CRETO_TENANT"), ""))
	d.admin = d.shell(t, `{ id=$(creto identity create --type service --out service.key --plain -q)
		creto role set $id tenant-admin; creto token create --agent $id --kind 'sandbox.*' --out token; } >&2; cat token`)
	d.bot = d.agent(t, "bot")
	python := must(d.api.Templates(t.Context(), d.admin))[0].Template
	d.image = python.Image + "@" + python.Digest
	d.start = func() { d.stop = c.startController(t, d.api, dir+"/token", 200*time.Millisecond) }
	d.start()
	return d
}

func (d *dev) agent(t *testing.T, name string) (token string) {
	return d.shell(t, fmt.Sprintf(`creto agent create %s >&2; eval "$(creto agent env %[1]s --api)"; echo $CRETO_TOKEN`, name))
}

// pod returns a podTemplate field whose container also has the given fields.
func pod(image, fields string) string {
	return fmt.Sprintf("podTemplate: {spec: {containers: [{name: main, image: %q, %s}]}}", image, fields)
}

func idOf(o *object) uint64 { return must(strconv.ParseUint(o.Labels[labelSandboxID], 10, 64)) }

func (d *dev) awaitEnd(t *testing.T, sandbox *object, want string) {
	t.Helper()
	eventually(t, func() error {
		s, err := d.api.Get(t.Context(), d.admin, idOf(sandbox))
		if err == nil && s.Session.EndReason != want {
			err = fmt.Errorf("%s: got end reason %q, want %q", sandbox.Name, s.Session.EndReason, want)
		}
		return err
	})
}

// awaitLedger waits until a namespace's ledger templates are as wanted, each as "MiB/ready".
func (d *dev) awaitLedger(n *namespace, want ...string) {
	n.t.Helper()
	eventually(n.t, func() error {
		var got []string
		for _, p := range must(d.api.Templates(n.t.Context(), d.admin)) {
			if strings.Contains(p.Template.Name, "-"+n.name+"-") {
				got = append(got, fmt.Sprintf("%d/%d", p.Template.Resources.Memory>>20, p.Ready))
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("got ledger templates %v, want %v", got, want)
		}
		return nil
	})
}

func (d *dev) testClaims(t *testing.T) {
	n := d.namespace(t, "claims", d.bot)
	n.create(claims, "early", "spec: {warmPoolRef: {name: pool}}")
	n.awaitReason(claims, "early", "WarmPoolNotFound", "pool")
	n.create(pools, "pool", "spec: {replicas: 0, sandboxTemplateRef: {name: python}}")
	n.awaitReason(claims, "early", "TemplateNotFound", "python")
	n.create(templates, "python", "spec: {%s}", pod(d.image, ""))
	early := n.awaitClaim("early")
	if got := early.Labels[labelLaunchType]; got != "cold" {
		t.Errorf("got launch type %q from an empty pool, want cold", got)
	}

	n.patch(pools, "pool", "spec: {replicas: 1}")
	n.awaitPool("pool", 1)
	n.create(claims, "warm", `spec: {warmPoolRef: {name: pool}, additionalPodMetadata: {labels: {team: a, %s: forged, %s: "1"}}}`, labelClaimUID, labelSandboxID)
	warm := n.awaitClaim("warm")
	if got := warm.Labels[labelLaunchType]; got != "warm" {
		t.Errorf("got launch type %q, want warm", got)
	}
	if got := warm.Spec.PodTemplate.Metadata.Labels; len(got) != 1 || got["team"] != "a" {
		t.Errorf("got pod labels %v, want only team=a", got)
	}
	if got := d.shell(t, fmt.Sprintf("creto sandbox exec --agent bot %d -- python3 -c 'print(6 * 7)'", idOf(warm))); got != "42" {
		t.Errorf("got output %q from the claimed sandbox, want 42", got)
	}

	// Copying another Sandbox's labels neither shares nor kills its Creto sandbox.
	n.create(sandboxes, "copy", "metadata: {labels: %s}\nspec: {%s}", must(json.Marshal(warm.Labels)), pod(d.image, ""))
	copied := n.awaitReason(sandboxes, "copy", "DependenciesReady", "")
	if idOf(copied) == idOf(warm) || copied.Labels[labelClaimUID] != "" {
		t.Errorf("got labels %v, want none of %v", copied.Labels, warm.Labels)
	}
	n.patch(sandboxes, "copy", `metadata: {labels: {%s: "%d"}}`, labelSandboxID, idOf(warm))
	n.delete(sandboxes, "copy")
	n.awaitGone(sandboxes, "copy")
	d.awaitEnd(t, copied, "killed")
	d.awaitEnd(t, warm, "")

	must(d.api.Extend(t.Context(), d.bot, idOf(warm), 10*time.Minute))
	eventually(t, func() error {
		if left := time.Until(time.Unix(0, must(d.api.Get(t.Context(), d.bot, idOf(warm))).Session.Expires)); left < lease/2 {
			return fmt.Errorf("got %v until the sandbox expires, want it extended", left)
		}
		return nil
	})

	// A restart during a burst neither shares nor doubles a sandbox.
	var wg sync.WaitGroup
	names := []string{"a", "b", "c"}
	for _, name := range names {
		wg.Go(func() { n.create(claims, name, "spec: {warmPoolRef: {name: pool}}") })
	}
	wg.Wait()
	n.await(sandboxes, "a", "a request", func(o *object) bool { return o.condition(conditionAllocated) != nil })
	d.stop()
	n.delete(claims, "early")
	d.start()
	want := []string{early.Labels[labelSandboxID], warm.Labels[labelSandboxID], copied.Labels[labelSandboxID]}
	for _, name := range names {
		want = append(want, n.awaitClaim(name).Labels[labelSandboxID])
	}
	got := strings.Fields(d.shell(t, "creto sandbox list -q"))
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("got Creto sandboxes %v, want one for each Sandbox: %v", got, want)
	}
	d.awaitEnd(t, early, "killed")

	n.delete(pools, "pool")
	n.delete(templates, "python")
	for _, name := range append(names, "warm") {
		n.delete(claims, name)
	}
	d.awaitEnd(t, warm, "killed")
	d.awaitLedger(n)
}

func (d *dev) testTemplateChange(t *testing.T) {
	n := d.namespace(t, "change", d.bot)
	n.create(templates, "python", "spec: {%s}", pod(d.image, "resources: {limits: {memory: 256Mi}}"))
	n.create(pools, "recreate", "spec: {replicas: 1, sandboxTemplateRef: {name: python}, updateStrategy: {type: Recreate}}")
	n.create(pools, "replenish", "spec: {replicas: 1, sandboxTemplateRef: {name: python}, updateStrategy: {type: OnReplenish}}")
	n.awaitEvent("replenish", "UpdateStrategy")
	n.create(claims, "old", "spec: {warmPoolRef: {name: recreate}}")
	old := n.awaitClaim("old")
	d.awaitLedger(n, "256/2")

	n.patch(templates, "python", "spec: {%s}", pod(d.image, "resources: {limits: {memory: 300Mi}}"))
	d.awaitLedger(n, "256/0", "300/2")
	n.awaitPool("recreate", 1)
	n.awaitPool("replenish", 1)
	d.awaitEnd(t, old, "")
	n.delete(claims, "old")
	d.awaitLedger(n, "300/2")
	n.delete(templates, "python")
	d.awaitLedger(n)
	n.awaitPool("recreate", 0)
}

func (d *dev) testCommands(t *testing.T) {
	n := d.namespace(t, "commands", d.bot)
	// The command writes more than a node buffers, so it ends only if the controller reads.
	program := `import os, sys; print("x" * 1500000); print(sys.argv[1], os.environ["B"], os.getcwd()); sys.exit(int(os.environ["CODE"]))`
	n.create(templates, "job", "spec: {%s}", pod(d.image, fmt.Sprintf(`command: [python3, -c, %q], args: ["$(A)"], workingDir: /tmp,
  env: [{name: A, value: a}, {name: B, value: b}, {name: CODE, value: "0"}], terminationMessagePolicy: FallbackToLogsOnError`, program)))
	n.create(pools, "job", "spec: {replicas: 0, sandboxTemplateRef: {name: job}}")
	n.create(claims, "fails", `spec: {warmPoolRef: {name: job}, env: [{name: CODE, value: "3"}, {name: B, value: claimed}]}`)
	n.awaitReason(claims, "fails", "EnvVarsInjectionRejected", "does not allow env")
	n.patch(templates, "job", "spec: {envVarsInjectionPolicy: Allowed}")
	n.awaitReason(claims, "fails", "EnvVarsInjectionRejected", "overriding CODE")
	n.patch(templates, "job", "spec: {envVarsInjectionPolicy: Overrides}")
	n.create(claims, "succeeds", "spec: {warmPoolRef: {name: job}}")
	n.create(sandboxes, "missing", "spec: {%s}", pod(d.image, "command: [no-such-program]"))

	finished := n.awaitReason(claims, "fails", "PodFailed", "exited with code 3").condition(conditionFinished)
	if finished == nil || !strings.HasSuffix(finished.Message, "x\na claimed /tmp\n") {
		t.Errorf("got Finished condition %v, want the end of the output", finished)
	}
	n.awaitReason(claims, "succeeds", "PodSucceeded", "")
	d.awaitEnd(t, n.awaitReason(sandboxes, "succeeds", "PodSucceeded", ""), "killed")
	d.awaitEnd(t, n.awaitReason(sandboxes, "missing", "PodFailed", "no-such-program"), "killed")

	n.patch(claims, "succeeds", "spec: {lifecycle: {ttlSecondsAfterFinished: 1, shutdownPolicy: Delete}}")
	n.patch(claims, "fails", "spec: {lifecycle: {ttlSecondsAfterFinished: 0}}")
	n.awaitGone(claims, "succeeds")
	n.awaitGone(sandboxes, "fails")
	if n.awaitReason(claims, "fails", "ClaimExpired", "").condition(conditionFinished) == nil {
		t.Error("got no Finished condition on the retained claim")
	}
}

func (d *dev) testExpiry(t *testing.T) {
	n := d.namespace(t, "expiry", d.bot)
	n.create(templates, "python", "spec: {%s}", pod(d.image, ""))
	n.create(pools, "pool", "spec: {replicas: 0, sandboxTemplateRef: {name: python}}")
	var running []*object
	for _, policy := range []string{"Retain", "Delete", "DeleteForeground"} {
		n.create(claims, strings.ToLower(policy), "spec: {warmPoolRef: {name: pool}, lifecycle: {shutdownPolicy: %s}}", policy)
	}
	for _, policy := range []string{"Retain", "Delete"} {
		n.create(sandboxes, "own-"+strings.ToLower(policy), "spec: {shutdownPolicy: %s, %s}", policy, pod(d.image, ""))
	}
	for _, name := range []string{"retain", "delete", "deleteforeground", "own-retain", "own-delete"} {
		running = append(running, n.awaitReason(sandboxes, name, "DependenciesReady", ""))
	}
	soon := time.Now().Add(2 * time.Second).UTC().Format(time.RFC3339)
	for _, o := range running {
		if len(o.OwnerReferences) > 0 {
			n.patch(claims, o.Name, "spec: {lifecycle: {shutdownTime: %q}}", soon)
		} else {
			n.patch(sandboxes, o.Name, "spec: {shutdownTime: %q}", soon)
		}
	}
	for _, o := range running {
		d.awaitEnd(t, o, "killed")
		if o.Name != "own-retain" {
			n.awaitGone(sandboxes, o.Name)
		}
	}
	n.awaitGone(claims, "delete")
	n.awaitGone(claims, "deleteforeground")
	n.awaitReason(claims, "retain", "ClaimExpired", "")
	n.awaitReason(sandboxes, "own-retain", "SandboxExpired", "")
}

func (d *dev) testRefusals(t *testing.T) {
	n := d.namespace(t, "refusals", d.bot)
	n.create(templates, "network", "spec: {networkPolicy: {}, %s}", pod(d.image, ""))
	n.create(pools, "network", "spec: {replicas: 1, sandboxTemplateRef: {name: network}}")
	n.create(claims, "network", "spec: {warmPoolRef: {name: network}}")
	n.create(sandboxes, "vm", "spec: {podTemplate: {spec: {runtimeClassName: kata, containers: [{name: main, image: %q}]}}}", d.image)
	n.create(sandboxes, "tiny", "spec: {%s}", pod(d.image, "resources: {limits: {memory: 1Mi}}"))
	n.create(sandboxes, "running", "spec: {%s}", pod(d.image, ""))
	n.create(claims, "running", "spec: {warmPoolRef: {name: network}}")
	n.awaitReason(claims, "network", "Unsupported", "spec.networkPolicy")
	n.awaitEvent("network", "Unsupported")
	n.awaitReason(sandboxes, "vm", "DependenciesNotReady", "isolation")
	n.awaitReason(sandboxes, "tiny", "DependenciesNotReady", "64 MiB")
	n.awaitReason(claims, "running", "SandboxNotOwned", "")

	running := n.awaitReason(sandboxes, "running", "DependenciesReady", "")
	n.patch(sandboxes, "running", "spec: {operatingMode: Suspended}")
	if c := n.awaitReason(sandboxes, "running", "Unsupported", "Suspended").condition(conditionSuspended); c == nil || c.Status != "False" {
		t.Errorf("got Suspended condition %v, want False", c)
	}
	n.patch(sandboxes, "running", "spec: {operatingMode: Running}")
	n.awaitReason(sandboxes, "running", "DependenciesReady", running.Labels[labelSandboxID])

	must(d.api.Kill(t.Context(), d.bot, idOf(running)))
	n.awaitReason(sandboxes, "running", "PodFailed", "ended: killed")
}

func (d *dev) testTokens(t *testing.T) {
	n := d.namespace(t, "tokens", "")
	n.create(sandboxes, "orphan", "spec: {%s}", pod(d.image, ""))
	n.awaitReason(sandboxes, "orphan", "AgentTokenMissing", agentSecret)
	n.create(secrets, agentSecret, "stringData: {token: wrong}")
	n.awaitReason(sandboxes, "orphan", "Unauthenticated", "")
	token := d.agent(t, "other")
	n.patch(secrets, agentSecret, "stringData: {token: %q}", token)
	n.create(sandboxes, "ended", "spec: {%s}", pod(d.image, ""))
	orphan, ended := n.awaitReason(sandboxes, "orphan", "DependenciesReady", ""), n.awaitReason(sandboxes, "ended", "DependenciesReady", "")
	if _, err := d.api.Extend(t.Context(), d.bot, idOf(orphan), lease); err == nil {
		t.Error("another namespace's agent extended the sandbox, want it to belong to this one's")
	}

	// Deleting a namespace can delete its Secret first.
	n.delete(secrets, agentSecret)
	n.awaitReason(sandboxes, "orphan", "AgentTokenMissing", "")
	n.awaitReason(sandboxes, "ended", "AgentTokenMissing", "")
	must(d.api.Kill(t.Context(), token, idOf(ended)))
	n.delete(sandboxes, "ended")
	n.awaitGone(sandboxes, "ended")
	n.delete(sandboxes, "orphan")
	n.awaitGone(sandboxes, "orphan")
	d.awaitEnd(t, orphan, "killed")

	n.create(secrets, agentSecret, "stringData: {token: %q}", token)
	n.create(sandboxes, "revoked", "spec: {%s}", pod(d.image, ""))
	n.awaitReason(sandboxes, "revoked", "DependenciesReady", "")
	d.shell(t, "creto agent revoke other")
	n.awaitReason(sandboxes, "revoked", "PodFailed", "ended: revoked")
}
