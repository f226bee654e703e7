//go:build linux

package helm

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/creto-systems/creto/test/lane"
)

const (
	apiPort     = "6443"
	isolatedEnv = "CRETO_HELM_ISOLATED"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// eventually waits until f returns nil.
func eventually(t *testing.T, f func() error) {
	t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// isolate runs the test again with its own mounts and a network that has only loopback. It returns
// a private directory in that second process, and "" in the first.
func isolate(t *testing.T) string {
	if dir := os.Getenv(isolatedEnv); dir != "" {
		fd := must(unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0))
		defer unix.Close(fd)
		loopback := must(unix.NewIfreq("lo"))
		loopback.SetUint16(unix.IFF_UP | unix.IFF_LOOPBACK | unix.IFF_RUNNING)
		check(unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, loopback))
		check(unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
		return dir
	}
	runtime.LockOSThread() // the death signal is sent when this thread exits
	defer runtime.UnlockOSThread()
	cmd := exec.Command(must(os.Executable()), "-test.v", "-test.timeout=30m", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), isolatedEnv+"="+t.TempDir())
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	// Everything in a PID namespace ends with its first process.
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		lane.Missing(t, "cannot create namespaces: %v", err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	return ""
}

// program finds a program, first in the directories that the Makefile installs.
func program(t *testing.T, name string) string {
	for _, variable := range []string{"CRETO_HELM", "CRETO_KUBERNETES"} {
		if dir := os.Getenv(variable); dir != "" {
			if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
				return path
			}
		}
	}
	return lane.Program(t, name)
}

// serve runs a program until the test ends.
func serve(t *testing.T, name string, args ...string) {
	var log bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program(t, name), args...)
	cmd.Stdout, cmd.Stderr = &log, &log
	check(cmd.Start())
	t.Cleanup(func() {
		if cmd.Wait(); t.Failed() {
			t.Logf("%s:\n%s", name, tail(log.Bytes()))
		}
	})
}

func tail(text []byte) []byte { return text[max(0, len(text)-1500):] }

// apiServer is a Kubernetes control plane without nodes.
type apiServer struct {
	kubeconfig, token string
	client            *http.Client
}

func trusting(cert []byte, name string) *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	return &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: name}}}
}

func startAPIServer(t *testing.T, dir string, moreControllers ...string) *apiServer {
	write := func(name, text string) string {
		check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	const etcd, peer = "http://127.0.0.1:2379", "http://127.0.0.1:2380"
	serve(t, "etcd", "--data-dir="+dir+"/etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)

	a := &apiServer{token: rand.Text()}
	der := must(x509.MarshalECPrivateKey(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))))
	key := write("accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})))
	serve(t, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		"--secure-port="+apiPort, "--cert-dir="+dir, "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-key-file="+key, "--service-account-signing-key-file="+key, "--service-account-issuer=https://issuer.invalid",
		"--token-auth-file="+write("tokens", a.token+",admin,1,system:masters\n"), "--authorization-mode=RBAC", "--allow-privileged",
		"--feature-gates=SizeBasedListCostEstimate=false") // it needs a newer etcd
	cert := dir + "/apiserver.crt"
	a.kubeconfig = write("kubeconfig", fmt.Sprintf(`
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:%s", certificate-authority: %q}}]
users: [{name: admin, user: {token: %s}}]`, apiPort, cert, a.token))
	eventually(t, func() error {
		text, err := os.ReadFile(cert)
		if err != nil {
			return err
		}
		a.client = trusting(text, "127.0.0.1")
		// The controller manager waits only ten seconds for the health check.
		return errors.Join(a.call("GET", "/healthz", nil, nil), a.call("GET", "/api/v1/namespaces/default", nil, nil))
	})
	serve(t, "kube-controller-manager", "--kubeconfig="+a.kubeconfig, "--secure-port=0", "--leader-elect=false", "--root-ca-file="+cert,
		"--controllers="+strings.Join(append(moreControllers, "statefulset,disruption,pvc-protection,root-ca-cert-publisher"), ","))
	return a
}

// call sends a request as the cluster's administrator.
func (a *apiServer) call(method, path string, in, out any) error {
	var body []byte
	if in != nil {
		body = must(json.Marshal(in))
	}
	req := must(http.NewRequest(method, "https://127.0.0.1:"+apiPort+path, bytes.NewReader(body)))
	req.Header.Set("Authorization", "Bearer "+a.token)
	req.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	text, err := fetch(a.client, req)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(text, out)
}

// fetch returns the body of a successful response.
func fetch(client *http.Client, req *http.Request) ([]byte, error) {
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", req.Method, req.URL, resp.Status, text)
	}
	return text, err
}
