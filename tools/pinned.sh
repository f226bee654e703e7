#!/usr/bin/env bash
# Installs pinned tools and packages once per version in ~/.cache/creto/pinned, and links them into
# this checkout's bin/. Run it from the repository root.
#
#   pinned.sh go MODULE_DIR PACKAGE...     programs that a go.mod pins, in bin/tools
#   pinned.sh go-install PACKAGE@VERSION   a program of another module, in bin/tools
#   pinned.sh npm DEST PACKAGE_DIR [FLAG]  DEST/node_modules, from a lock file
#   pinned.sh pip DEST REQUIREMENTS        a directory for PYTHONPATH
#   pinned.sh venv DEST REQUIREMENTS       a virtual environment, with its wheels in DEST/wheels
#   pinned.sh uv DEST REQUIREMENTS         a large virtual environment; needs bin/clients/uv
set -euo pipefail
cache=${XDG_CACHE_HOME:-$HOME/.cache}/creto/pinned
kind=${1:?usage: pinned.sh KIND ARGUMENT...}
shift

pip() { PIP_ROOT_USER_ACTION=ignore python3 -m pip --quiet --disable-pip-version-check "$@"; }

# describe prints everything that decides what is installed.
describe() {
	echo "$kind $*"
	case $kind in
	go) go env GOVERSION GOOS GOARCH && cat "$1/go.mod" ;;
	go-install) go env GOVERSION GOOS GOARCH ;;
	npm) node --version && cat "$2"/package*.json ;;
	pip | venv | uv) python3 -c 'import sys; print(sys.version, sys.base_prefix)' && cat "$2" ;;
	*) echo "pinned.sh: unknown kind \"$kind\"" >&2 && exit 2 ;;
	esac
}

fill() {
	case $kind in
	go) go build -C "$1" -buildvcs=false -ldflags='-s -w' -o "$dir/" "${@:2}" ;;
	go-install) GOBIN=$dir go install -ldflags='-s -w' "$1" ;;
	npm)
		cp "$2"/package*.json "$dir"
		(cd "$dir" && npm ci --silent --no-audit --no-fund "${@:3}")
		touch "$dir/node_modules/.ready"
		;;
	pip) pip install --no-deps --no-compile --only-binary :all: --target "$dir" -r "$2" ;;
	venv)
		python3 -m venv --without-pip "$dir"
		pip download --no-deps --only-binary :all: --dest "$dir/wheels" -r "$2"
		pip --python "$dir/bin/python" install --no-index --no-deps "$dir"/wheels/*.whl
		;;
	uv)
		python3 -m venv --without-pip "$dir"
		bin/clients/uv/bin/uv pip install --quiet --no-deps --no-build --python "$dir" -r "$2"
		;;
	esac
}

# link TARGET NAME makes NAME a symbolic link to TARGET.
link() {
	[[ $(readlink "$2") == "$1" ]] && return
	rm -rf "$2"
	mkdir -p "$(dirname "$2")"
	ln -s "$1" "$2"
}

key=$(describe "$@" | if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi)
dir=$cache/$kind-${key:0:16}
mkdir -p "$cache"
# A virtual environment cannot be moved, so it is filled in place. macOS has no flock command.
exec 9>"$dir.lock"
if command -v flock >/dev/null; then flock 9; fi
if [[ ! -e $dir/.ready ]]; then
	echo "installing $* in $dir"
	rm -rf "$dir"
	mkdir "$dir"
	fill "$@"
	touch "$dir/.ready"
fi

case $kind in
go | go-install)
	# These are files, not symbolic links, because users install them and sandboxes run them.
	mkdir -p bin/tools
	for program in "$dir"/*; do
		dest=bin/tools/${program##*/}
		cmp -s "$program" "$dest" || { rm -f "$dest" && cp "$program" "$dest"; }
	done
	;;
npm)
	link "$dir/node_modules" "$1/node_modules"
	cp "$2"/package*.json "$1"
	;;
*) link "$dir" "$1" ;;
esac
