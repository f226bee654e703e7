//go:build linux

package helm

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const core = "/api/v1/namespaces/creto/"

type object = map[string]any

// pod has the fields of a Pod that the kubelet implements.
type pod struct {
	Metadata struct {
		Name, UID string
		Labels    map[string]string
	}
	Spec struct {
		Hostname, Subdomain, ServiceAccountName string
		SecurityContext                         struct{ RunAsUser, RunAsGroup, FSGroup uint32 }
		InitContainers, Containers              []container
		Volumes                                 []volume
	}
}

type container struct {
	Name string
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	StartupProbe, LivenessProbe, ReadinessProbe probe
}

type probe struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

type volume struct {
	source
	Name                  string
	EmptyDir              *struct{}
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             *struct {
		DefaultMode fs.FileMode
		Sources     []source
	}
}

type source struct {
	Secret, ConfigMap *struct {
		Name, SecretName string
		DefaultMode      fs.FileMode
	}
	ServiceAccountToken *struct {
		Path              string
		ExpirationSeconds int
	}
	DownwardAPI *struct {
		Items []struct {
			Path     string
			FieldRef struct{ FieldPath string }
		}
	}
}

// process is a pod on the kubelet.
type process struct {
	pod
	ip      string
	cmd     *exec.Cmd // nil until the init containers have passed
	exited  chan struct{}
	initErr error
	retry   time.Time
	ready   bool
	joined  bool // has been ready
	// stoppedEarly means that SIGTERM may have come before the process could handle it.
	stoppedEarly *atomic.Bool
}

// kubelet runs the pods of the namespace creto. Every pod gets a new address, and its volumes get
// fsGroup applied at each start, as some storage drivers do whatever the policy.
type kubelet struct {
	t           *testing.T
	api         *apiServer
	dir, binary string

	mu      sync.Mutex
	pods    map[string]*process
	started int
	// only, if set, keeps all other pods from starting. That pod then listens on the rendered
	// addresses, which pods that share a network cannot all do.
	only string
	// fewestReady is the lowest number of ready nodes that a pod's deletion has left.
	fewestReady int
}

func startKubelet(t *testing.T, api *apiServer, dir, binary string) *kubelet {
	k := &kubelet{t: t, api: api, dir: dir, binary: binary, pods: map[string]*process{}, fewestReady: 3}
	check(os.WriteFile(dir+"/hosts", nil, 0o644))
	var running sync.WaitGroup
	running.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(200 * time.Millisecond) {
			var list struct{ Items []pod }
			if api.call("GET", core+"pods", nil, &list) == nil {
				k.locked(func() { k.sync(list.Items) })
			}
		}
	})
	t.Cleanup(func() {
		running.Wait()
		for name, p := range k.pods {
			if k.stop(p); t.Failed() {
				log, _ := os.ReadFile(k.podDir(p) + "/log")
				t.Logf("%s: %v\n%s", name, p.initErr, tail(log))
			}
		}
	})
	return k
}

func (k *kubelet) locked(f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	f()
}

// get returns a snapshot of a pod, which is empty if there is none.
func (k *kubelet) get(name string) (p process) {
	k.locked(func() {
		if current := k.pods[name]; current != nil {
			p = *current
		}
	})
	return p
}

func (k *kubelet) podDir(p *process) string { return filepath.Join(k.dir, "pods", p.Metadata.UID) }

// readyNodes counts the nodes that have become ready, so that an election does not lower it.
func (k *kubelet) readyNodes() (n int) {
	for _, p := range k.pods {
		if p.joined && p.Metadata.Labels["app.kubernetes.io/component"] == "ledger" {
			n++
		}
	}
	return n
}

func (k *kubelet) sync(wanted []pod) {
	for name, p := range k.pods {
		if !slices.ContainsFunc(wanted, func(w pod) bool { return w.Metadata.UID == p.Metadata.UID }) {
			delete(k.pods, name)
			k.fewestReady = min(k.fewestReady, k.readyNodes())
			k.stop(p)
		}
	}
	for _, w := range wanted {
		if name := w.Metadata.Name; k.pods[name] == nil && (k.only == "" || k.only == name) {
			k.started++
			k.pods[name] = &process{pod: w, ip: fmt.Sprint("127.0.1.", k.started), stoppedEarly: new(atomic.Bool)}
		}
	}
	k.publishNames()
	for name, p := range k.pods {
		if p.cmd == nil && time.Now().After(p.retry) {
			p.initErr, p.retry = k.start(p), time.Now().Add(time.Second)
		}
		if ready := p.cmd != nil && p.probe(p.Spec.Containers[0].ReadinessProbe) == nil; ready != p.ready {
			status := map[bool]string{true: "True", false: "False"}[ready]
			condition := object{"type": "Ready", "status": status, "lastTransitionTime": time.Now().UTC()}
			patch := object{"metadata": object{"uid": p.Metadata.UID}, "status": object{"phase": "Running", "conditions": []any{condition}}}
			if k.api.call("PATCH", core+"pods/"+name+"/status", patch, nil) == nil {
				p.ready, p.joined = ready, p.joined || ready
			}
		}
	}
}

