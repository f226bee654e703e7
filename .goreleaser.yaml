# deploy/packages/build.sh stages the files in bin/package and sets the variables used here.
# Run `make package` or `make release`.
version: 2
project_name: creto
dist: bin/package/goreleaser

snapshot:
  version_template: '{{ trimprefix .Env.VERSION "v" }}'

# GoReleaser cannot take its targets from a variable, so each platform has a build that can be skipped.
builds:
  - &creto
    id: linux-amd64
    targets: [linux_amd64]
    skip: '{{ not (contains .Env.PLATFORMS "linux/amd64") }}'
    main: ./cmd/creto
    binary: creto
    env: [CGO_ENABLED=0]
    # The version comes from the linker flags, because Go records none in a git worktree.
    flags: [-trimpath, -buildvcs=false]
    ldflags: ["{{ .Env.CRETO_LDFLAGS }}"]
    mod_timestamp: "{{ .Env.SOURCE_DATE_EPOCH }}"
  - <<: *creto
    id: linux-arm64
    targets: [linux_arm64]
    skip: '{{ not (contains .Env.PLATFORMS "linux/arm64") }}'
  - <<: *creto
    id: darwin-amd64
    targets: [darwin_amd64]
    skip: '{{ not (contains .Env.PLATFORMS "darwin/amd64") }}'
  - <<: *creto
    id: darwin-arm64
    targets: [darwin_arm64]
    skip: '{{ not (contains .Env.PLATFORMS "darwin/arm64") }}'
  - <<: *creto
    id: windows-amd64
    targets: [windows_amd64]
    skip: '{{ not (contains .Env.PLATFORMS "windows/amd64") }}'
  - <<: *creto
    id: windows-arm64
    targets: [windows_arm64]
    skip: '{{ not (contains .Env.PLATFORMS "windows/arm64") }}'
  - &init
    <<: *creto
    id: init-amd64
    main: ./cmd/creto-sandbox-init
    binary: creto-sandbox-init
    ldflags: [-s -w]
  - <<: *init
    id: init-arm64
    targets: [linux_arm64]
    skip: '{{ not (contains .Env.PLATFORMS "linux/arm64") }}'

archives:
  - name_template: "creto_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    formats: [tar.gz]
    format_overrides:
      - {goos: windows, formats: [zip]}
    allow_different_binary_count: true
    builds_info: {owner: root, group: root, mode: 0755}
    files:
      - {src: bin/package/LICENSE, dst: LICENSE, info: &root {owner: root, group: root}}
      - {src: "bin/package/notices/{{ .Os }}_{{ .Arch }}", dst: THIRD_PARTY_NOTICES, info: *root}
      - {src: bin/package/share, dst: ., info: *root}

nfpms:
  - formats: [deb, rpm]
    file_name_template: "creto_{{ .Version }}_{{ .Arch }}"
    description: |-
      Tamper-evident ledger for AI agents
      Creto records what each agent used and on whose behalf, enforces budgets,
      holds risky actions for human approval and runs commands in sandboxes.
    maintainer: The Creto authors
    license: Apache-2.0
    section: admin
    priority: optional
    mtime: "{{ .Env.SOURCE_DATE }}"
    recommends: [ca-certificates, tzdata]
    overrides:
      deb: {dependencies: [passwd]}
      rpm: {dependencies: [/usr/sbin/useradd, tar]}
    rpm:
      buildhost: localhost
      compression: zstd
    scripts:
      postinstall: deploy/packages/postinstall.sh
      preremove: deploy/packages/preremove.sh
      postremove: deploy/packages/postremove.sh
    contents:
      - {src: bin/package/units/*.service, dst: /usr/lib/systemd/system/}
      - {dst: /usr/share/creto, type: dir}
      - {src: bin/package/share/prometheus, dst: /usr/share/creto/prometheus, type: tree}
      - {src: bin/package/share/grafana, dst: /usr/share/creto/grafana, type: tree}
      - {src: bin/package/share/proto, dst: /usr/share/creto/proto, type: tree}
      - {src: bin/package/share/verify.html, dst: /usr/share/creto/verify.html}
      - {src: bin/package/share/docs, dst: /usr/share/doc/creto, type: tree}
      - {src: bin/package/share/CHANGELOG.md, dst: /usr/share/doc/creto/CHANGELOG.md}
      # Minimal systems drop /usr/share/doc, so the notices are elsewhere.
      - {src: bin/package/LICENSE, dst: /usr/share/creto/LICENSE}
      - {src: "bin/package/notices/{{ .Os }}_{{ .Arch }}", dst: /usr/share/creto/THIRD_PARTY_NOTICES}
      - {src: bin/package/LICENSE, dst: /usr/share/doc/creto/copyright, packager: deb}
      - {src: bin/package/completions/creto.bash, dst: /usr/share/bash-completion/completions/creto}
      - {src: bin/package/completions/creto.fish, dst: /usr/share/fish/vendor_completions.d/creto.fish}
      - {src: bin/package/completions/creto.zsh, dst: /usr/share/zsh/vendor-completions/_creto, packager: deb}
      - {src: bin/package/completions/creto.zsh, dst: /usr/share/zsh/site-functions/_creto, packager: rpm}
      - {src: bin/package/needrestart.conf, dst: /etc/needrestart/conf.d/creto.conf, type: config, packager: deb}

# build.sh writes one checksum file for the whole release.
checksum: {disable: true}
changelog: {disable: true}
release: {disable: true}
