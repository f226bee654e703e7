# Runs after the guide's section "Sign in", in which ada has signed in with a browser.

# as NAME COMMAND... runs a command on an engineer's laptop.
as() {
	laptop env ENGINEER="$1" XDG_CONFIG_HOME="$PWD/laptops/$1" XDG_STATE_HOME="$PWD/laptops/$1" "${@:2}"
}
# fails CODE TEXT COMMAND... checks a command's exit code and output.
fails() {
	local code=0
	"${@:3}" >output 2>&1 || code=$?
	cat output
	test "$code" -eq "$1" && grep -qF -- "$2" output
}
# logged TEXT checks the node's log, without its escapes.
logged() { tr -d '\\' <node.log | grep -F -- "$1"; }
# configure SCRIPT edits node.yaml with sed, and restarts the node.
configure() {
	sed -i "$1" cluster/node1/node.yaml
	kill $NODE && wait $NODE
	start
}
login() { as "$1" creto login "$URL"; }
login_device() {
	: >device.log
	as "$1" creto login "$URL" --device >device.log 2>&1 &
	local pid=$! page code=0
	until page=$(grep -o "$ISSUER/device[^ ]*" device.log) || ! kill -0 $pid; do sleep 0.1; done
	[[ -z $page ]] || ENGINEER=$1 "$BROWSER" "$page" >/dev/null
	wait $pid || code=$?
	cat device.log
	return $code
}
login_file() { echo "laptops/$1/creto/login/login.json"; }
token() { jq -r .grant.token "$(login_file "$1")"; }
# expire NAME makes the engineer's next command refresh their token.
expire() { sed -i -E 's/"(issued|expires)": "[0-9]{4}/"\1": "2001/' "$(login_file "$1")"; }
call() { as "$1" creto run -- claude -p 'Say hello.'; }
# console NAME signs in to the console, and prints the page.
console() { rm -f "$1.cookies" && ENGINEER=$1 COOKIES=$1.cookies "$BROWSER" "$URL/console/oidc/$CRETO_TENANT/signin" | sed 's/&#34;/"/g'; }
# ask NAME prints a new request of the engineer's agent.
ask() { as "$1" creto approval request pay "invoice:$RANDOM" -q; }
# ballot NAME REQUEST prints the form value that the engineer's console session needs for a vote.
ballot() {
	curl -fsS --cookie "$1.cookies" "$URL/console/t/$CRETO_TENANT/approvals/$2" | sed -n 's/.*name="ballot" value="\([^"]*\)".*/\1/p' | tail -n 1 | grep .
}
# vote NAME BALLOT approves a request in the console, and succeeds if that has decided it.
vote() {
	local request=${2%%.*}
	curl -sS --cookie "$1.cookies" "$URL/console/t/$CRETO_TENANT/approvals/$request/decide" -d choice=approve -d "ballot=$2" -o /dev/null
	use admin creto approval show "$request" -o json | jq -e '.state == "approved"'
}
claim() { as "$1" creto approval claim "$2"; }

# Both flows sign in and refresh.
login ada
login_device bob
for name in ada bob; do
	old=$(token $name)
	expire $name
	call $name
	test "$(token $name)" != "$old"
done

# A group of the same name elsewhere grants nothing.
fails 2 'groups claim: "groups", scopes sent: "openid profile email offline_access"' login eve
logged 'sent no groups'

# A missing offline_access role is reported as such, in both flows.
for flow in login login_device; do
	fails 2 '"not_allowed": "Offline tokens not allowed' $flow joe
done
logged '"not_allowed": "Offline tokens not allowed'

# An unknown scope.
configure 's/scopes: \[profile/scopes: [groups, profile/'
fails 2 '(scopes sent: "openid groups profile email offline_access"); ask an operator to remove' login ada
console ada | grep '"invalid_scope".*scopes sent: "openid groups profile email"'
logged 'answered "invalid_scope"'
configure 's/scopes: \[groups, /scopes: [/'

# With a Group Membership mapper, the error shows the paths that arrived.
keycloak POST "/acme/clients/$CLIENT_ID/protocol-mappers/models" '{"name": "paths", "protocol": "openid-connect",
  "protocolMapper": "oidc-group-membership-mapper", "config": {"claim.name": "paths", "full.path": "true", "id.token.claim": "true"}}'
