# The set-up file of TestProxies. The nodes reach 192.0.2.50 through the forward proxy.
url: https://localhost
hosts: [192.0.2.11, 192.0.2.12, 192.0.2.13]
sign_in: {issuer: "ISSUER", client_id: "CLIENT", client_secret_file: oidc.secret, scim_token_file: scim.token}
admins: [platform-lead@example.com]
two_admins: false
backups: none
prices: prices.json
providers:
  - {name: openai, provider: openai, url: "https://192.0.2.50:8001/v1", key_file: openai.key}
  - name: anthropic
    provider: anthropic
    url: https://192.0.2.50:8002/v1
    key_file: anthropic.key
    guardrail: {name: dlp, url: "https://192.0.2.50:8003", timeout: 1m}
mcp_servers:
  - {name: wiki, url: "https://192.0.2.50:8004/mcp", key_file: wiki.key}
teams:
  - {name: engineering, group: engineering, budget: 5000USD/month, member_budget: 500USD/7d}
node:
  console: {oidc: [{scopes: [profile, email, groups]}]}
  time: {max_error: 1ms}
  disk: {min_free_percent: -1, ballast_bytes: -1}
  listen: {admin: "unix:/proc/self/cwd/admin.sock"}