// publishNames does what cluster DNS does for headless Services.
func (k *kubelet) publishNames() {
	var hosts []byte
	for _, name := range slices.Sorted(maps.Keys(k.pods)) {
		var service struct {
			Spec struct{ PublishNotReadyAddresses bool }
		}
		p := k.pods[name]
		if p.ready || k.api.call("GET", core+"services/"+p.Spec.Subdomain, nil, &service) == nil && service.Spec.PublishNotReadyAddresses {
			hosts = fmt.Appendf(hosts, "%s %s.%s.creto.svc\n", p.ip, p.Spec.Hostname, p.Spec.Subdomain)
		}
	}
	if !slices.Equal(hosts, must(os.ReadFile(k.dir+"/hosts"))) {
		check(os.WriteFile(k.dir+"/hosts", hosts, 0o644))
	}
}

func (k *kubelet) start(p *process) error {
	volumes := make(map[string]string)
	for _, v := range p.Spec.Volumes {
		var err error
		if volumes[v.Name], err = k.prepareVolume(p, v); err != nil {
			return err
		}
	}
	for _, c := range p.Spec.InitContainers {
		if out, err := k.command(p, c, volumes).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}
	log := must(os.Create(k.podDir(p) + "/log"))
	defer log.Close()
	p.cmd, p.exited = k.command(p, p.Spec.Containers[0], volumes), make(chan struct{})
	p.cmd.Stdout, p.cmd.Stderr = log, log
	check(p.cmd.Start())
	go func() {
		defer close(p.exited)
		if err := p.cmd.Wait(); err != nil && !p.stoppedEarly.Load() {
			k.t.Errorf("%s: %v\n%s", p.Metadata.Name, err, tail(must(os.ReadFile(log.Name()))))
		}
	}()
	return nil
}

func (k *kubelet) stop(p *process) {
	if p.cmd != nil {
		p.stoppedEarly.Store(!p.joined)
		p.cmd.Process.Signal(syscall.SIGTERM)
		<-p.exited
	}
}

func (p *process) field(path string) string {
	return map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": "creto"}[path]
}

// prepareVolume returns the directory of a volume.
func (k *kubelet) prepareVolume(p *process, v volume) (string, error) {
	dir := filepath.Join(k.podDir(p), "volumes", v.Name)
	var sources []source
	var mode fs.FileMode
	switch {
	case v.PersistentVolumeClaim != nil:
		var claim struct{ Metadata struct{ UID string } }
		if err := k.api.call("GET", core+"persistentvolumeclaims/"+v.PersistentVolumeClaim.ClaimName, nil, &claim); err != nil {
			return "", err
		}
		dir = filepath.Join(k.dir, "claims", claim.Metadata.UID)
	case v.Projected != nil:
		sources, mode = v.Projected.Sources, v.Projected.DefaultMode
	case v.Secret != nil:
		sources, mode = []source{v.source}, v.Secret.DefaultMode
	case v.ConfigMap != nil:
		sources, mode = []source{v.source}, v.ConfigMap.DefaultMode
	case v.EmptyDir == nil:
		return "", fmt.Errorf("volume %s has an unknown type", v.Name)
	}
	check(os.MkdirAll(dir, 0o755))
	for _, s := range sources {
		files, err := k.project(p, s)
		if err != nil {
			return "", err
		}
		check(os.MkdirAll(dir+"/..data", 0o755))
		for name, text := range files {
			check(os.WriteFile(dir+"/..data/"+name, []byte(text), mode))
			if err := os.Symlink("..data/"+name, dir+"/"+name); !errors.Is(err, fs.ErrExist) {
				check(err)
			}
		}
	}
	return dir, filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil || info.Mode()&fs.ModeSymlink != 0 {
			return err
		}
		add := fs.FileMode(0o660)
		if sources != nil {
			add = 0o440
		}
		if info.IsDir() {
			add |= 0o110 | fs.ModeSetgid
		}
		return errors.Join(os.Chown(name, -1, int(p.Spec.SecurityContext.FSGroup)), os.Chmod(name, info.Mode()|add))
	})
}

