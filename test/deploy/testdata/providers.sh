# Gives the workstation what the deployment guide assumes: a name with a certificate, an identity
# provider, a model provider and Claude Code. The hosts reach both providers through SSH tunnels.
mv tools ~
export PATH=~/tools/bin:$PATH BROWSER=~/tools/test/internal/idp/testdata/idp.mjs
export IDP_URL=http://127.0.0.1:8080 IDP_USER=ada IDP_SITE=creto.example.org CRETO_CREDENTIAL_STORE=file
HOSTS=(192.0.2.11 192.0.2.12 192.0.2.13)
sudo dpkg -i creto_*.deb
creto() { # a login would wait for a browser that has failed
	if [[ $1 == login ]]; then timeout 90 creto "$@"; else command creto "$@"; fi
}
register_redirect() { "$BROWSER" redirect "$(grep -o 'https://.*/callback' first-run.txt)"; }

printf '%s creto.example.org\n' "${HOSTS[@]}" | sudo tee -a /etc/hosts
echo multi on | sudo tee /etc/host.conf
new_certificate() {
	openssl req -config /dev/null -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 \
		-subj "/CN=$1" -addext subjectAltName=DNS:creto.example.org -keyout "$1.key" -out "$1.crt"
}
new_certificate tls
export SSL_CERT_FILE=$PWD/tls.crt NODE_EXTRA_CA_CERTS=$PWD/tls.crt

"$BROWSER" serve --port 8080 >~/idp.log 2>&1 &
echo provider-key >~/valid-keys
node provider.js ~/valid-keys &
for host in 192.0.2.1{1,2,3}; do
	ssh -fN -o ExitOnForwardFailure=yes -R 8080:127.0.0.1:8080 -R 8081:127.0.0.1:8081 "$host"
done
until grep -q "$IDP_URL" ~/idp.log; do jobs %1 | grep -q Running && sleep 0.2 || { cat ~/idp.log; exit 1; }; done
until curl -so /dev/null http://127.0.0.1:8081; do sleep 0.2; done
"$BROWSER" user ada engineering

echo creto-secret >oidc.secret
echo provider-key >anthropic.key
echo '{"small": {"litellm_provider": "anthropic", "mode": "chat", "max_input_tokens": 8000, "max_output_tokens": 100,
  "input_cost_per_token": 1e-03, "output_cost_per_token": 5e-03}}' >prices.json
sed -i "s|https://login.example.org|$IDP_URL|; s|https://api.anthropic.com|http://127.0.0.1:8081|; s|^prices: .*|prices: prices.json|" creto.yaml
cat >>creto.yaml <<'YAML'
drain: {delay: 0s}
node:
  console: {oidc: [{scopes: [profile, email, groups]}]}
  time: {max_error: 100ms}
YAML

cat >~/tools/bin/claude <<'SH'
#!/bin/sh
test "$1" = --version && exit # creto run asks before it installs the hook
exec curl -sS --fail-with-body --cacert "$SSL_CERT_FILE" "$ANTHROPIC_BASE_URL/v1/messages" \
  -H "Authorization: Bearer $ANTHROPIC_AUTH_TOKEN" -H 'anthropic-version: 2023-06-01' -H 'content-type: application/json' \
  -d '{"model": "small", "max_tokens": 16, "messages": [{"role": "user", "content": "Say hello."}]}'
SH
chmod +x ~/tools/bin/claude

