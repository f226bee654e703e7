#!/usr/bin/env bash
# install.sh DIR: installs DIR/env/bin/llama-server and DIR/model.gguf, unless they are up to date.
set -euo pipefail
dir=${1:?usage: install.sh DIR}
here=$(dirname "$0")

version=$(cat "$0" "$here/convert.py" "$here/requirements.txt" | cksum)
[[ -f $dir/ready && $(<"$dir/ready") == "$version" ]] && exit
if ! command -v micromamba >/dev/null; then
	echo "install.sh: micromamba is not on the PATH; it is needed to install llama.cpp" >&2
	exit 1
fi

rm -rf "$dir/ready" "$dir/env"
mkdir -p "$dir"
micromamba create --quiet --yes --prefix "$dir/env" --override-channels --channel conda-forge \
	'llama.cpp=9222=cpu*'

packages=$(mktemp -d)
trap 'rm -rf "$packages"' EXIT
PIP_ROOT_USER_ACTION=ignore python3 -m pip install --quiet --disable-pip-version-check \
	--no-deps --no-compile --only-binary :all: --target "$packages" -r "$here/requirements.txt"
PYTHONPATH=$packages HF_HUB_DISABLE_TELEMETRY=1 HF_HUB_DISABLE_PROGRESS_BARS=1 \
	python3 -S -B "$here/convert.py" "$dir/model.gguf"
echo "$version" >"$dir/ready"
