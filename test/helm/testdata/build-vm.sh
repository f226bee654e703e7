#!/usr/bin/env bash
# build-vm.sh OUT KERNEL_DIR KUBELET CRETO: writes OUT/initrd and OUT/disk, for a Kubernetes node at
# 10.0.1.2 that has the image $IMAGE:0.0.0. The node joins the cluster of $KUBECONFIG at 10.0.0.1.
set -euo pipefail
out=$1 kernel=$2 kubelet=$3 creto=$4
root=$out/root
umask 022

# add PROGRAM DESTINATION copies a program and its shared libraries.
add() {
	install -D "$1" "$root$2"
	for library in $(ldd "$1" 2>/dev/null | grep -o '/[^ ]*' || true); do
		[[ -e $root$library ]] || install -D "$library" "$root$library"
	done
}

# image NAME PROGRAM ENTRYPOINT writes an image with one program, and the release image's user.
image() {
	local dir=$out/image name=${2##*/}
	install -D "$2" "$dir/root/usr/bin/$name"
	install -d -o 65532 -g 65532 "$dir/root/home/creto"
	tar -cf "$dir/layer.tar" -C "$dir/root" .
	cat >"$dir/config.json" <<-END
		{"os": "linux", "architecture": "amd64",
		"rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$dir/layer.tar" | cut -c-64)"]},
		"config": {"User": "65532:65532", "WorkingDir": "/home/creto", "Env": ["PATH=/usr/bin", "HOME=/home/creto"], "Entrypoint": $3}}
	END
	echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$1\"], \"Layers\": [\"layer.tar\"]}]" >"$dir/manifest.json"
	tar -cf "$root/images/$name.tar" -C "$dir" manifest.json config.json layer.tar
	rm -r "$dir"
}

mkdir -p "$root"/{bin,data,dev,etc/cni/net.d,etc/containerd,images,proc,run,sys,tmp,var/log}
ln -s ../run "$root/var/run"
for program in busybox containerd containerd-shim-runc-v2 ctr mount runc umount; do
	add "$(command -v $program)" /usr/bin/$program
done
for plugin in host-local loopback ptp; do add /usr/lib/cni/$plugin /usr/lib/cni/$plugin; done
add "$kubelet" /usr/bin/kubelet
image "$IMAGE:0.0.0" "$creto" "[\"${creto##*/}\"]"
image localhost/pause:1 "$root/usr/bin/busybox" '["busybox", "sleep", "86400"]'

echo 'root:x:0:0::/root:/bin/sh' >"$root/etc/passwd"
echo '127.0.0.1 localhost' >"$root/etc/hosts"
touch "$root/etc/resolv.conf"
printf '%032d\n' 1 >"$root/etc/machine-id"
kubectl config view --flatten | sed 's|https://127.0.0.1:.*|https://10.0.0.1|' >"$root/etc/kubeconfig"
cat >"$root/etc/containerd/config.toml" <<'END'
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d"}
END
cat >"$root/etc/cni/net.d/pods.conf" <<'END'
{"cniVersion": "1.0.0", "name": "pods", "type": "ptp",
 "ipam": {"type": "host-local", "subnet": "10.1.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}
END
# There is no cluster DNS. Without a cluster domain, a pod's /etc/hosts has its node's address.
cat >"$root/etc/kubelet.yaml" <<'END'
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
runtimeRequestTimeout: 10m
END
cat >"$root/init" <<'END'
#!/usr/bin/busybox sh
export PATH=/usr/bin:/bin
/usr/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t tmpfs run /run
/usr/bin/mount --make-rshared /
ip link set lo up
ip link set eth0 up
ip address add 10.0.1.2/23 dev eth0
containerd --log-level warn &
until [ -S /run/containerd/containerd.sock ]; do sleep 1; done
for image in /images/*; do ctr --timeout 10m --connect-timeout 2m -n k8s.io images import "$image"; done
kubelet --config /etc/kubelet.yaml --kubeconfig /etc/kubeconfig --hostname-override 10.0.1.2
poweroff -f
END
chmod +x "$root/init"
mkfs.ext4 -q -d "$root" "$out/disk" 8G

mkdir -p "$out"/initramfs/{bin,dev,new}
cp "$root/usr/bin/busybox" "$kernel"/*.ko "$out/initramfs"
rm -r "$root"
cd "$out/initramfs"
cat >init <<'END'
#!/busybox sh
/busybox --install -s /bin
mount -t devtmpfs dev /dev
for module in virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci virtio_blk \
	failover net_failover virtio_net overlay veth; do
	insmod /$module.ko
done
until [ -b /dev/vda ]; do sleep 0.2; done
mount -t ext4 /dev/vda /new && mount --move /dev /new/dev && exec switch_root /new /init
END
chmod +x init
find . | busybox cpio -o -H newc >../initrd
