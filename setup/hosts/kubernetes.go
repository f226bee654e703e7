package hosts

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

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

const maxSecret = 1 << 20 // Kubernetes' limit

var (
	firstPod   = regexp.MustCompile(`^([a-z0-9-]+)-0\.[a-z0-9-]+-peers\.([a-z0-9-]+)\.svc$`)
	forwarding = regexp.MustCompile(`^Forwarding from (127\.0\.0\.1:\d+)`)
)

// kubernetes is the driver for the pods of a Helm release. It writes their Secrets when the run ends.
type kubernetes struct {
	manual
	name, namespace string
	start, update   bool              // what the user must do after this run
	forwards        map[string]string // local addresses, by gRPC address
	kubectls        []*exec.Cmd       // that forward them
}

func newKubernetes(s *Set) (*kubernetes, error) {
	m := firstPod.FindStringSubmatch(s.File.Hosts[0])
	d := &kubernetes{manual: manual{s}, name: m[1], namespace: m[2], forwards: map[string]string{}}
	for i, host := range s.File.Hosts {
		if want := fmt.Sprintf("%s.%s-peers.%s.svc", d.pod(i), d.name, d.namespace); host != want {
			return nil, s.File.ErrorAt(fmt.Sprintf("hosts[%d]", i), "list the chart's pods in order; write %s", want)
		}
	}
	return d, s.File.Require(len(s.File.Sandboxes.Hosts) == 0, "sandboxes.hosts",
		"these hosts cannot reach the servers' pods; remove this key, and run the nodes with the chart's sandbox values")
}

func (d *kubernetes) pod(i int) string            { return fmt.Sprintf("%s-%d", d.name, i) }
func (d *kubernetes) manifest(name string) string { return filepath.Join(d.Dir, "kubernetes", name) }

func (d *kubernetes) Address(addr string) string { return cmp.Or(d.forwards[addr], addr) }
func (d *kubernetes) Direct() bool               { return false }
func (d *kubernetes) ExplainStart([]int)         { d.start = true }

func (d *kubernetes) ExplainStopped() error {
	unsure, err := d.ExplainFirstStart()
	d.update = len(unsure) > 0
	return cmp.Or(err, ErrNotRunning)
}

func (d *kubernetes) PlanUpdates(_ context.Context, needs []Need) (plan Plan, _ error) {
	for _, n := range d.updateOrder(needs, Update) {
		n.change.restart = true
		plan.ToDo = append(plan.ToDo, n.change.describe(d.pod(n.Host)))
	}
	return plan, nil
}

// Finish asks for no rollout to repair a gateway, because a pod gets its files again at each start.
func (d *kubernetes) Finish(needs []Need) (bool, error) {
	d.update = len(d.updateOrder(needs, Update, Restart)) > 0
	d.noteCopies()
	return len(d.updateOrder(needs, Update)) > 0, nil
}

func (d *kubernetes) Close() error {
	for _, cmd := range d.kubectls {
		_, _ = cmd.Process.Kill(), cmd.Wait()
	}
	if !d.start && !d.update {
		return nil
	}
	if err := d.writeSecrets(); err != nil {
		return err
	}
	file, dir := d.Quote(d.File.Path), d.Quote(d.manifest(""))
	d.Print("Run these commands, then `creto setup %s` again:", file)
	d.Print("  kubectl apply --server-side -f %s && rm -r %[1]s", dir)
	if d.start {
		d.Print("  helm upgrade --install -n %s RELEASE CHART --reset-then-reuse-values -f %s   # see docs/guides/kubernetes.md", d.namespace, file)
	}
	if d.update {
		d.Print("  kubectl -n %s rollout restart statefulset/%s", d.namespace, d.name)
	}
	d.Print("  kubectl -n %s rollout status statefulset/%s", d.namespace, d.name)
	return nil
}

// writeSecrets writes all pods' settings as one Secret, and turns each node directory into a seed.
func (d *kubernetes) writeSecrets() error {
	all, tmp := map[string][]byte{}, filepath.Join(d.Dir, "settings.tmp")
	defer os.RemoveAll(tmp)
	for i := range d.File.Hosts {
		files, err := d.settings(i)
		if err == nil {
			err = errors.Join(os.RemoveAll(tmp), files.Write(tmp))
		}
		if err == nil {
			all[d.pod(i)+".tar.gz"], err = archive(tmp)
		}
		if err != nil {
			return err
		}
	}
	if err := d.writeSecret(d.name+"-settings", all); err != nil {
		return err
	}
	for i := range d.File.Hosts {
		if !d.HasDir(i) {
			continue
		}
		seed, err := archive(d.NodeDir(i))
		if err == nil {
			err = d.writeSecret(d.pod(i)+"-seed", map[string][]byte{"node.tar.gz": seed})
		}
		if errors.Is(err, errTooLarge) { // a restored node
			d.Log("%s is too large for a Secret. Move it to node/ on the empty volume of %s, owned by the pod's user.", d.NodeDir(i), d.pod(i))
			continue
		}
		if err == nil {
			err = os.RemoveAll(d.NodeDir(i)) // so that no later run writes the seed again
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var errTooLarge = errors.New("the files exceed the 1 MiB of a Secret; use a shorter price list")

func (d *kubernetes) writeSecret(name string, data map[string][]byte) error {
	size := 0
	for _, value := range data {
		if size += len(value); size > maxSecret {
			return fmt.Errorf("write Secret %s: %w", name, errTooLarge)
		}
	}
	text, err := json.Marshal(map[string]any{
		"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": name, "namespace": d.namespace}, "data": data,
	})
	return errors.Join(err, os.MkdirAll(d.manifest(""), 0o700), durable.ReplaceAndSync(d.manifest(name+".json"), text, 0o600))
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

// Connect has kubectl forward a port to each pod until Close. Mutual TLS rejects the pods of another
// cluster, so a wrong context does no harm.
func (d *kubernetes) Connect(ctx context.Context) {
	for i, n := range d.File.Nodes() {
		cmd := exec.CommandContext(ctx, "kubectl", "-n", d.namespace, "port-forward", "--address=127.0.0.1", "--pod-running-timeout=5s", "pod/"+d.pod(i), ":7401")
		var err error
		if d.forwards[n.GRPC], err = startForward(cmd); err != nil {
			d.Log("Cannot forward a port to %s: %v", d.pod(i), err)
		} else {
			d.kubectls = append(d.kubectls, cmd)
		}
	}
	d.Observe(ctx)
	for i, p := range d.Probes {
		if p.Answered() { // applying a used seed again would let the node start twice
			_ = os.Remove(d.manifest(d.pod(i) + "-seed.json"))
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
	defer time.AfterFunc(WaitTimeout, func() { _ = out.Close() }).Stop()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if m := forwarding.FindStringSubmatch(lines.Text()); m != nil {
			return m[1], nil // its later line per connection fits in the pipe
		}
	}
	_, _ = cmd.Process.Kill(), cmd.Wait()
	return "", errors.New(cmp.Or(strings.TrimSpace(stderr.String()), "kubectl did not answer"))
}
