#!/usr/bin/env bash
# Lints proto/ and generates the Go API, both OpenAPI documents, and the gRPC and node.yaml
# references. It uses the Go module proxy but no buf registry.
#
#   --check    write nothing; fail if a generated file is out of date
#   --no-lint  skip buf, which takes minutes to build
set -euo pipefail
cd "$(dirname "$0")/.."

mode=${1:-}
if [[ ! $mode =~ ^(--check|--no-lint)?$ ]]; then
	echo "usage: $0 [--check | --no-lint]" >&2
	exit 2
fi

mkdir -p bin/tools
# This module has no Go packages, so `go mod tidy` would remove a pin in go.mod.
protovalidate=github.com/bufbuild/protovalidate@v1.2.2
go -C tools mod download $protovalidate
validate=$(go -C tools list -m -f '{{.Dir}}' $protovalidate)
go build -C tools -ldflags=-s -o ../bin/tools/ ./protos ./openapi3 ./nodeconfig
tools/pinned.sh go . $(go list tool | grep /protoc-gen- | sort)

# emit FILE COMMAND... writes the command's output to FILE, or compares them with --check.
emit() {
	local file=$1 output
	output=$("${@:2}")
	if [[ $mode != --check ]]; then
		printf '%s\n' "$output" >"$file"
	elif ! cmp -s "$file" - <<<"$output"; then
		echo "$file is out of date; run make generate" >&2
		exit 1
	fi
}

# With this unchanged copy, users compile the API with protoc alone.
emit proto/buf/validate/validate.proto cat "$validate/proto/protovalidate/buf/validate/validate.proto"
emit proto/buf/validate/LICENSE cat "$validate/LICENSE"

if [[ -z $mode ]]; then
	tools/pinned.sh go tools github.com/bufbuild/buf/cmd/buf
	(cd proto && ../bin/tools/buf lint --path creto)
fi

if [[ $mode == --check ]]; then
	bin/tools/protos -check proto
else
	bin/tools/protos proto
fi
rest=server/rest
emit $rest/openapi3.json bin/tools/openapi3 proto/creto/v1/openapi.swagger.json $rest/openapi3.overlay.yaml
emit docs/reference/node-config.md bin/tools/nodeconfig server/datadir/config.go
