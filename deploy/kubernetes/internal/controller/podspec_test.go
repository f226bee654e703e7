package controller

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
	"github.com/creto-systems/creto/test/lane"
)

// These tests are in the volume lane so that the gate need not compile client-go again with -race.

var (
	testDigest = "sha256:" + strings.Repeat("ab", 32)
	testImage  = "registry.example/python:3@" + testDigest
)

func parseYAML(text string) *unstructured.Unstructured {
	u := new(unstructured.Unstructured)
	if err := yaml.Unmarshal([]byte("---\n"+text), &u.Object); err != nil {
		panic(err)
	}
	return u
}

// testSandbox has extra fields in its spec, its pod and its container. Each ends with a comma.
func testSandbox(spec, pod, container string) *object {
	return decode(parseYAML(fmt.Sprintf("metadata: {namespace: team}\nspec: {%s podTemplate: {spec: {%s containers: [{%s name: main, image: %q}]}}}", spec, pod, container, testImage)))
}

func TestTranslate(t *testing.T) {
	lane.Volume(t)
	got, err := new(controller).translate(testSandbox("service: false, volumeClaimTemplates: [],", "runtimeClassName: kata-qemu-runtime-rs, securityContext: {runAsUser: 65532},",
		`resources: {limits: {cpu: 250m, memory: 1073741824}, requests: {cpu: "0.1", ephemeral-storage: 1G}},
  env: [{name: A, value: "a$(B)"}, {name: B, value: "$(A)b"}], command: [run, "$(B)"], args: ["$$(A)", "$(C)", "$A"], workingDir: /tmp,`))
	if err != nil {
		t.Fatal(err)
	}
	want := &workload{
		creto.Template{Name: got.template.Name, Image: "registry.example/python:3", Digest: testDigest, Isolation: "vm", Resources: creto.Resources{CPU: 250, Memory: 1 << 30, Disk: 1e9}},
		creto.Command{ID: "main", Args: []string{"run", "a$(B)b", "$(A)", "$(C)", "$A"}, Env: map[string]string{"A": "a$(B)", "B": "a$(B)b"}, Directory: "/tmp"},
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(workload{})); diff != "" {
		t.Errorf("workload (-want +got):\n%s", diff)
	}
}

func TestTranslateRefuses(t *testing.T) {
	lane.Volume(t)
	for want, o := range map[string]*object{
		"spec.service: true (use false)":    testSandbox("service: true,", "", ""),
		"spec.volumeClaimTemplates":         testSandbox("volumeClaimTemplates: [{spec: {}}],", "", ""),
		"spec.networkPolicy":                testSandbox("networkPolicy: {},", "", ""),
		"spec.addedLater":                   testSandbox("addedLater: 1,", "", ""),
		"cannot read":                       testSandbox("shutdownTime: soon,", "", ""),
		"spec.volumes":                      testSandbox("", "volumes: [{name: v}],", ""),
		"spec.initContainers":               testSandbox("", "initContainers: [{name: i}],", ""),
		"restartPolicy: Always (use Never)": testSandbox("", "restartPolicy: Always,", ""),
		`runtimeClassName "kata-qemu-snp"`:  testSandbox("", "runtimeClassName: kata-qemu-snp,", ""),
		"runAsUser: 0 (use 65532)":          testSandbox("", "", "securityContext: {runAsUser: 0},"),
		"containers.ports":                  testSandbox("", "", "ports: [{containerPort: 80}],"),
		"env.valueFrom":                     testSandbox("", "", "command: [a], env: [{name: A, valueFrom: {}}],"),
		"limits.example.com/gpu":            testSandbox("", "", "resources: {limits: {example.com/gpu: 1}},"),
		"at least the request":              testSandbox("", "", "resources: {limits: {cpu: 1}, requests: {cpu: 2}},"),
		"limits.cpu: -1 is not":             testSandbox("", "", "resources: {limits: {cpu: -1}},"),
		"limits.memory: 100E is not":        testSandbox("", "", "resources: {limits: {memory: 100E}},"),
		"1e-999999999 is not":               testSandbox("", "", `resources: {limits: {memory: "1e-999999999"}},`),
		"need a command":                    testSandbox("", "", "args: [a],"),
		"expand to more than":               testSandbox("", "", "command: [a], env: ["+strings.Repeat(`{name: A, value: "$(A)$(A)"},`, 60)+"],"),
		"exactly one container":             decode(parseYAML("spec: {podTemplate: {spec: {containers: [{name: a}, {name: b}]}}}")),
		`"python:3" needs a digest`:         decode(parseYAML("spec: {podTemplate: {spec: {containers: [{image: 'python:3'}]}}}")),
	} {
		if _, err := new(controller).translate(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

var templateName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,63}$`)

func TestTemplateNames(t *testing.T) {
	lane.Volume(t)
	name := func(c *controller, namespace, container string) string {
		o := testSandbox("", "", container)
		o.Namespace = namespace
		w, err := c.translate(o)
		if err != nil || !templateName.MatchString(w.template.Name) {
			t.Fatalf("got %v, %v, want a valid name", w, err)
		}
		return w.template.Name
	}
	a, b, long := &controller{cluster: "a"}, &controller{cluster: "b"}, strings.Repeat("n", 62)
	base := name(a, long+"1", "")
	for _, other := range []string{name(b, long+"1", ""), name(a, long+"2", ""), name(a, long+"1", "resources: {limits: {cpu: 2}},")} {
		if other == base {
			t.Errorf("got %s for two different templates", base)
		}
	}
	if got := name(a, long+"1", "command: [a], resources: {limits: {cpu: 1}},"); got != base {
		t.Errorf("got %s, want the warm pool of %s", got, base)
	}
}

func FuzzTranslate(f *testing.F) {
	lane.Volume(f)
	f.Add(`{"podTemplate":{"spec":{"containers":[{"image":"` + testImage + `","command":["$(A)"],"resources":{"limits":{"cpu":"1e3"}}}]}},"envVarsInjectionPolicy":"Allowed"}`)
	f.Add(`{"podTemplate":{"spec":{"containers":[null]}},"service":{}}`)
	f.Fuzz(func(t *testing.T, spec string) {
		u := new(unstructured.Unstructured)
		if u.UnmarshalJSON([]byte(`{"kind":"SandboxTemplate","spec":`+spec+`}`)) != nil {
			return
		}
		template := decode(u)
		w, err := new(controller).translate(template)
		if err != nil {
			return
		}
		// A claim's Sandbox must use the warm pool of its template.
		pod, err := claimPodTemplate(template, new(object))
		if err != nil {
			t.Fatal(err)
		}
		u.Object["spec"] = map[string]any{"podTemplate": pod}
		if claimed, err := new(controller).translate(decode(u)); err != nil || claimed.template != w.template {
			t.Errorf("got %v, %v, want %v", claimed, err, w)
		}
	})
}
