#!/usr/bin/env bash
# install.sh DIR: installs DIR/bin/gitea, unless it is up to date.
set -euo pipefail
dir=${1:?usage: install.sh DIR}
version=1.25.5

compgen -G "$dir/conda-meta/gitea-$version-*.json" >/dev/null && exit
if ! command -v micromamba >/dev/null; then
	echo "install.sh: micromamba is not on the PATH; it is needed to install gitea" >&2
	exit 1
fi
micromamba create --quiet --yes --prefix "$dir" --override-channels --channel conda-forge "gitea=$version"
