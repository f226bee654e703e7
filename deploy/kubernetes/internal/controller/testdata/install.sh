#!/usr/bin/env bash
# install.sh DIR: installs Kubernetes' servers, kubectl and etcd in DIR/bin, unless they are up to date.
set -euo pipefail
dir=${1:?usage: install.sh DIR}
version=1.34.3

compgen -G "$dir/conda-meta/kubernetes-client-$version-*.json" >/dev/null && exit
if ! command -v micromamba >/dev/null; then
	echo "install.sh: micromamba is not on the PATH; it is needed to install Kubernetes" >&2
	exit 1
fi
micromamba create --quiet --yes --prefix "$dir" --override-channels --channel conda-forge \
	"kubernetes-server=$version" "kubernetes-client=$version" etcd=3.4.16
