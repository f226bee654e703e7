# shellcheck shell=bash
# The steps that `make release` adds to `make package`. build.sh sources this file.

python=bin/clients/sdk/bin/python
node_modules=bin/typescript/node_modules

# check_release reports missing inputs before the long build starts.
check_release() {
	local tool
	[[ -n ${SIGNING_KEY:-} ]] ||
		fail "SIGNING_KEY is not set; create a key with \`ssh-keygen -t ed25519 -f FILE\` and pass SIGNING_KEY=FILE"
	need ssh-keygen "install the OpenSSH client"
	ssh-keygen -l -f "$SIGNING_KEY" >/dev/null 2>&1 || fail "SIGNING_KEY $SIGNING_KEY is not a readable SSH key"
	if [[ -n ${UPDATE_KEY:-} ]]; then
		[[ -f $UPDATE_KEY && -r $UPDATE_KEY ]] || fail "UPDATE_KEY $UPDATE_KEY is not a readable file; create one with \`creto update keygen\`"
		[[ $PLATFORMS == *linux/* ]] || fail "the update bundle needs a Linux platform in PLATFORMS"
	fi
	[[ -n $COMMIT ]] || fail "the source has no git history; release from a clone, or set VERSION and COMMIT"
	[[ ! -e .git || -z $(git status --porcelain) ]] ||
		fail "the checkout has uncommitted changes; commit or stash what \`git status\` lists"
	need npm "install Node.js 26 or later"
	for tool in ko syft helm; do
		need $tool "run \`make release-tools\` (needs micromamba), or install it yourself"
	done
	[[ -e ${python%/bin/python}/.ready && -e $node_modules/.ready ]] ||
		fail "the SDKs' build tools are missing; run \`make python-env typescript-env\`"
}

image() {
	local platform archs=()
	for platform in $PLATFORMS; do
		[[ $platform != linux/* ]] || archs+=("${platform#*/}")
	done
	((${#archs[@]})) || return 0
	go run ./cmd/releaseimage -o "$work/dist/creto_${VERSION#v}_image.tar" -staged "$work" \
		-version "${VERSION#v}" -commit "$COMMIT" "${archs[@]}"
}

# The prefix keeps the chart's name apart from the npm archive's.
chart() {
	helm package deploy/helm/creto --version "${VERSION#v}" --app-version "${VERSION#v}" --destination "$work" >/dev/null
	mv "$work/creto-${VERSION#v}.tgz" "$work/dist/creto-chart-${VERSION#v}.tgz"
}

# The SDKs have their own versions. They are built from copies, to leave out earlier build output.
sdks() {
	local root=$PWD dist=$PWD/$work/dist
	mkdir "$work"/{python,typescript}
	cp -R LICENSE sdk/python/{README.md,pyproject.toml,pytest_creto.py,creto,creto_verify} "$work/python"
	cp -R LICENSE sdk/typescript/{README.md,package.json,tsconfig.json,src} "$work/typescript"
	ln -s "$root/$node_modules" "$work/typescript/node_modules"
	quietly env -C "$work/python" "$root/$python" -c \
		'import sys; from setuptools import build_meta as b; out = sys.argv[1]; b.build_sdist(out); b.build_wheel(out)' "$dist"
	quietly env -C "$work/typescript" npm pack --offline --no-update-notifier --pack-destination "$dist"
	rm "$work/typescript/node_modules" # the go command warns about links to directories
}

# sboms lists the modules that the Go toolchain recorded in each platform's programs.
sboms() {
	local platform name
	for platform in $PLATFORMS; do
		name=${platform/\//_}
		mkdir -p "$work/sbom/$name"
		ln "$work"/goreleaser/*_"$name"_*/creto* "$work/sbom/$name"
		SYFT_CHECK_FOR_APP_UPDATE=false SYFT_GOLANG_SEARCH_LOCAL_MOD_CACHE_LICENSES=true \
			SYFT_GOLANG_LOCAL_MOD_CACHE_DIR=$(go env GOMODCACHE) \
			quietly syft scan "dir:$work/sbom/$name" --override-default-catalogers go-module-binary-cataloger \
			--source-name creto --source-version "$VERSION" --output "spdx-json=$work/dist/creto_${VERSION#v}_$name.spdx.json"
	done
}

# bundle signs what Linux nodes install. `creto update install` finds each binary by its name.
bundle() {
	local platform name prefix=creto_${VERSION#v}
	if [[ -z ${UPDATE_KEY:-} ]]; then
		echo "UPDATE_KEY is not set, so the release has no update bundle" >&2
		return
	fi
	mkdir "$work/bundle"
	for platform in $PLATFORMS; do
		name=${platform/\//_}
		[[ $platform != linux/* ]] || ln "$work"/goreleaser/*_"$name"_*/creto "$work/bundle/${prefix}_$name"
	done
	find "$work/dist" -type f \( -name '*_linux_*' -o -name '*.deb' -o -name '*.rpm' -o -name '*_image.tar' -o -name 'creto-chart-*' \) \
		-exec ln {} "$work/bundle" \;
	go run ./cmd/creto update create "$work"/bundle/* --version "$VERSION" --created "$SOURCE_DATE" \
		--signing-key "$UPDATE_KEY" --out "$work/dist/$prefix.creto-update" >/dev/null
}

checksums() (
	[[ $SIGNING_KEY == /* ]] || SIGNING_KEY=$PWD/$SIGNING_KEY
	cd "$work/dist"
	sha256sum -- * >../SHA256SUMS
	mv ../SHA256SUMS .
	ssh-keygen -q -Y sign -n creto-release -f "$SIGNING_KEY" SHA256SUMS
)

release() {
	cp "$work/share/verify.html" "$work/dist"
	sdks
	chart
	packages
	image
	sboms
	bundle
	checksums
}
