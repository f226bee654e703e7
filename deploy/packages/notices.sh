#!/usr/bin/env bash
# notices.sh OS/ARCH: prints the license notices of the third-party code in that platform's programs.
# It fails if a module has no license file.
set -euo pipefail
cd "$(dirname "$0")/../.."
platform=${1:?usage: notices.sh OS/ARCH}
export LC_ALL=C
shopt -s nullglob nocaseglob

notice() { # title, file
	printf '\n%s\n%s\n%s\n\n' "$rule" "$1" "$rule"
	cat "$2"
}
rule=$(printf '%079d' 0 | tr 0 =)

# license_files prints the notices of each package's directory and of its parents in the module.
license_files() {
	local module root dir file found
	while IFS=$'\t' read -r module root dir; do
		found=
		while :; do
			for file in "$dir"/{licen[cs]e,copying,notice,patents}*; do
				[[ -f $file && $file != *.go ]] || continue
				printf '%s\t%s\t%s\n' "$module" "${file#"$root"/}" "$file"
				found=1
			done
			[[ $dir == "$root" ]] && break
			dir=${dir%/*}
		done
		if [[ -z $found ]]; then
			echo "notices.sh: $module has no license file" >&2
			return 1
		fi
	done
}

format=$'{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}\t{{.Dir}}\t{{$.Dir}}{{end}}{{end}}'
files=$(GOOS=${platform%/*} GOARCH=${platform#*/} go list -buildvcs=false -deps -f "$format" \
	./cmd/creto ./cmd/creto-sandbox-init | license_files | sort -u)

echo "Creto includes the following third-party software. The source of each Go module is available"
echo "with \`go mod download MODULE@VERSION\`."
# Distributions move Go's own LICENSE file. The golang.org/x modules have the same text.
notice "Go standard library" "$(go list -m -f '{{.Dir}}' golang.org/x/mod)/LICENSE"
notice htmx console/static/htmx.LICENSE.txt
while IFS=$'\t' read -r module name file; do
	notice "$module: $name" "$file"
done <<<"$files"
