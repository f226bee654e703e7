#!/usr/bin/env bash
# install-kernel.sh DIR: unpacks Debian's cloud kernel into DIR, unless it is there.
set -euo pipefail
dir=${1:?usage: install-kernel.sh DIR}

[[ -e $dir/vmlinuz && -e $dir/veth.ko ]] && exit
mkdir -p "$dir"
cd "$dir"
download() {
	package=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ { print $2 }')
	apt-get -qq -o APT::Sandbox::User=root download "$package"
}
download || { apt-get -qq update && download; }
dpkg-deb -x "$package"_*.deb root
find root \( -name 'virtio*.ko' -o -name '*failover.ko' -o -name overlay.ko -o -name veth.ko \) -exec cp {} . \;
mv root/boot/vmlinuz-* vmlinuz
rm -r root ./*.deb