// project returns the files of a volume's source.
func (k *kubelet) project(p *process, s source) (files map[string]string, err error) {
	files = make(map[string]string)
	switch {
	case s.Secret != nil:
		var secret struct{ Data map[string][]byte }
		err = k.api.call("GET", core+"secrets/"+s.Secret.Name+s.Secret.SecretName, nil, &secret)
		for name, data := range secret.Data {
			files[name] = string(data)
		}
	case s.ConfigMap != nil:
		err = k.api.call("GET", core+"configmaps/"+s.ConfigMap.Name, nil, &struct{ Data *map[string]string }{&files})
	case s.ServiceAccountToken != nil:
		var answer struct{ Status struct{ Token string } }
		request := object{"spec": object{"expirationSeconds": s.ServiceAccountToken.ExpirationSeconds}}
		err = k.api.call("POST", core+"serviceaccounts/"+p.Spec.ServiceAccountName+"/token", request, &answer)
		files[s.ServiceAccountToken.Path] = answer.Status.Token
	case s.DownwardAPI != nil:
		for _, item := range s.DownwardAPI.Items {
			files[item.Path] = p.field(item.FieldRef.FieldPath)
		}
	}
	return files, err
}

// command returns a container's process. Its root has only the binary, /etc/hosts and its volumes,
// and the pod's user cannot write to the root itself.
func (k *kubelet) command(p *process, c container, volumes map[string]string) *exec.Cmd {
	root := filepath.Join(k.podDir(p), c.Name)
	if _, err := os.Stat(root); err != nil {
		check(os.MkdirAll(root+"/etc", 0o755))
		check(os.Link(k.dir+"/hosts", root+"/etc/hosts"))
		check(os.WriteFile(root+"/creto", nil, 0o755))
		check(unix.Mount(k.binary, root+"/creto", "", unix.MS_BIND, ""))
		for _, m := range c.VolumeMounts {
			check(os.MkdirAll(root+m.MountPath, 0o755))
			check(unix.Mount(volumes[m.Name], root+m.MountPath, "", unix.MS_BIND, ""))
			if m.ReadOnly {
				check(unix.Mount("", root+m.MountPath, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
			}
		}
	}
	user := p.Spec.SecurityContext
	cmd := &exec.Cmd{
		Path: "/creto", Args: append([]string{"creto"}, c.Args...), Dir: "/",
		Env: []string{"HOME=/home/creto", "KUBERNETES_SERVICE_HOST=127.0.0.1", "KUBERNETES_SERVICE_PORT=" + apiPort},
		SysProcAttr: &syscall.SysProcAttr{
			Chroot: root, Credential: &syscall.Credential{Uid: user.RunAsUser, Gid: user.RunAsGroup, Groups: []uint32{user.FSGroup}},
		},
	}
	for _, e := range c.Env {
		value := e.Value + p.field(e.ValueFrom.FieldRef.FieldPath)
		cmd.Env = append(cmd.Env, e.Name+"="+value)
		for i, arg := range cmd.Args {
			cmd.Args[i] = strings.ReplaceAll(arg, "$("+e.Name+")", value)
		}
	}
	if c.Name == "ledger" && k.only == "" {
		for _, port := range c.Ports {
			listener := strings.ToUpper(strings.Replace(port.Name, "https", "api", 1))
			cmd.Env = append(cmd.Env, fmt.Sprintf("CRETO_LISTEN_%s=%s:%d", listener, p.ip, port.ContainerPort))
		}
	}
	return cmd
}

// A kubelet does not verify the certificate of a pod that it probes.
var prober = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

func (p *process) url(scheme, portName, path string) string {
	for _, port := range p.Spec.Containers[0].Ports {
		if port.Name == portName {
			return fmt.Sprintf("%s://%s:%d%s", strings.ToLower(scheme), p.ip, port.ContainerPort, path)
		}
	}
	panic(p.Metadata.Name + " has no port " + portName)
}

func (p *process) probe(probe probe) error {
	_, err := get(prober, p.url(probe.HTTPGet.Scheme, probe.HTTPGet.Port, probe.HTTPGet.Path))
	return err
}

func get(client *http.Client, url string) ([]byte, error) {
	return fetch(client, must(http.NewRequest("GET", url, nil)))
}

// forward replaces "kubectl port-forward", which needs a real kubelet, with a proxy.
func (k *kubelet) forward(name, address string) {
	proxy(k.t, address, func() string {
		if ip := k.get(name).ip; ip != "" {
			return ip + ":7401"
		}
		return "" // the dial fails
	})
}

// proxy forwards connections to an address until the test ends.
func proxy(t *testing.T, address string, target func() string) {
	l := must(net.Listen("tcp", address))
	t.Cleanup(func() { l.Close() })
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			go func() {
				defer in.Close()
				if out, err := net.Dial("tcp", target()); err == nil {
					go func() { io.Copy(out, in); out.Close() }()
					io.Copy(in, out)
				}
			}()
		}
	}()
}
