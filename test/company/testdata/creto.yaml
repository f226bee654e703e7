# The company's set-up file. The test fills in the addresses and the teams.
url: {{.URL}}
hosts: [{{.Hosts}}]
tls: {cert_file: tls.crt, key_file: tls.key}
sign_in: {issuer: "{{.Issuer}}", client_id: "{{.ClientID}}", client_secret_file: oidc.secret, scim_token_file: scim.token}
mail: {smtp: "{{.SMTP}}", from: creto@example.com}
admins: [platform-lead@example.com]
two_admins: false
prices: prices.json
providers:
  - name: anthropic
    provider: anthropic
    url: {{.Anthropic}}
    key_file: anthropic.key
    guardrail: {name: dlp, url: "{{.Guardrail}}", timeout: 1m}
  - name: openai
    provider: openai
    url: {{.OpenAI}}
    key_file: openai.key
    guardrail: {name: dlp, url: "{{.Guardrail}}", timeout: 1m}
label_repositories: true
mcp_servers:
  - {name: wiki, url: "{{.Wiki}}", key_file: wiki.key}
archive: file://{{.Archive}}
backups: file://{{.Backups}}
roles: {auditor: [audit], finance: [fin, controlling], investigator: [secops, incidents]}
retention: {arguments: 400d}
drain: {delay: 0s} # the load balancer retries a refused connection

# A member's budget is a rolling window, so that the end of a month cannot reset it in mid-story.
teams:
{{- range .Teams}}
  - {name: {{.}}, group: {{.}}, budget: 5000USD/month, member_budget: 5USD/7d, supervision: enforce}
{{- end}}

node:
  console: {oidc: [{scopes: [profile, email, groups]}]}
  # The hosts share one clock. A small error leaves a busy machine more time to certify it.
  time: {max_error: 1ms}
  # A test machine may have little disk, and a TMPDIR that is too long for a socket.
  disk: {min_free_percent: -1, ballast_bytes: -1}
  listen: {admin: "unix:/proc/self/cwd/admin.sock"}
  # The stories do not wait a minute for a mail, or ten seconds for a new node's vote.
  alerts: {after: 2s}
  membership: {stabilization: 1s}
