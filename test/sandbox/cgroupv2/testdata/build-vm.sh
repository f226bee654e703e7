#!/usr/bin/env bash
# build-vm.sh OUT KERNEL_DIR BIN_DIR TEST_BINARY: writes OUT/initrd and OUT/disk, for a machine that
# runs the test binary and powers off. Run it in the test's directory.
set -euo pipefail
out=$1 kernel=$2 bin=$3 test=$4
root=$out/root

# add PROGRAM DESTINATION copies a program and its shared libraries.
add() {
	install -D "$1" "$root$2"
	for library in $(ldd "$1" 2>/dev/null | grep -o '/[^ ]*' || true); do
		[[ -e $root$library ]] || install -D "$library" "$root$library"
	done
}

mkdir -p "$root"/{dev,etc/creto,etc/systemd/system,proc,run,sys,tmp,var/lib,usr/local/bin/tools}
add /lib/systemd/systemd /sbin/init
add /usr/bin/python3 /usr/bin/python3 # sandboxtest checks for it
for program in busybox systemctl unshare; do add "$(command -v $program)" /usr/bin/$program; done
for applet in mount poweroff sh umount; do ln -s busybox "$root/usr/bin/$applet"; done
for program in creto creto-sandbox-init tools/runsc; do add "$bin/$program" /usr/local/bin/$program; done
[[ ! -d $bin/tools/gvisor-bin ]] || cp -rL "$bin/tools/gvisor-bin" "$root/usr/local/bin/tools"
add "$test" /usr/local/bin/cgroupv2.test
echo 'root:x:0:0::/root:/usr/bin/sh' >"$root/etc/passwd"
echo '127.0.0.1 localhost' >"$root/etc/hosts"
printf '%032d\n' 1 >"$root/etc/machine-id"

units=$root/etc/systemd/system
cp ../../../deploy/systemd/creto-sandbox-node.service "$units"
printf '[Unit]\nDefaultDependencies=no\n' >"$units/sysinit.target"
mkdir "$units/creto-sandbox-node.service.d"
printf '[Service]\nMemoryMax=1G\nStandardOutput=tty\n' >"$units/creto-sandbox-node.service.d/test.conf"
cat >"$units/test.service" <<'UNIT'
[Service]
Environment=CRETO_TEST_IN_VM=1 CRETO_LANE=long CRETO_REQUIRE_ALL=1 CRETO_BIN=/usr/local/bin/creto GOGC=400
# The machine has only loopback, and the node's unit must share it with the cluster.
Environment=CRETO_TEST_NETNS=1
ExecStart=/usr/local/bin/cgroupv2.test -test.v
ExecStopPost=/usr/bin/poweroff -f
StandardOutput=tty
TasksMax=infinity
UNIT
mkfs.ext4 -q -d "$root" "$out/disk" 8G

mkdir -p "$out"/initramfs/{bin,dev,new}
cp "$root/usr/bin/busybox" "$kernel"/*.ko "$out/initramfs"
cd "$out/initramfs"
cat >init <<'INIT'
#!/busybox sh
/busybox --install -s /bin
mount -t devtmpfs dev /dev
for module in virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci virtio_blk overlay; do
	insmod /$module.ko
done
until [ -b /dev/vda ]; do sleep 0.2; done
mount -t ext4 /dev/vda /new && mount --move /dev /new/dev && exec switch_root /new /sbin/init
INIT
chmod +x init
find . | busybox cpio -o -H newc >../initrd