configure 's/^      scopes:.*/&\n      groups_claim: paths/'
fails 2 'the identity provider sent ["/other/engineering"]' login eve
console eve | grep -F 'the identity provider sent ["/other/engineering"]'
logged 'the identity provider sent ["/other/engineering"]'

# Roles need no mapper, although only the access token has them.
configure "s/groups_claim: paths/groups_claim: resource_access.$CLIENT_ID.roles/"
login ada
expire ada
call ada
configure '/groups_claim:/d'

# A wrong client secret signs nobody out.
echo wrong-secret >cluster/node1/keys/oidc-secret
expire bob
if call bob; then exit 1; fi
logged 'Invalid client'
printenv CLIENT_SECRET >cluster/node1/keys/oidc-secret
call bob

# Engineers approve each other's payments.
sed -i 's/budgets: \[50USD\/month\]/&, scope: ["inference.*", approval.request, approval.claim, pay]/' config/access.yaml
use admin creto apply -f config --yes
echo '@id("pay") @oversight("peers") forbid (principal, action == Action::"pay", resource);' >soft.cedar
echo '- {name: peers, min_assurance: session, steps: [{groups: [engineering], approve: 1, timeout: 1h}]}' >chains.yaml
use admin creto policy publish --soft soft.cedar --chains chains.yaml

# works NAME PEER checks that an engineer can call a model, vote and claim. It leaves them a token, a
# console session, the ballot $BALLOT of an open request, and the approved request $APPROVED.
works() {
	local name request
	for name in "$1" "$2"; do
		login "$name"
		console "$name" >/dev/null
	done
	call "$1"
	request=$(ask "$2")
	vote "$1" "$(ballot "$1" "$request")"
	request=$(ask "$1")
	vote "$2" "$(ballot "$2" "$request")"
	claim "$1" "$request"

	request=$(ask "$2")
	BALLOT=$(ballot "$1" "$request")
	APPROVED=$(ask "$1")
	vote "$2" "$(ballot "$2" "$APPROVED")"
}

# gone NAME TOKEN checks that what works has left an engineer no longer works.
gone() {
	local gateway
	gateway=$(jq -r .inference_url gateway.json)
	test "$(curl -sS -o /dev/null -w '%{http_code}' -H "Authorization: Bearer $2" "$gateway/models")" = 401
	if call "$1" || vote "$1" "$BALLOT" || claim "$1" "$APPROVED"; then exit 1; fi
	if laptop env CRETO_ADDR="$CRETO_ADDR" CRETO_CA="$CRETO_CA" CRETO_TENANT="$CRETO_TENANT" CRETO_TOKEN="$2" \
		creto approval claim "$APPROVED"; then exit 1; fi
	use admin creto approval show "$APPROVED" -o json | jq -e '.state == "approved"'
}

# SCIM deactivates an engineer whom Keycloak still accepts.
(umask 077 && head -c 32 /dev/urandom | base64 >cluster/node1/scim-token)
configure 's/^      scopes:.*/&\n      scim_token_file: scim-token/'
scim() {
	curl -sS --fail-with-body -X "$1" "$URL/scim/v2$2" -H "Authorization: Bearer $(cat cluster/node1/scim-token)" \
		-H 'Content-Type: application/scim+json' -d "$3"
}
set_active() {
	scim PATCH "/Users/$1" '{"schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"],
	  "Operations": [{"op": "replace", "path": "active", "value": '"$2"'}]}'
}
works bob ada
BOB=$(scim POST /Users '{"schemas": ["urn:ietf:params:scim:schemas:core:2.0:User"], "userName": "bob"}' | jq -r .id)
test "$BOB" = "$(as bob creto auth status -o json | jq -r .person)"
old=$(token bob)
set_active "$BOB" false
gone bob "$old"
fails 2 deactivated login_device bob
set_active "$BOB" true

# Keycloak refuses the refresh of a disabled user. The deactivation has ended bob's earlier tokens, so
# the refused login is his only one in use.
works bob ada
old=$(token bob)
keycloak PUT "$(user bob)" '{"enabled": false}'
expire bob
fails 2 'answered "invalid_grant"' call bob
gone bob "$old"

if grep -E "$CLIENT_SECRET|wrong-secret|eyJ|creto-(api|code|device|refresh)-" node.log; then exit 1; fi
