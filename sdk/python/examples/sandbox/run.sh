#!/bin/sh
# Runs the example in a new directory, which is the argument or a temporary one. See README.md.
set -eu
example=$(cd "$(dirname "$0")" && pwd)
dir=${1:-$(mktemp -d)/run}
mkdir "$dir"
cd "$dir"
cp "$example/node.yaml" .
export PYTHONUNBUFFERED=1

server= cluster= agent=
trap 'kill $server $cluster $agent 2>/dev/null || true; wait' EXIT
trap 'exit 130' INT TERM

# await PID COMMAND... waits until the command succeeds, and fails if the process exits first.
await() {
	pid=$1
	shift
	until "$@"; do
		kill -0 "$pid" 2>/dev/null || exit 1
		sleep 0.1
	done
}

sandbox_has_ended() {
	! creto sandbox list --state running -q | grep -qxF "$(cat sandbox-id)"
}

echo "== Start an API server and a cluster with a sandbox node in $PWD"
printf %s "$(openssl rand -hex 16)" >api-key
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=example \
	-addext subjectAltName=DNS:api.example.test,DNS:other.example.test \
	-keyout server.key -out server.pem 2>openssl.log
python3 "$example/server.py" >server.log &
server=$!
creto dev --sandbox --sandbox-config node.yaml --prices "$example/prices.yaml" \
	--port 0 --ready ready.json >dev.log &
cluster=$!
await $cluster test -s ready.json
eval "$(creto env --ready ready.json)"
cp "$CRETO_TRUST" trust.txt
creto policy publish --hard "$example/policy.cedar"
creto agent create bot --budget 5USD/day -q

echo "== Run the agent"
python3 "$example/agent.py" &
agent=$!
await $agent test -s sandbox-id
echo "the server received: $(cat server.log)"

echo "== Press Enter to revoke the agent"
read -r _ || true
creto agent revoke bot >revoke.log # the agent prints at the same moment
wait $agent
agent=

echo "== Download the evidence and stop the cluster"
await $cluster sandbox_has_ended
creto sandbox evidence "$(cat sandbox-id)" --out bot.creto-sandbox
kill $cluster
wait $cluster
cluster=

echo "== Verify the receipt and the cost offline"
creto verify bot.creto-sandbox --trust trust.txt
