# The cluster of TestExports. The test fills in the variables.
url: https://creto.test
hosts: [$HOST]
sign_in: {issuer: $MOCKS/provider, client_id: creto, client_secret_file: secret}
admins: [ada]
prices: prices.json
providers: [{name: small, url: $MOCKS/v1, key_file: secret, search_tokens: 100}]
roles: {auditor: [audit]}
teams:
  - name: engineering
    group: engineering
    budget: 500USD/month
    member_budget: 50USD/7d
    supervision: enforce
    approvers: {groups: [leads]}
    workloads: [{name: release, owner: ada, issuer: $MOCKS/ci, subject: release}]
  - {name: design, group: design, own_login: true, supervision: enforce}
  - name: automation
    group: automation
    budget: 100USD/month
    sandboxes: [coder]
    workloads: [{name: fixer, owner: ada, issuer: $MOCKS/ci, subject: job}]
sandboxes:
  hosts: [box]
  templates:
    coder: {image: "registry.test/coder@sha256:1111111111111111111111111111111111111111111111111111111111111111", warm: 0}
archive: file://$DIR/archive
backups: file://$DIR/backups
node:
  plain_api: true
  listen: {admin: "off"}
  time: {max_error: 1ms}
  disk: {min_free_percent: -1, ballast_bytes: -1}
  raft_log: {file_bytes: 8388608}
