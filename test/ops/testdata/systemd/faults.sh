#!/bin/bash
# Alerts that `make test` does not drill, one after the other, each on a new cluster of three nodes under systemd: the fault is made, the alert
# of the shipped rules fires in a Prometheus (whose `for` and interval alone are shorter), the commands of its page are run as they stand there,
# and it ends. Runs in a container of test/hosts. The file `wanted` has the alerts; each is a function here.
# shellcheck disable=SC2034,SC2329 # names of placeholders are used by fill; drills are called by the names in `wanted`
set -uo pipefail
admin=/srv/admin
patience=60
. /mnt/common.sh
. /mnt/runbook.sh

FOR=1s # of the rules
kept=1 # what is shown says which command of which page it is: TestKeptDrills holds it against the pages
all=(creto creto2 creto3)

# --- the frame of a drill

found() { # [FLAGS of creto init]: the directories of a new cluster
	unset CRETO_TENANT CRETO_AUTHORITY CRETO_TOKEN_FILE
	export CRETO_HEADS=$admin/heads
	nft flush ruleset
	[[ -z ${prometheus:-} ]] || { kill "$prometheus" && wait "$prometheus"; } 2>/dev/null
	systemctl stop "${all[@]}" 2>/dev/null
	rm -rf "$admin" /srv/outside /etc/systemd/system/creto*.service.d
	systemctl daemon-reload
	systemctl reset-failed 2>/dev/null
	directories "$@"
	for n in "${all[@]}"; do printf 'time:\n  max_error: 100ms\n' >>"/var/lib/$n/node.yaml"; done
}
go() { # the cluster runs, and a Prometheus watches it from now on
	local quietly=1
	start
	watch
	tenant
}
begin() { found "$@" && go; }
fault() { echo "  fault: $*"; }
mended() { echo "  mended: $*"; }
firing() { python3 /mnt/alert.py "$alert" >/run/said; }
used() { spend; firing; } # what is wrong shows when something is written
fires() { # [CONDITION]: also makes what the alert counts
	local from=$SECONDS
	hold "$alert fires" until_ "${1:-firing}"
	sed 's/^/      /' /run/said
	echo "      after $((SECONDS - from)) s"
}
rule() { sed -n "s/^$alert\t//p" rules; }
looks_back() { [[ $(rule) == *"["* ]]; }
forget() { # what was scraped until now: an expression that looks back on an hour then sees none of it, as if the hour were over
	curl -sf -X POST -G --data-urlencode 'match[]={job="creto"}' --data-urlencode "end=$(date +%s.%N)" http://127.0.0.1:9090/api/v1/admin/tsdb/delete_series ||
		hold "Prometheus forgets" false
}
value() { promtool query instant http://127.0.0.1:9090 "$1" | sed 's/.*=> \([0-9]*\) .*/\1/'; } # a whole number
seen() { [[ $(promtool query instant http://127.0.0.1:9090 'count(count_over_time(up{job="creto"}[1d]) > 3)') == *"=> 3 "* ]]; }
over() {
	local from=$SECONDS
	if looks_back; then
		forget
		echo "      (as if the time that its expression looks back on were over: what was scraped before is deleted)"
	fi
	until_ seen || hold "three nodes are scraped again" false
	hold "$alert is over" until_ eval '! firing'
	echo "      after $((SECONDS - from)) s"
}
restart() { # UNIT...: one after the other
	for u in "$@"; do
		systemctl restart "$u"
		until_ is "$u" StatusText ready || hold "$u is ready" false
	done
}
pid() { of "$1" MainPID; }
addr() { case $1 in creto) echo 127.0.0.1:7401 ;; creto2) echo 127.0.0.1:7411 ;; *) echo 127.0.0.1:7421 ;; esac }
drop_in() { # UNIT LINES: more of its [Service]
	mkdir -p "/etc/systemd/system/$1.service.d"
	printf '[Service]\n%s\n' "$2" >"/etc/systemd/system/$1.service.d/drill.conf"
	systemctl daemon-reload
}
block() { # MATCH: packets that are lost
	nft add table inet drill
	nft add chain inet drill out '{ type filter hook output priority 0; }'
	nft add rule inet drill out "$@" drop
}

# --- the drills

CretoNodeBehind() {
	local patience=600
	begin
	follows creto3
	fault "what the others write does not reach the third node: packets from and to its peer port are lost"
	block tcp dport 7420
	block tcp sport 7420
	# What comes during an entry of its tenant is in the next one: many tenants, and one call of each at a time, make many entries.
	local loads=()
	for i in {1..8}; do
		(
			creto tenant create --strict-time=false --dir "$admin/tenant$i" --plain -o json >"$admin/tenant$i.json"
			CRETO_TENANT=$(python3 -c 'import json,sys; print(json.load(sys.stdin)["tenant"])' <"$admin/tenant$i.json")
			CRETO_AUTHORITY=$admin/tenant$i/authority.key CRETO_TOKEN_FILE=$admin/tenant$i/read-token
			exec creto load --events 1600 --single --per-call 1 --concurrency 1 --agents 1 --leader >/dev/null 2>&1
		) &
		loads+=($!)
	done
	fires
	kill "${loads[@]}"
	about creto3 127.0.0.1:7421
	page 0 node-behind "creto cluster status"
	nft flush ruleset
	mended "the network"
	over
}

CretoPublishingStalled() {
	begin
	fault "the nodes do not reach the gRPC ports of one another: Raft goes on, and nobody gets the others' cosignatures"
	block meta skuid creto tcp dport '{ 7401, 7411, 7421 }'
	until_ spend
	forget
	until_ spend
	fires
	for u in "${all[@]}"; do
		about "$u" "$(addr "$u")"
		page 0 publishing-stalled "creto cluster status --addr NODE"
	done
	nft flush ruleset
	mended "the network"
	over
}

sums() { value 'creto_consensus_checkpoints_written_total{instance="127.0.0.1:7423"}'; } # over what was written before, in the third node's log
summed() { # two more than there were
	local before
	before=$(sums)
	more() { spend && (($(sums) > before + 1)); }
	until_ more
}
follows() { # UNIT: another one leads
	other() { l=$(leader) && { [[ $l != "$1" ]] || { creto cluster transfer && false; }; }; }
	until_ other "$1"
}
damage() { # a bit of the third node's Raft log is another on its disk; the node finds it when it starts, and ends
	summed
	systemctl stop creto3
	python3 - /var/lib/creto3/raft/*.wal <<-'X'
		import sys
		with open(sys.argv[1], "r+b") as f:
		    data = f.read()
		    at = data.index(b"usage")
		    f.seek(at)
		    f.write(bytes([data[at] ^ 1]))
	X
	systemctl start creto3 2>/dev/null
	hold "the third node does not start: exit code 1" until_ is creto3 ExecMainStatus 1
	hold "and says which entries are damaged" until_ test -s /var/lib/creto3/raft/QUARANTINE.json
	systemctl stop creto3
}
retake() { # the page retake-state
	about creto3 127.0.0.1:7401
	page 0 retake-state "creto cluster status"
	page 0 retake-state "creto debug bundle --dir DIR"
	page 0 retake-state "creto cluster renew DIR" --ca-dir "$admin/cluster/ca"
	page 0 retake-state "creto recover retake --dir DIR"
	page 0 retake-state "systemctl start creto"
}

CretoStateUnproven() {
	begin
	fault "the third node has had to take over the state of another, and the nodes do not reach the gRPC ports of one another, so that no head confirms it"
	damage
	about creto3 127.0.0.1:7421
	creto recover retake --dir "$DIR" >/dev/null 2>&1
	block meta skuid creto tcp dport '{ 7401, 7411, 7421 }'
	systemctl start creto3
	fires
	page 0 state-unproven "creto cluster status"
	nft flush ruleset
	mended "the network"
	until_ spend
	over
}

poked() { # UNIT FUNCTION BYTES COMMAND...: runs a command while a function in the memory of a node is another one
	local at=$1 function=$2 bytes=$3 was
	shift 3
	was=$(bin/ops fault poke /usr/local/bin/creto "$(pid "$at")" "$function" "$bytes") || hold "memory is written" false
	"$@"
	bin/ops fault poke /usr/local/bin/creto "$(pid "$at")" "$function" "$was" >/dev/null
}

CretoLogDamaged() {
	begin
	follows creto3
	fault "the memory of the third node is bad for a moment: what it sums up of its log is not what the leader wrote"
	poked creto3 github.com/hashicorp/raft-wal/verifier.checksumLog 4883c801c3 fires used
	fault "and on its disk a bit has flipped"
	damage
	retake
	ready creto3
	over
}

CretoBadSignature() {
	begin
	creto quota set "$CRETO_TENANT" tokens 10 --mode overage --period total >/dev/null
	l=$(leader)
	fault "the memory of the leader is bad for a moment: it takes every signature for good"
	forged() { bin/ops fault forge "$(addr "$l")" "$admin/service.key" /var/lib/creto/genesis.cbor | sed 's/^/      /'; }
	poked "$l" 'github.com/creto-systems/creto/nhi.(*PublicKey).verify' 31c031dbc3 forged
	fires
	about "$l" "$(addr "$l")"
	page 0 bad-signature "creto event list --kind system.void"
	page 0 bad-signature "creto cluster status --addr NODE"
	page 0 bad-signature "creto cluster transfer"
	page 0 bad-signature "creto identity resume" "$service"
	show creto quota get "$CRETO_TENANT" --meter tokens
	page 0 bad-signature "creto quota correct" "$CRETO_TENANT" tokens --period total --excess 1000 --reason forged
	over
}

CretoInternalErrors() {
	begin
	fault "the memory of a node is bad: the code that answers GetEvent is not what it was"
	bin/ops fault poke /usr/local/bin/creto "$(pid creto3)" 'github.com/creto-systems/creto/server.(*eventService).GetEvent' 31c0488b00 >/dev/null
	for ((i = 0; i < 3; i++)); do show creto event get 0 --addr 127.0.0.1:7421; done
	fires
	about creto3 127.0.0.1:7421
	page 0 internal-errors "creto debug bundle --dir DIR"
	systemctl restart creto3
	ready creto3
	over
}

CretoEquivocation() {
	begin
	fault "somebody has the keys of the third node, and signs another head with them"
	bin/ops fault equivocate /var/lib/creto3 127.0.0.1:7401 | sed 's/^/      /'
	fires
	evidence=$(ls /var/lib/creto/evidence/*.creto-proof)
	page 12 equivocation "creto verify" "$evidence" --trust "$admin/trust.txt"
	about creto3 127.0.0.1:7421
	page 0 equivocation "creto cluster status --addr NODE"
	page 0 equivocation "creto monitor" --once --url https://127.0.0.1:7402 --trust "$admin/trust.txt" --dir "$admin/work/seen"
	replace creto3 127.0.0.1:7420 127.0.0.1:7423
	over
}

slow() { # FILES WHAT...: strace does something to the system calls of a node on files of its Raft log; ends with unslow
	local u=${1#/var/lib/} paths=()
	for f in $1; do paths+=(-P "$f"); done
	shift
	strace -f -qq -o /dev/null -p "$(pid "${u%%/*}")" "${paths[@]}" "$@" &
	tracer=$!
}
unslow() {
	kill "$tracer"
	wait "$tracer" 2>/dev/null
}

CretoDiskSlow() {
	begin
	l=$(leader)
	fault "every write to the leader's Raft log takes three seconds"
	slow "/var/lib/$l/raft/*.wal" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=3000000
	fires used
	moved() { local now && now=$(leader) && [[ $now != "$l" ]]; }
	hold "another node leads" until_ moved
	page 0 disk-slow "creto cluster status"
	page 0 disk-slow "creto cluster transfer"
	hold "the transfer skips the slow node" until_ moved
	hold "usage is recorded" until_ spend
	unslow
	mended "the disk"
	over
}

CretoDiskReadErrors() {
	found
	printf 'raft_log:\n  file_bytes: 1048576\n' >>/var/lib/creto3/node.yaml
	go
	creto load --events 14000 --single >/dev/null 2>&1 # to read it again takes seconds
	fault "the third node starts and reads its Raft log again; for an old part of it the disk answers with EIO, the first time"
	systemctl restart creto3
	local files=(/var/lib/creto3/raft/*.wal)
	slow "${files[${#files[@]} * 3 / 4]}" -e trace=pread64 -e inject=pread64:error=EIO:when=1
	fires
	page 0 disk-slow "creto cluster status"
	page 0 disk-slow "creto cluster transfer"
	unslow
	ready creto3
	over
}

CretoSubmitSlow() {
	begin
	l=$(leader)
	fault "every write to the leader's Raft log takes 0.7 s"
	slow "/var/lib/$l/raft/*.wal" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=700000
	forget
	fires used
	page 0 submit-slow "creto cluster transfer"
	unslow
	until_ spend
	over
}

CretoLogRecordsDropped() {
	begin
	printf 'log:\n  level: debug\n' >>/var/lib/creto3/node.yaml
	restart creto3
	fault "journald hangs, and the third node logs at debug each connection of somebody who tries its ports"
	systemctl kill -s STOP systemd-journald
	python3 - <<-'X' &
		import socket, struct
		while True:
		    c = socket.create_connection(("127.0.0.1", 7422))
		    c.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
		    c.close()
	X
	stranger=$!
	fires
	kill "$stranger"
	about creto3 127.0.0.1:7421
	page 0 log-records-dropped "systemctl status systemd-journald"
	page 0 log-records-dropped "creto debug bundle --dir DIR"
	systemctl kill -s CONT systemd-journald
	sed -i '/^log:$/,$d' /var/lib/creto3/node.yaml
	restart creto3
	over
}

CretoFilesRunOut() {
	begin
	fault "the third node may open 400 files, and somebody keeps 300 connections to it"
	drop_in creto3 LimitNOFILE=400
	restart creto3
	python3 - <<-'X' &
		import socket, time
		held = []
		while True: # a connection that says nothing is closed after some seconds
		    try:
		        held.append(socket.create_connection(("127.0.0.1", 7422)))
		    except OSError: # it is being restarted
		        time.sleep(0.1)
		    if len(held) > 300:
		        held.pop(0).close()
		        time.sleep(0.01)
	X
	stranger=$!
	fires
	PID=$(pid creto3)
	page 0 files-run-out "ls -l"
	page 0 files-run-out "ss -tnp"
	rm -r /etc/systemd/system/creto3.service.d
	systemctl daemon-reload
	restart creto3
	over
	kill "$stranger"
}

CretoPushback() {
	begin
	TENANT=$CRETO_TENANT
	fault "the agents of a tenant send more than its limits"
	creto tenant limits set --events 1 --burst 1 >/dev/null
	creto load --events 4000 --single --per-call 1 --concurrency 256 >/dev/null 2>&1 &
	fires
	page 0 pushback "creto tenant limits show"
	page 0 pushback "creto event list --key-id" "$(python3 -c 'import json,sys; print(json.load(sys.stdin)["key_id"])' <"$admin/service.json")"
	page 0 pushback "creto identity suspend" "$service" --reason flood
	page 0 pushback "creto tenant limits set" --configured
	wait $!
	over
}

CretoTimeNotCertified() {
	begin
	fault "the kernel does not say how good the clocks of two machines are, and nobody vouches for them"
	for u in creto2 creto3; do
		drop_in $u SystemCallFilter=~adjtimex
		sed -i '/^time:$/,$d' /var/lib/$u/node.yaml
	done
	restart creto2 creto3
	fires
	page 0 time-not-certified "creto cluster status"
	for u in creto2 creto3; do
		printf 'time:\n  max_error: 100ms\n' >>/var/lib/$u/node.yaml
		restart $u
	done
	mended "time.max_error, as the page says"
	over
}

# --- witnesses, and authorities of time

witness() { # a litewitness on port 7900 that knows this log, and nodes that have it in their policy
	mkdir -p /srv/outside
	ssh-keygen -q -t ed25519 -N '' -f /srv/outside/key
	ssh-agent -D -a /srv/outside/agent >/dev/null &
	until_ test -S /srv/outside/agent
	SSH_AUTH_SOCK=/srv/outside/agent ssh-add -q /srv/outside/key
	python3 outside.py register /srv/outside/db "$admin/trust.txt"
	witnesses
	until_ grep -q witness.example /srv/outside/log
	for u in "${all[@]}"; do
		printf 'witness outside %s http://127.0.0.1:7900\ngroup all 1 outside\nquorum all\n' "$(grep -o 'witness.example+[^ "]*' /srv/outside/log | head -1)" >/var/lib/$u/witnesses.txt
		printf 'witness:\n  policy: witnesses.txt\n  interval: 200ms\n' >>/var/lib/$u/node.yaml
	done
	restart "${all[@]}"
	until_ cosigned
}
witnesses() {
	bin/litewitness -name witness.example -db /srv/outside/db -ssh-agent /srv/outside/agent -listen 127.0.0.1:7900 \
		-key "$(ssh-keygen -lf /srv/outside/key | cut -d' ' -f2)" >>/srv/outside/log 2>&1 &
	outside=$!
}
cosigned() { spend && [[ $(promtool query instant http://127.0.0.1:9090 'max(creto_witnessed_size) > 0') == *"=>"* ]]; }

CretoWitnessFails() { # it is asked again after a second, two, four and so on
	local patience=120
	begin
	witness
	fault "the witness is gone"
	kill "$outside"
	fires used
	about "$(leader)" "$(addr "$(leader)")"
	page 0 witness-fails "creto cluster status --addr NODE"
	witnesses
	mended "by whoever runs it"
	until_ spend
	over
	kill "$outside"
}

CretoPublishingHeld() {
	begin
	witness
	fault "every node was set back to an old copy of its disk, and the witness was not"
	was=$(value 'max(creto_published_size)')
	systemctl stop "${all[@]}"
	for u in "${all[@]}"; do cp -a "/var/lib/$u" "/srv/outside/$u"; done
	systemctl start "${all[@]}"
	ahead() { spend && (($(value 'max(creto_witnessed_size)') > was + 10)); }
	until_ ahead
	systemctl stop "${all[@]}"
	for u in "${all[@]}"; do
		mv "/var/lib/$u" "/srv/outside/$u.new"
		mv "/srv/outside/$u" "/var/lib/$u"
	done
	systemctl start "${all[@]}"
	fires used
	about "$(leader)" "$(addr "$(leader)")"
	page 0 publishing-held "creto cluster status --addr NODE"
	page 0 publishing-held "creto monitor" --once --url https://127.0.0.1:7402 --trust "$admin/trust.txt" --dir "$admin/work/seen"
	systemctl stop "${all[@]}"
	for u in "${all[@]}"; do
		mv "/var/lib/$u" "/srv/outside/$u.old"
		mv "/srv/outside/$u.new" "/var/lib/$u"
	done
	systemctl start "${all[@]}"
	mended "the newest disks are back, before a node runs on them"
	until_ spend
	over
	kill "$outside"
}

stamped() { # FLAGS: a new test ledger whose leader asks openssl for time-stamps each second
	found "$@"
	mkdir -p /srv/outside
	(
		cd /srv/outside || exit
		cat >tsa.cnf <<-X
			[req]
			distinguished_name = name
			[name]
			[tsa]
			default_tsa = us
			[us]
			serial = serial
			signer_cert = cert.pem
			signer_key = key.pem
			signer_digest = sha256
			default_policy = 1.2.3.4.1
			digests = sha256
			accuracy = secs:1
			ess_cert_id_alg = sha256
		X
		openssl req -config tsa.cnf -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=authority.example -days 30 -addext extendedKeyUsage=critical,timeStamping 2>openssl.err
		echo 01 >serial
	)
	authority
	for u in "${all[@]}"; do
		cp /srv/outside/cert.pem "/var/lib/$u/authority.pem"
		chown creto:creto "/var/lib/$u/authority.pem"
		printf '  anchor_every: 1s\n  anchors:\n    - {name: authority.example, url: "http://127.0.0.1:7901", roots: authority.pem}\n' >>"/var/lib/$u/node.yaml"
	done
	go
}
authority() {
	(cd /srv/outside && exec python3 /mnt/outside.py stamp 7901) &
	outside=$!
	until_ bash -c ': </dev/tcp/127.0.0.1/7901'
}

CretoAnchorsFail() {
	stamped
	fault "the time-stamp authority is gone"
	kill "$outside"
	fires
	page 0 time-tainted "creto cluster status"
	authority
	mended "by whoever runs it"
	over
	kill "$outside"
}

advance() { # DURATION UNIT...: the clocks of a test ledger's nodes go forward
	local by=$1
	shift
	for u in "$@"; do creto dev clock advance "$by" --single-node --addr "$(addr "$u")" >/dev/null || hold "the clock of $u is moved" false; done
}

certified() { [[ $(promtool query instant http://127.0.0.1:9090 'count(creto_time_ceiling_seconds > 0)') == *"=> 3 "* ]]; }

CretoTimeTainted() {
	local patience=90
	stamped --test --admins 2
	fault "the clocks of two machines go 30 s ahead together, and certify it"
	advance 30s creto2 creto3
	fires
	page 0 time-tainted "creto cluster status"
	restart creto2 creto3
	mended "the clocks: they show the machines' time again, and the ledger's stands still until they have passed it"
	passed() { spend && certified && [[ $(field time) < $(date -u +%FT%T) ]]; }
	until_ passed || hold "the clocks pass the ledger's time" false
	sleep 2 # tokens that were under way speak of the time before
	INDEX=$(field time_status.taint.index)
	for key in "$admin"/cluster/admin*/admin.key; do page 0 time-tainted "creto cluster untaint INDEX" --as "$key"; done
	over
	kill "$outside"
}

# What the metrics say of retention is counted once a minute.
CretoBackupOld() {
	found
	printf 'backup:\n  dir: backups\n  every: 10s\n' >>/var/lib/creto3/node.yaml
	go
	fault "the third node's backup directory does not exist"
	fires
	about creto3 127.0.0.1:7421
	page 1 backup-old "creto doctor --dir DIR"
	install -d -o creto -g creto /var/lib/creto3/backups
	mended "the directory is created"
	over
}

CretoHoldOld() {
	local patience=90
	begin --test
	HOLD=$(creto retention hold --reason "case 17" -q)
	fault "a legal hold is forgotten for 366 days"
	advance 8784h "${all[@]}"
	fires
	page 0 hold-old "creto retention show"
	page 0 hold-old "creto retention release HOLD"
	over
}

CretoPruningStuck() {
	local patience=90
	begin --test
	creto retention terms usage=2 --log-days 7 --backup-days 35 >/dev/null
	creto retention set usage=2 >/dev/null
	until_ spend
	about "$(leader)" "$(addr "$(leader)")"
	fault "the memory of the leader is bad: it does not propose what is due; five days go by, and usage is kept for two"
	bin/ops fault poke /usr/local/bin/creto "$(pid "$UNIT")" 'github.com/creto-systems/creto/server.(*Server).retain' 31c031db31c9c3 >/dev/null
	advance 120h "${all[@]}"
	fires
	page 0 pruning-stuck "creto retention show"
	page 0 pruning-stuck "creto debug bundle" --dir "$DIR"
	page 0 pruning-stuck "creto cluster drain" --addr "$NODE"
	restart "$UNIT"
	advance 120h "$UNIT"
	over
}

CretoErasureOverdue() {
	local patience=90
	found --test
	for u in "${all[@]}"; do printf 'raft_log:\n  file_bytes: 65536\n  keep_bytes: 1\n  keep_for: 1s\n  interval: 1s\n' >>"/var/lib/$u/node.yaml"; done
	go
	creto retention terms --log-days 7 --backup-days 35 >/dev/null
	ada=$(creto identity create --type human --name "Ada Lovelace" --out "$admin/ada.key" --plain -q)
	creto erase subject "$ada" >/dev/null
	HOLD=$(creto retention hold --reason "case 17" -q) # before the leader looks, every 5 s, what is due
	fault "an erasure waits for a legal hold that came right after it, and is forgotten for 36 days"
	advance 864h "${all[@]}"
	fires
	for u in "${all[@]}"; do
		about "$u" "$(addr "$u")"
		page 15 erasure-overdue "creto erase status --addr NODE"
	done
	page 0 erasure-overdue "creto retention show"
	page 0 erasure-overdue "creto retention release" "$HOLD"
	page 0 erasure-overdue "creto retention terms" --log-days 7 --backup-days 60
	mended "the hold is released; the cluster takes writes, so that the Raft logs are cut"
	creto load --events 1000 --single >/dev/null 2>&1
	over
}

stripe() { # [EVENT]: a Stripe, which has no meter for that event
	mkdir -p /srv/outside
	rm -f /srv/outside/stripe.key
	bin/ops fault stripe 127.0.0.1:7902 "$@" >/srv/outside/stripe.key &
	outside=$!
	until_ test -s /srv/outside/stripe.key || hold "Stripe runs" false
}
keys() { # [GRACE PERIOD]: every voter gets the tenant's key
	for u in "${all[@]}"; do
		install -o creto -g creto -m 0600 /srv/outside/stripe.key "/var/lib/$u/stripe.key"
		printf 'stripe:\n  - {tenant: %s, key_file: stripe.key, url: "http://127.0.0.1:7902", every: 1s, grace_period: %s}\n' "$CRETO_TENANT" "${1:-1h}" >>"/var/lib/$u/node.yaml"
	done
	restart "${all[@]}"
}
connect() { # the tenant bills what it uses from now on
	creto stripe set --meter tokens=tokens >/dev/null
	creto stripe link "$(creto customer create "$CRETO_TENANT" --currency EUR -q)" cus_1 >/dev/null
}
billed() { # COMMAND...: after it Stripe has taken more than before
	local before
	before=$(value 'sum(creto_stripe_events_total)')
	taken() { (($(value 'sum(creto_stripe_events_total)') > before)); }
	"$@"
	hold "Stripe has taken usage" until_ taken
}

CretoStripeBehind() {
	local patience=90 # tenants without a key are counted once a minute
	begin
	connect
	fault "a tenant is connected to Stripe, and no node has its key"
	fires
	named() { journalctl -u creto -o cat | grep "no key of theirs.*$CRETO_TENANT"; }
	hold "the node's log names the tenant" until_ named
	page 0 stripe "creto stripe show"
	stripe
	keys
	mended "every voter has it"
	over
	billed until_ spend
	fault "Stripe does not answer"
	kill "$outside"
	fires used
	page 0 stripe "creto stripe show"
	stripe
	mended "by whoever runs it"
	over
	billed until_ spend
	page 0 stripe "creto stripe set"
	kill "$outside"
}

CretoStripeGraceEnding() {
	local patience=120
	begin
	stripe
	keys 2m
	connect
	billed until_ spend
	fault "Stripe does not answer, and its grace period is two minutes"
	kill "$outside"
	until_ spend
	fires
	page 0 stripe "creto stripe show"
	mended "Stripe answers again"
	stripe
	over
	page 0 stripe "creto stripe problems"
	kill "$outside"
}

CretoStripeProblems() {
	begin
	stripe tokens
	keys
	connect
	fault "Stripe has no meter for what it is sent"
	until_ spend
	fires
	page 0 stripe "creto stripe problems"
	PROBLEM=$(creto stripe problems -q)
	kill "$outside"
	stripe
	mended "there is one"
	billed page 0 stripe "creto stripe resolve PROBLEM --again"
	over
	kill "$outside"
}

# --- all that are wanted

units
while read -r alert; do
	began=$SECONDS
	step "$alert"
	echo "  rule: $(rule)"
	"$alert"
	echo "  it took $((SECONDS - began)) s"
done <wanted
finish
