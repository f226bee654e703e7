# What drill.sh and faults.sh share: three nodes by the unit of deploy/systemd, a Prometheus that scrapes them by mutual TLS as
# deploy/prometheus says, a tenant that spends, and the commands of the pages, run as they stand there.
# shellcheck shell=bash disable=SC2034 # names of placeholders are used by fill

units() { # the commands of deploy/README.md, and the same unit under two other names
	install -m 0755 -d /var/lib/creto
	while IFS= read -r line; do
		# shellcheck disable=SC2086
		[[ $line == systemctl*enable* ]] || $line
	done <commands
	for n in 2 3; do
		sed "s#/var/lib/creto#/var/lib/creto$n#; s#StateDirectory=creto\$#StateDirectory=creto$n#" deploy/systemd/creto.service >/etc/systemd/system/creto$n.service
	done
	systemctl daemon-reload
}
directories() { # of a new cluster, with these flags of creto init; the second node's machine has the CA
	mkdir -p "$admin/work"
	creto init --dir "$admin/cluster" --cluster acme --plain "$@" \
		--node 127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403 --node 127.0.0.1:7410,127.0.0.1:7411,127.0.0.1:7412,127.0.0.1:7413 \
		--node 127.0.0.1:7420,127.0.0.1:7421,127.0.0.1:7422,127.0.0.1:7423 >/dev/null 2>&1
	for n in "" 2 3; do
		rm -rf /var/lib/creto$n
		cp -a "$admin/cluster/node${n:-1}" /var/lib/creto$n
	done
	cp -a "$admin/cluster/ca" /var/lib/creto2/ca
	chown -R creto:creto /var/lib/creto /var/lib/creto2 /var/lib/creto3
}
start() {
	systemctl start creto creto2 creto3
	ready creto creto2 creto3
	credentials
	know
}
watch() { # a Prometheus that knows nothing yet
	mkdir -p /etc/prometheus/creto
	cp deploy/prometheus/* /etc/prometheus/
	cp "$CRETO_CERT" "$CRETO_KEY" "$CRETO_CA" /etc/prometheus/creto/
	sed -i 's/_interval: 15s/_interval: 1s/; s/targets: .*/targets: ["127.0.0.1:7403", "127.0.0.1:7413", "127.0.0.1:7423"]/' /etc/prometheus/prometheus.yaml
	if [[ -n ${FOR:-} ]]; then sed -i "s/^        for: .*/        for: $FOR/" /etc/prometheus/creto.rules.yaml; fi
	rm -rf /run/prometheus
	prometheus --config.file=/etc/prometheus/prometheus.yaml --storage.tsdb.path=/run/prometheus --web.listen-address=127.0.0.1:9090 --web.enable-admin-api --log.level=error &
	prometheus=$!
	hold "Prometheus scrapes all three by mutual TLS" until_ up3
}
up3() { [[ $(promtool query instant http://127.0.0.1:9090 'sum(up{job="creto"})') == *"=> 3 "* ]]; }
tenant() {
	creto tenant create --strict-time=false --dir "$admin/tenant" --plain -o json >"$admin/tenant.json" 2>/dev/null
	CRETO_TENANT=$(python3 -c 'import json,sys; print(json.load(sys.stdin)["tenant"])' <"$admin/tenant.json")
	export CRETO_TENANT CRETO_AUTHORITY=$admin/tenant/authority.key CRETO_TOKEN_FILE=$admin/tenant/read-token
	# Drills move the clock beyond the first token's expiry.
	creto token create --role tenant-admin --ttl 87600h --out "$admin/tenant/drill-token" >/dev/null
	creto token revoke "$CRETO_TOKEN_FILE" >/dev/null
	mv "$admin/tenant/drill-token" "$CRETO_TOKEN_FILE"
	creto ledger trust --out "$admin/trust.txt" >/dev/null 2>&1
	creto identity create --type service --out "$admin/service.key" --plain -o json >"$admin/service.json"
	service=$(python3 -c 'import json,sys; print(json.load(sys.stdin)["id"])' <"$admin/service.json")
	hold "usage is recorded" until_ spend
}
spend() { creto usage add --as "$admin/service.key" --account "$CRETO_TENANT" tokens=1; }

fill() { # a command of a page, with what its placeholders stand for here
	local text=$1
	text=${text//CA-NODE:7401/127.0.0.1:7411}
	text=${text//ADDRESS:7400/127.0.0.1:7430}
	for name in NODE DIR CA NEW INDEX TENANT HOLD PID PROBLEM; do
		if [[ -n ${!name:-} ]]; then text=$(sed "s#\b$name\b#${!name}#g" <<<"$text"); fi
	done
	[[ $text == systemctl* || $text == journalctl* ]] && text=$(sed "s#\bcreto\b#$UNIT#" <<<"$text")
	echo "$text"
}
# The node that a page is about, and what its words stand for.
about() { UNIT=$1 NODE=$2 DIR=/var/lib/$1; }
ran() { # PAGE COMMAND...: these were run
	local page=$1
	shift
	printf "$page\t%s\n" "$@" >>ran
}
page() { # CODE PAGE PREFIX [ARGS]: runs a command of a page, and wants its exit code
	local want=$1 page=$2 span text code out
	if ! span=$(python3 /mnt/span.py "$2" "$3" 2>&1); then
		hold "$span" false
		return
	fi
	ran "$2" "$span"
	text=$(fill "$span")
	shift 3
	[[ -z ${kept:-} ]] || echo "  $page.md: $span"
	echo "\$ $text${*:+ $*}"
	out=$(set +o pipefail; cd "$admin/work" && eval "$text $*" 2>&1) # as in the shell of an operator
	code=$?
	[[ -z $out ]] || head -n 6 <<<"$out" | cut -c1-160 | sed 's/^/    /'
	((code == want)) || hold "exit code $want (it was $code)" false
}
write() { creto cluster token --role voter --ttl 1h -q; }
ready() { for u in "$@"; do hold "$u is ready" until_ is "$u" StatusText ready; done; }

replace() { # UNIT PEER METRICS: a machine is gone, disk and all; the page replace-a-node puts a new node, on new ports, where it was
	local old text
	old=$(cat "$ids/$1")
	systemctl stop "$1"
	! mountpoint -q "/var/lib/$1" || umount "/var/lib/$1"
	mv "/var/lib/$1" "$admin/old"
	about "$1" "$old"
	CRETO_ADDR=$(sed "s/${2%0}1,\?//; s/,$//" <<<"$CRETO_ADDR")
	cp "$CRETO_CA" "$admin/work/bundle.pem"
	page 0 replace-a-node "creto cluster status"
	page 0 replace-a-node "creto cluster token"
	text=$(python3 span.py replace-a-node "creto cluster join --addr")
	ran replace-a-node "$text" "creto cluster join" "creto debug bundle" # the last two are the first words of other commands
	text=$(fill "$text")
	text=${text//\/var\/lib\/creto/$DIR}
	text=${text/--listen-peer …/--listen-peer 127.0.0.1:7430}
	text=${text/--listen-grpc …/--listen-grpc 127.0.0.1:7431 --listen-read 127.0.0.1:7432 --listen-metrics $3}
	echo "\$ $text"
	NEW=$(cd "$admin/work" && eval "$text -q" 2>"$admin/join.err")
	sed 's/^/    /' "$admin/join.err"
	printf 'time:\n  max_error: 100ms\n' >>"$DIR/node.yaml"
	chown -R creto:creto "$DIR"
	hold "the address of the dead node is refused, while that is a member" bash -c "creto cluster add $NEW $2 2>&1 | grep -q 'already uses address $2'"
	page 0 replace-a-node "creto cluster add"
	page 0 replace-a-node "systemctl start creto"
	ready "$1"
	hold "it is promoted when it has been healthy for ten seconds" until_ promote
	ran replace-a-node "$(python3 span.py replace-a-node "creto cluster promote")"
	page 0 replace-a-node "creto cluster remove"
	hold "three voters, one may fail" until_ tolerates
}
promote() { (cd "$admin/work" && eval "$(fill "$(python3 /mnt/span.py replace-a-node "creto cluster promote")")"); }
tolerates() { [[ $(field failure_tolerance) == 1 ]]; }
