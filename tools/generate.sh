#!/usr/bin/env bash
# generate.sh [--check]: lints proto/ and writes its Go beside the sources, or with --check only
# says which files are not what their source says. Needs no network beyond the Go module proxy
# and no buf registry: buf/validate comes from the module cache.
set -euo pipefail
cd "$(dirname "$0")/.."

mkdir -p bin/tools
go -C tools mod download github.com/bufbuild/protovalidate
validate=$(go -C tools list -m -f '{{.Dir}}' github.com/bufbuild/protovalidate)/proto/protovalidate
go build -C tools -o ../bin/tools/protos ./protos
go build -o bin/tools/ $(go list tool | grep /protoc-gen-)

if [[ ${1:-} == --check ]]; then
	exec bin/tools/protos -check proto "$validate"
fi

# The module cache is read-only; a copy keeps buf's workspace inside the repository and removable.
deps=proto/.deps/protovalidate/buf/validate
mkdir -p "$deps"
install -m 644 "$validate/buf/validate/validate.proto" "$deps/"
go build -C tools -o ../bin/tools/buf github.com/bufbuild/buf/cmd/buf
(cd proto && ../bin/tools/buf lint --path creto)
bin/tools/protos proto "$validate"
