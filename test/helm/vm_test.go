//go:build linux

package helm

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
)

// TestRealKubelet runs one ledger pod on a kubelet with containerd, in an emulated machine. The
// control plane runs outside that machine.
func TestRealKubelet(t *testing.T) {
	lane.Long(t)
	lane.Root(t)
	path, kernel := os.Getenv("PATH"), os.Getenv("CRETO_VM_KERNEL")
	for _, name := range []string{"helm", "kubectl", "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet"} {
		path = filepath.Dir(program(t, name)) + ":" + path
	}
	for _, name := range []string{"busybox", "containerd", "ip", "jq", "mkfs.ext4", "qemu-system-x86_64", "runc", "/usr/lib/cni/ptp"} {
		lane.Program(t, name)
	}
	if _, err := os.Stat(filepath.Join(kernel, "veth.ko")); err != nil || runtime.GOARCH != "amd64" {
		lane.Missing(t, "CRETO_VM_KERNEL has no kernel for this host; run `make test-long` on amd64")
	}
	binary := must(cluster.Binary(t.TempDir()))
	t.Setenv("CRETO_BIN", binary)
	dir := isolate(t)
	if dir == "" {
		return
	}
	check(os.Symlink(binary, dir+"/creto"))
	api := startAPIServer(t, dir, "persistentvolume-binder", "nodelifecycle")
	serve(t, "kube-scheduler", "--kubeconfig="+api.kubeconfig, "--secure-port=0", "--leader-elect=false")
	upstream := must(provider.Start(provider.Options{Key: "provider-key"}))
	defer upstream.Close()
	w := newWorkstation(t, api, dir+":"+path, upstream.URL)
	bootNode(w, dir, kernel)

	w.run(`kubectl create -f "$TESTDATA/volume.yaml"
sed -i 's/, creto-1.*/]/' creto.yaml`)
	if out, err := w.try(w.sections["Create the cluster"]); err != nil {
		state, _ := w.try(`kubectl describe pods; kubectl logs creto-0 --all-containers`)
		t.Fatalf("%v\n%s\n%s", err, out, state)
	}
	const restarts = `kubectl get pod creto-0 -o jsonpath='{.status.initContainerStatuses[0].restartCount} {.status.containerStatuses[0].restartCount}'`
	w.expect(restarts, "0 0")
	w.expect(`kubectl get secrets -o name | grep -v helm`, "secret/creto-settings")

	// The second pod has no seed. It starts from the volume, with the new setting.
	w.run(`echo '  log: {level: debug}' >>creto.yaml`)
	w.follow("Change settings or upgrade")
	w.expect(restarts, "0 0")
	w.expect(`creto setup creto.yaml 2>&1 | grep -c 'Nothing to do'`, "1")
}

// bootNode starts the machine and waits until its node is ready. The host's end of their link has
// the address of the Service "kubernetes", so that pods reach the API server without kube-proxy.
func bootNode(w *workstation, dir, kernel string) {
	w.env = append(w.env, "VM="+dir, "KERNEL="+kernel)
	w.await(`kubectl get configmaps -o name`, "configmap/kube-root-ca.crt") // the controllers run
	w.run(`"$TESTDATA/build-vm.sh" "$VM" "$KERNEL" "$(command -v kubelet)" "$VM/creto"
ip tuntap add vm mode tap
ip address add 10.0.0.1/23 dev vm
ip link set vm up
ip route add 10.1.0.0/24 via 10.0.1.2`)
	proxy(w.t, "10.0.0.1:443", func() string { return "127.0.0.1:" + apiPort })
	vm := exec.CommandContext(w.t.Context(), "qemu-system-x86_64", "-M", "q35", "-accel", "tcg", "-cpu", "max", "-m", "4096",
		"-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio",
		"-netdev", "tap,id=vm,ifname=vm,script=no,downscript=no", "-device", "virtio-net-pci,netdev=vm,romfile=",
		"-kernel", kernel+"/vmlinuz", "-initrd", dir+"/initrd", "-append", "console=ttyS0 quiet panic=-1 mitigations=off",
		"-drive", "file="+dir+"/disk,format=raw,if=virtio,cache=unsafe")
	vm.Stdout, vm.Stderr = w.t.Output(), w.t.Output()
	check(vm.Start())
	w.t.Cleanup(func() { vm.Wait() })
	w.run(`until kubectl wait node/10.0.1.2 --for condition=Ready --timeout 5m; do sleep 10; done`)
}
