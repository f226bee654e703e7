//go:build linux

package controller

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
	"github.com/creto-systems/creto/test/lane"
)

const repository = "../../../.."

// cluster is a Kubernetes control plane on loopback, without nodes.
type cluster struct {
	kubeconfig string
	admin      dynamic.Interface
	limited    dynamic.Interface // has the permissions of controller.yaml
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// eventually waits until check returns nil.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(50 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// serve runs a program until the test ends, and then sends it a signal.
func serve(t *testing.T, stop syscall.Signal, program string, args ...string) {
	t.Helper()
	log := must(os.Create(filepath.Join(t.TempDir(), "log")))
	cmd := exec.Command(lane.Program(t, program), args...)
	cmd.Env = append(os.Environ(), "CRETO_DISCOVERY=off") // keeps "creto dev" out of the user's home
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: stop}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(stop)
		cmd.Wait()
		log.Close()
		if text := must(os.ReadFile(log.Name())); t.Failed() {
			t.Logf("%s:\n%s", program, text[max(0, len(text)-800):])
		}
	})
}

func freePorts(n int) (ports []int) {
	for range n {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		defer l.Close()
		ports = append(ports, l.Addr().(*net.TCPAddr).Port)
	}
	return ports
}

// startCluster prefers the programs in $CRETO_KUBERNETES. It installs the CRDs in
// $CRETO_SANDBOX_CRDS, which can be upstream's, or else those in testdata.
func startCluster(t *testing.T) *cluster {
	if dir := os.Getenv("CRETO_KUBERNETES"); dir != "" {
		t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	}
	lane.Program(t, "kubectl")
	dir, ports := t.TempDir(), freePorts(3)
	etcd, peer := fmt.Sprint("http://127.0.0.1:", ports[0]), fmt.Sprint("http://127.0.0.1:", ports[1])
	serve(t, syscall.SIGKILL, "etcd", "--data-dir="+dir+"/etcd", "--unsafe-no-fsync", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)

	der := must(x509.MarshalECPrivateKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))))
	key := writeFile(t, "key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
	adminToken, limitedToken := rand.Text(), rand.Text()
	tokens := writeFile(t, "tokens", adminToken+",admin,1,system:masters\n"+limitedToken+",system:serviceaccount:creto-system:creto-sandbox-controller,2\n")
	serve(t, syscall.SIGKILL, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		fmt.Sprint("--secure-port=", ports[2]), "--cert-dir="+dir, "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-key-file="+key, "--service-account-signing-key-file="+key, "--service-account-issuer=https://issuer.invalid",
		"--token-auth-file="+tokens, "--feature-gates=SizeBasedListCostEstimate=false", // it needs a newer etcd
		"--authorization-mode=RBAC", "--enable-admission-plugins=OwnerReferencesPermissionEnforcement")

	c := &cluster{kubeconfig: writeFile(t, "kubeconfig", fmt.Sprintf(`
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:%d", certificate-authority: %q}}]
users: [{name: admin, user: {token: %s}}]`, ports[2], dir+"/apiserver.crt", adminToken))}
	eventually(t, func() error {
		config, err := clientcmd.BuildConfigFromFlags("", c.kubeconfig)
		if err != nil {
			return err
		}
		config.QPS = -1
		if c.admin, err = dynamic.NewForConfig(config); err != nil {
			return err
		}
		config.BearerToken = limitedToken
		c.limited = dynamic.NewForConfigOrDie(config)
		_, err = c.admin.Resource(namespaces).Get(t.Context(), "default", metav1.GetOptions{})
		return err
	})

	crds := os.Getenv("CRETO_SANDBOX_CRDS")
	if crds == "" {
		crds = "testdata/crds.yaml"
	}
	c.kubectl(t, "create", "--validate=false", "-f", crds)
	// Pod Security warns about a Deployment whose Pods it would refuse.
	c.kubectl(t, "create", "--warnings-as-errors", "-f", "../../controller.yaml")
	for _, resource := range []schema.GroupVersionResource{sandboxes, templates, pools, claims} {
		eventually(t, func() error {
			_, err := c.limited.Resource(resource).List(t.Context(), metav1.ListOptions{})
			return err
		})
	}
	serve(t, syscall.SIGKILL, "kube-controller-manager", "--kubeconfig="+c.kubeconfig, "--secure-port=0", "--leader-elect=false",
		"--controllers=garbage-collector-controller", "--kube-api-qps=1000", "--kube-api-burst=1000")
	return c
}

func (c *cluster) kubectl(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "kubectl", append([]string{"--kubeconfig", c.kubeconfig, "--cache-dir", t.TempDir()}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("kubectl %s: %v\n%s", args, err, out)
	}
}

