package setup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lib/durable"
	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
)

const maxSecret = 1 << 20 // Kubernetes' limit

var (
	firstPod   = regexp.MustCompile(`^([a-z0-9-]+)-0\.[a-z0-9-]+-peers\.([a-z0-9-]+)\.svc$`)
	forwarding = regexp.MustCompile(`^Forwarding from (127\.0\.0\.1:\d+)`)
)

// release is the Helm release whose pods are the hosts. Its name is empty for other hosts.
type release struct {
	name, namespace string
	start, update   bool              // what the user must do after this run
	forwards        map[string]string // local addresses, by gRPC address
}

func (r *release) pod(i int) string { return fmt.Sprintf("%s-%d", r.name, i) }

// reach returns the address at which this machine reaches a node's gRPC address.
func (r *release) reach(addr string) string { return cmp.Or(r.forwards[addr], addr) }

func (s *Setup) manifest(name string) string { return filepath.Join(s.dir, "kubernetes", name) }

// withRelease calls step. If the hosts are pods, it then writes the Secrets that they need.
func (s *Setup) withRelease(step func() error) error {
	m := firstPod.FindStringSubmatch(s.File.Hosts[0])
	if m == nil {
		return step()
	}
	r := &s.release
	*r = release{name: m[1], namespace: m[2], forwards: map[string]string{}}
	for i, host := range s.File.Hosts {
		if want := fmt.Sprintf("%s.%s-peers.%s.svc", r.pod(i), r.name, r.namespace); host != want {
			return s.File.ErrorAt(fmt.Sprintf("hosts[%d]", i), "list the chart's pods in order; write %s", want)
		}
	}
	err := step()
	if !r.start && !r.update {
		return err
	}
	if writeErr := s.writeSecrets(); writeErr != nil {
		return errors.Join(err, writeErr)
	}
	file, dir := s.Quote(s.File.Path), s.Quote(s.manifest(""))
	s.Print("Run these commands, then `creto setup %s` again:", file)
	s.Print("  kubectl apply --server-side -f %s && rm -r %[1]s", dir)
	if r.start {
		s.Print("  helm upgrade --install -n %s RELEASE CHART --reset-then-reuse-values -f %s   # see docs/guides/kubernetes.md", r.namespace, file)
	}
	if r.update {
		s.Print("  kubectl -n %s rollout restart statefulset/%s", r.namespace, r.name)
	}
	s.Print("  kubectl -n %s rollout status statefulset/%s", r.namespace, r.name)
	return err
}

// writeSecrets writes all pods' settings as one Secret, and turns each node directory into a seed.
func (s *Setup) writeSecrets() error {
	r, all, tmp := &s.release, map[string][]byte{}, filepath.Join(s.dir, "settings.tmp")
	defer os.RemoveAll(tmp)
	for i := range s.File.Hosts {
		files, err := s.settings(i)
		if err == nil {
			err = errors.Join(os.RemoveAll(tmp), files.write(tmp))
		}
		if err == nil {
			all[r.pod(i)+".tar.gz"], err = archive(tmp)
		}
		if err != nil {
			return err
		}
	}
	if err := s.writeSecret(r.name+"-settings", all); err != nil {
		return err
	}
	for i := range s.File.Hosts {
		if !exists(s.nodeDir(i)) {
			continue
		}
		seed, err := archive(s.nodeDir(i))
		if err == nil {
			err = s.writeSecret(r.pod(i)+"-seed", map[string][]byte{"node.tar.gz": seed})
		}
		if errors.Is(err, errTooLarge) { // a restored node
			s.Log("%s is too large for a Secret. Move it to node/ on the empty volume of %s, owned by the pod's user.", s.nodeDir(i), r.pod(i))
			continue
		}
		if err == nil {
			err = os.RemoveAll(s.nodeDir(i)) // so that no later run writes the seed again
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var errTooLarge = errors.New("the files exceed the 1 MiB of a Secret; use a shorter price list")

func (s *Setup) writeSecret(name string, data map[string][]byte) error {
	size := 0
	for _, value := range data {
		if size += len(value); size > maxSecret {
			return fmt.Errorf("write Secret %s: %w", name, errTooLarge)
		}
	}
	text, err := json.Marshal(map[string]any{
		"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": name, "namespace": s.release.namespace}, "data": data,
	})
	return errors.Join(err, os.MkdirAll(s.manifest(""), 0o700), durable.ReplaceAndSync(s.manifest(name+".json"), text, 0o600))
}

// archive returns a directory in the form that `creto bootstrap` reads.
func archive(dir string) ([]byte, error) {
	var size int64
	var out bytes.Buffer
	err := filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			if size += info.Size() + 1024; size > 7<<20 { // bootstrap unpacks at most 8 MiB
				return errTooLarge
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	zipped := gzip.NewWriter(&out)
	w := tar.NewWriter(zipped)
	err = errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), zipped.Close())
	return out.Bytes(), err
}

// probePods is probe for hosts that may be pods. kubectl forwards a port to each until stop is
// called. Mutual TLS rejects the pods of another cluster, so a wrong context does no harm.
func (s *Setup) probePods(ctx context.Context) (probes []probe, stop func()) {
	r := &s.release
	if r.name == "" {
		return s.probe(ctx), func() {}
	}
	var running []*exec.Cmd
	for i, n := range s.File.nodes() {
		cmd := exec.CommandContext(ctx, "kubectl", "-n", r.namespace, "port-forward", "--address=127.0.0.1", "--pod-running-timeout=5s", "pod/"+r.pod(i), ":7401")
		var err error
		if r.forwards[n.GRPC], err = startForward(cmd); err != nil {
			s.Log("Cannot forward a port to %s: %v", r.pod(i), err)
		} else {
			running = append(running, cmd)
		}
	}
	probes = s.probe(ctx)
	for i, p := range probes {
		if p.answered() { // applying a used seed again would let the node start twice
			_ = os.Remove(s.manifest(r.pod(i) + "-seed.json"))
		}
	}
	return probes, func() {
		for _, cmd := range running {
			_, _ = cmd.Process.Kill(), cmd.Wait()
		}
	}
}

// startForward starts kubectl port-forward and returns its local address.
func startForward(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &stderr, time.Second
	out, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := cmd.Start(); err != nil {
		return "", err
	}
	defer time.AfterFunc(waitTimeout, func() { _ = out.Close() }).Stop()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if m := forwarding.FindStringSubmatch(lines.Text()); m != nil {
			return m[1], nil // its later line per connection fits in the pipe
		}
	}
	_, _ = cmd.Process.Kill(), cmd.Wait()
	return "", errors.New(cmp.Or(strings.TrimSpace(stderr.String()), "kubectl did not answer"))
}
