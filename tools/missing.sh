#!/usr/bin/env bash
# missing.sh: prints the Debian packages that the test gate uses and this machine lacks, on one line.
set -euo pipefail

missing=()
need() { # command, package
	command -v "$1" >/dev/null 2>&1 || missing+=("$2")
}
PATH=$PATH:/usr/sbin:/sbin
need git git
need git-lfs git-lfs
need make make
need gcc gcc
need bwrap bubblewrap
need socat socat
need runc runc
need containerd containerd
file=$(command -v busybox) && ! ldd "$file" >/dev/null 2>&1 || missing+=(busybox-static)
need ip iproute2
need nft nftables
need python3 python3
need chromium chromium
need promtool prometheus
need prometheus prometheus
need systemd-analyze systemd
need unshare util-linux
need nsenter util-linux
need pivot_root util-linux
need softhsm2-util softhsm2
need openssl openssl
need curl curl
need jq jq
need nginx nginx
need tinyproxy tinyproxy-bin
need rpm rpm
need skopeo skopeo
need ssh-keygen openssh-client
need perl perl
need mkfs.ext4 e2fsprogs
need pdftotext poppler-utils
need rsyslogd rsyslog
compgen -G '/usr/lib/*/rsyslog/lmnsd_gtls.so' >/dev/null || missing+=(rsyslog-gnutls)
[[ -e /lib/systemd/systemd ]] || missing+=(systemd)
[[ -e /usr/include/stdlib.h ]] || missing+=(libc6-dev)
[[ -e /usr/share/fonts/truetype/dejavu/DejaVuSans.ttf ]] || missing+=(fonts-dejavu-core)
[[ -e /usr/share/fonts/truetype/wqy/wqy-microhei.ttc ]] || missing+=(fonts-wqy-microhei)
[[ -e /usr/share/zoneinfo/Europe/Berlin ]] || missing+=(tzdata)
[[ -e /etc/ssl/certs/ca-certificates.crt ]] || missing+=(ca-certificates)

printf '%s\n' "${missing[@]-}" | sort -u | xargs