// startController runs a controller until stop is called or the test ends.
func (c *cluster) startController(t *testing.T, api *creto.Client, tokenFile string, poll time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		log := slog.New(slog.NewTextHandler(t.Output(), nil))
		if err := Run(ctx, Config{Kube: c.limited, Creto: api, TokenFile: tokenFile, Poll: poll, Log: log}); err != nil {
			t.Error(err)
		}
	}()
	stop = sync.OnceFunc(func() { cancel(); <-done })
	t.Cleanup(stop)
	return stop
}

// namespace acts as a user of one namespace.
type namespace struct {
	t       *testing.T
	cluster *cluster
	name    string
}

var kinds = map[schema.GroupVersionResource]string{
	sandboxes: "Sandbox", templates: "SandboxTemplate", claims: "SandboxClaim", pools: "SandboxWarmPool", secrets: "Secret", namespaces: "Namespace",
}

// namespace creates a namespace, with an agent's token unless that is empty.
func (c *cluster) namespace(t *testing.T, name, token string) *namespace {
	(&namespace{t, c, ""}).create(namespaces, name, "spec: {}")
	n := &namespace{t, c, name}
	if token != "" {
		n.create(secrets, agentSecret, "stringData: {token: %q}", token)
	}
	return n
}

func (n *namespace) client(resource schema.GroupVersionResource) dynamic.ResourceInterface {
	return n.cluster.admin.Resource(resource).Namespace(n.name)
}

func (n *namespace) create(resource schema.GroupVersionResource, name, format string, args ...any) {
	n.t.Helper()
	u := parseYAML(fmt.Sprintf(format, args...))
	u.SetGroupVersionKind(resource.GroupVersion().WithKind(kinds[resource]))
	u.SetName(name)
	if _, err := n.client(resource).Create(n.t.Context(), u, metav1.CreateOptions{FieldValidation: "Strict"}); err != nil {
		n.t.Errorf("create %s: %v", name, err)
	}
}

func (n *namespace) patch(resource schema.GroupVersionResource, name, format string, args ...any) {
	n.t.Helper()
	patch := must(parseYAML(fmt.Sprintf(format, args...)).MarshalJSON())
	if _, err := n.client(resource).Patch(n.t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		n.t.Fatal(err)
	}
}

func (n *namespace) delete(resource schema.GroupVersionResource, name string) {
	n.t.Helper()
	if err := n.client(resource).Delete(n.t.Context(), name, metav1.DeleteOptions{}); err != nil {
		n.t.Fatal(err)
	}
}

// await returns an object once it is accepted.
func (n *namespace) await(resource schema.GroupVersionResource, name, want string, accept func(*object) bool) (o *object) {
	n.t.Helper()
	eventually(n.t, func() error {
		u, err := n.client(resource).Get(n.t.Context(), name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if o = decode(u); !accept(o) {
			return fmt.Errorf("%s %s: got labels %v and status %+v, want %s", o.Kind, name, o.Labels, o.Status, want)
		}
		return nil
	})
	return o
}

// awaitReason waits for a Ready condition with a reason, and a message that contains text.
func (n *namespace) awaitReason(resource schema.GroupVersionResource, name, reason, text string) *object {
	n.t.Helper()
	return n.await(resource, name, reason+": "+text, func(o *object) bool {
		c := o.condition(conditionReady)
		return c != nil && c.Reason == reason && strings.Contains(c.Message, text) && c.ObservedGeneration == o.Generation &&
			(c.Status == metav1.ConditionTrue) == (reason == "DependenciesReady")
	})
}

// awaitClaim waits until a claim is ready, and returns its Sandbox.
func (n *namespace) awaitClaim(name string) *object {
	n.t.Helper()
	claim := n.awaitReason(claims, name, "DependenciesReady", "")
	return n.awaitReason(sandboxes, claim.Status.Sandbox.Name, "DependenciesReady", "")
}

func (n *namespace) awaitPool(name string, ready int64) {
	n.t.Helper()
	n.await(pools, name, fmt.Sprint(ready, " ready"), func(o *object) bool {
		return o.Status.poolStatus == poolStatus{ready, ready, o.Generation}
	})
}

func (n *namespace) awaitGone(resource schema.GroupVersionResource, name string) {
	n.t.Helper()
	eventually(n.t, func() error {
		if u, err := n.client(resource).Get(n.t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("%s: got %v, %v, want it deleted", name, u, err)
		}
		return nil
	})
}

func (n *namespace) awaitEvent(name, reason string) {
	n.t.Helper()
	eventually(n.t, func() error {
		list, err := n.client(events).List(n.t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.name=" + name + ",reason=" + reason})
		if err == nil && len(list.Items) == 0 {
			err = fmt.Errorf("%s has no Event with reason %s", name, reason)
		}
		return err
	})
}
