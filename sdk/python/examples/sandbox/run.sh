#!/bin/sh
# Runs the example in a new directory, which is the argument or a temporary one. See README.md.
set -eu
example=$(cd "$(dirname "$0")" && pwd)
dir=${1:-$(mktemp -d)/run}
mkdir "$dir"
cd "$dir"
cp "$example/node.yaml" .
export PYTHONUNBUFFERED=1

server= cluster= node1= node2= agent=
trap 'kill $server $cluster $node1 $node2 $agent 2>/dev/null || true; wait' EXIT
trap 'exit 130' INT TERM

# await PIDS COMMAND... waits until the command succeeds, and fails if a process exits first.
await() {
	pids=$1
	shift
	until "$@"; do
		for pid in $pids; do
			kill -0 "$pid" 2>/dev/null || { echo "a process has exited; see the logs in $PWD" >&2; exit 1; }
		done
		sleep 0.1
	done
}

sandbox_has_ended() {
	! creto sandbox list --state running -q | grep -qxF "$(cat sandbox-id)"
}

both_nodes_are_warm() {
	creto sandbox template list -o json | jq -e '.. | objects | select(.nodes == 2 and .ready == 2)' >/dev/null
}

start_node() {
	: >"$1.log"
	creto sandbox-node --dir "$1" --config node.yaml 2>>"$1.log" &
}

echo "== Create a git repository in $PWD"
cp -R "$example/project" .
(
	cd project
	git init --quiet --initial-branch main
	git config user.name bot
	git config user.email bot@example.test
	git add ./*.py
	git commit --quiet -m 'Add slug'
	git gc --quiet
)

echo "== Start a package index, an API and a cluster with a strict tenant"
python3 -m pip download --quiet --disable-pip-version-check --dest wheels pytest
printf %s "$(openssl rand -hex 16)" >api-key
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=example \
	-addext subjectAltName=DNS:pypi.example.test,DNS:api.example.test,DNS:other.example.test \
	-keyout server.key -out server.pem 2>openssl.log
python3 "$example/server.py" >server.log &
server=$!
creto dev --prices "$example/prices.yaml" --port 0 --ready ready.json >dev.log &
cluster=$!
await $cluster test -s ready.json
eval "$(creto env --ready ready.json)"
cp "$CRETO_TRUST" trust.txt
creto policy publish --hard "$example/policy.cedar"
creto agent create bot --budget 5USD/day -q

echo "== Start two sandbox nodes, and kill one"
creto sandbox doctor
for name in node1 node2; do
	creto cluster token --role sandbox -q >join-token
	creto cluster join --role sandbox --addr "${CRETO_ADDR%%,*}" --join-token-file join-token --dir $name >join.log
done
start_node node1
node1=$!
start_node node2
node2=$!
creto sandbox template set python --image host --warm 2
await "$node1 $node2" both_nodes_are_warm
kill -KILL $node1
wait $node1 || true
node1=

echo "== Run the agent"
python3 "$example/agent.py" &
agent=$!
await $agent test -s sandbox-id
echo "the downloaded report: $(grep -o '<testsuite [^>]*>' result/report.xml)"
echo "the server received: $(cat server.log)"

echo "== Press Enter to revoke the agent"
read -r _ || true
creto agent revoke bot >revoke.log # the agent prints at the same moment
wait $agent
agent=

echo "== Download the evidence and stop the cluster"
await $cluster sandbox_has_ended
creto sandbox evidence "$(cat sandbox-id)" --out bot.creto-sandbox
start_node node1 # removes the mounts and cgroups that it left
node1=$!
await $node1 grep -q 'node registered' node1.log
kill $node1 $node2
wait $node1 $node2
node1= node2=
kill $cluster
wait $cluster
cluster=

echo "== Verify the receipt and the cost offline"
creto verify bot.creto-sandbox --trust trust.txt
