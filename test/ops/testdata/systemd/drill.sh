#!/bin/bash
# The runbooks, gone through: faults in a cluster of three nodes under systemd, which a Prometheus scrapes by mutual TLS as
# deploy/prometheus says. Each step wants the alert's expression to hold (its windows are sixtieths), runs the commands of the page as they
# stand there, and wants the expression not to hold any more. Runs in a container of test/hosts.
# shellcheck disable=SC2034 # names of placeholders are used by fill
set -uo pipefail
. /mnt/common.sh
. /mnt/runbook.sh

fires() { # an alert's expression holds
	local expr
	expr=$(sed -n "s/^$1\t//p" alerts)
	[[ -n $expr && $(promtool query instant http://127.0.0.1:9090 "$expr") == *"=>"* ]]
}
quiet() { ! fires "$1"; }
alert() { for a in "$@"; do hold "$a fires" until_ fires "$a"; done; }
clear_() { for a in "$@"; do hold "$a is over" until_ quiet "$a"; done; }

own_disk() { # UNIT: moves its data directory to a file system of its own
	mv "/var/lib/$1" /var/lib/moving
	mkdir "/var/lib/$1"
	mount -t tmpfs -o size=1g tmpfs "/var/lib/$1"
	cp -a /var/lib/moving/. "/var/lib/$1"
	rm -r /var/lib/moving
}
leave_free() { # MIB UNIT...: resizes their file systems; the reserve is 96 MiB
	local u
	for u in "${@:2}"; do
		mount -o "remount,size=$(($(df --output=used -B1M "/var/lib/$u" | tail -1) + $1))m" "/var/lib/$u"
	done
}

step "Three nodes; the second one's machine has the CA"
units
directories --admins 1
# As the kernel's word about the clock differs from machine to machine, the operator's stands in for it, but for the third node.
for n in "" 2; do printf 'time:\n  max_error: 100ms\n' >>/var/lib/creto$n/node.yaml; done
for u in creto creto2 creto3; do own_disk $u; done
start
watch
tenant

step "node-down, no-node-to-spare: a machine is lost"
about creto3 127.0.0.1:7411
systemctl stop creto3
alert CretoNodeDown CretoNoNodeToSpare
page 0 no-node-to-spare "creto cluster status"
page 3 node-down "systemctl status creto"
page 0 node-down "journalctl -u creto"
page 0 node-down "creto debug bundle"
page 0 node-down "creto ledger export --system" --out system.creto-complete
hold "writes go on" spend

step "no-leader, node-not-ready: a second one is lost"
about creto2 127.0.0.1:7401
systemctl stop creto2
alert CretoNoLeader CretoNodeNotReady
page 0 no-leader "creto cluster status --addr NODE"
page 0 node-not-ready "creto cluster status --addr NODE"
page 3 no-leader "systemctl status creto"
page 0 no-leader "journalctl -u creto"
gone() { ! creto cluster token --role voter -q --timeout 3s; }
hold "a write is unavailable" until_ gone
about creto 127.0.0.1:7401
rm -f /root/work/creto-bundle*
page 0 internal-errors "creto debug bundle"
hold "a bundle of a node without a leader has its status" bash -c 'tar -xzOf /root/work/creto-bundle*.tar.gz creto-bundle/status.json | grep -q "\"role\": \"\(follower\|candidate\)\""'
for u in creto2 creto3; do
	about $u 127.0.0.1:7401
	page 0 no-leader "systemctl start creto"
done
ready creto2 creto3
clear_ CretoNoLeader CretoNodeNotReady CretoNodeDown CretoNoNodeToSpare
page 0 no-leader "creto event list"
about creto3 127.0.0.1:7421
page 0 node-not-ready "systemctl restart creto"
ready creto3

step "clock-disagrees: a node's clock does not count"
unsure() { # which it is once it was asked: after a restart it is silent
	[[ $(creto cluster status) == *"is unsure (runbook clock-disagrees)"* ]]
}
if [[ $(field time_status.own_synchronised 127.0.0.1:7421) == False ]]; then
	alert CretoClockDisagrees
	page 0 clock-disagrees "creto cluster status"
	page 0 time-not-certified "creto cluster status"
	hold "the status names the page" until_ unsure
	printf 'time:\n  max_error: 100ms\n' >>/var/lib/creto3/node.yaml
	systemctl restart creto3
	ready creto3
	clear_ CretoClockDisagrees
else echo "  --  this machine's clock is synchronised: nothing is wrong with it"; fi
clear_ CretoTimeNotCertified

step "leader-changes: the leadership moves again and again"
for ((i = 0; i < 7; i++)); do
	page 0 leader-changes "creto cluster transfer" >/dev/null
	until_ spend
done
alert CretoLeaderChanges
page 0 leader-changes "creto cluster transfer"
hold "usage is recorded" until_ spend
clear_ CretoLeaderChanges

step "disk-filling, disk-full: the leader's disk is nearly full"
full=$(leader)
about "$full" 127.0.0.1:7401
leave_free 150 "$full"
alert CretoDiskFilling
page 0 disk-filling "du -sh DIR/*"
page 0 disk-filling "creto event list"
leave_free 64 "$full"
alert CretoDiskFull
says() { [[ $(creto cluster status) == *"$1"* ]]; }
led_by_another() { local l && l=$(leader) && [[ $l != "$full" ]]; }
hold "another node leads" until_ led_by_another
page 0 disk-full "creto cluster status"
hold "the status names the node" until_ says "the disk of $(cat "$ids/$full") is nearly full"
page 0 disk-full "df -h DIR"
page 0 disk-full "du -sh DIR/*"
for a in ${CRETO_ADDR//,/ }; do CRETO_ADDR=$a hold "usage is recorded through $a" spend; done
page 0 disk-full "creto cluster transfer"
hold "the transfer skips the full node" led_by_another

step "disk-full: every disk is nearly full"
spare=$(creto identity create --type service --out "$admin/spare.key" --plain -q)
leave_free 64 creto creto2 creto3
all_full() { [[ $(creto cluster status | grep -c "impaired: disk_full") == 3 ]]; }
hold "the status names all three" until_ all_full
page 0 disk-full "creto cluster status"
refused() { [[ $(CRETO_TIMEOUT=1s spend 2>&1) == *"disk is nearly full"* ]]; }
hold "usage is refused, and says why" until_ refused
sleep 6 # a time certificate covers 5 seconds
stopped() { [[ $(creto kill-switch set --all) =~ time\ quality\ +GOOD ]]; }
hold "a kill switch is set, with a certified time" stopped
full=$(leader)
leave_free 6 "$full"
hold "a leader that has spent its reserve hands over" until_ led_by_another
hold "an identity is revoked" creto identity revoke "$spare" --reason drill
hold "a join token is created" write
page 2 disk-full "creto cluster transfer"
leave_free 800 creto creto2 creto3
clear_ CretoDiskFull CretoDiskFilling
hold "the kill switch is cleared" creto kill-switch clear --all

step "disk-full: a follower's disk is completely full"
full=creto2
[[ $(leader) != creto2 ]] || full=creto3
systemctl reset-failed $full 2>/dev/null
leave_free 1 $full
cat /dev/zero >/var/lib/$full/other 2>/dev/null
exited() { spend && [[ $(journalctl -u $full -o cat) == *"status=70"* ]]; }
hold "it exits with code 70, and writes go on" until_ exited
hint() { [[ $(journalctl -u $full -o cat) == *"(runbook disk-full)"* ]]; }
hold "its hint names the page" hint
systemctl stop $full
cat /dev/zero >>/var/lib/$full/other 2>/dev/null
systemctl reset-failed $full 2>/dev/null
systemctl start $full 2>/dev/null
refuses_to_start() { is $full ExecMainStatus 70 && [[ $(journalctl -u $full -o cat) == *"has 0 KiB free"* ]]; }
hold "it also exits with code 70 at the start" until_ refuses_to_start
systemctl stop $full
rm /var/lib/$full/other
leave_free 800 $full
systemctl reset-failed $full 2>/dev/null
systemctl start $full
ready $full

step "certificate-expires: a certificate has hours left"
about creto3 127.0.0.1:7421
svid() { # the page's second step, with a life or the usual one
	rm -rf /root/work/svid
	cp -a /var/lib/creto3/svid /root/work/svid
	DIR=/root/work/svid CA=/root/cluster/ca
	page 0 certificate-expires "creto cluster renew" "$@"
	cp /root/work/svid/* /var/lib/creto3/svid/
	chown -R creto:creto /var/lib/creto3/svid
	DIR=/var/lib/creto3 CA=
	systemctl restart creto3
	ready creto3
}
svid --ttl 20h
alert CretoCertificateExpires CretoCertificateExpiresToday
page 0 certificate-expires "creto cluster status --addr NODE"
svid
clear_ CretoCertificateExpires CretoCertificateExpiresToday

step "peers-refused: somebody connects who is no member"
for ((i = 0; i < 15; i++)); do (exec 3<>/dev/tcp/127.0.0.1/7400 && echo GET >&3) 2>/dev/null; done
alert CretoPeersRefused
page 0 peers-refused "creto cluster status"
clear_ CretoPeersRefused

step "pushback, bad-signature: an identity is suspended, and resumed"
page 0 pushback "creto event list --key-id" "$(python3 -c 'import json; print(json.load(open("/root/service.json"))["key_id"])')"
page 0 pushback "creto identity suspend" "$service" --reason flood
frozen() { ! spend; }
hold "what it signs is refused" until_ frozen
TENANT=$CRETO_TENANT
page 0 pushback "creto tenant limits set" --events 1 --burst 1
page 0 pushback "creto tenant limits show"
page 0 pushback "creto tenant limits set" --configured
page 0 bad-signature "creto event list --kind system.void"
page 0 bad-signature "creto identity resume" "$service"
hold "usage is recorded" until_ spend
page 3 bad-signature "creto quota correct" "$CRETO_TENANT" tokens --period month --over 1 --reason drill
INDEX=1
page 3 time-tainted "creto cluster untaint"

step "erasure-overdue, hold-old, pruning-stuck: a legal hold, and its release"
page 0 erasure-overdue "creto erase status"
HOLD=$(creto retention hold --reason drill -q)
page 0 hold-old "creto retention show"
page 0 erasure-overdue "creto retention show"
page 0 hold-old "creto retention release HOLD"
page 0 erasure-overdue "creto retention release" "$(creto retention hold --reason drill -q)"
page 0 erasure-overdue "creto retention terms" --log-days 7 --backup-days 35
page 0 pruning-stuck "creto retention show"

step "backup-old: the doctor's checks of the cluster and of a running node"
page 0 README "creto doctor"
page 0 backup-old "creto doctor --dir DIR"

step "stripe: a tenant is connected, and disconnected"
creto stripe set --meter tokens=tokens >/dev/null
page 0 stripe "creto stripe show"
page 0 stripe "creto stripe problems"
PROBLEM=1.0
page 3 stripe "creto stripe resolve PROBLEM --again"
page 0 stripe "creto stripe set"

step "equivocation, publishing-held: what was seen outside is held against the trust file"
page 0 equivocation "creto verify" /root/work/system.creto-complete --trust /root/trust.txt
page 0 publishing-held "creto monitor" --once --url https://127.0.0.1:7402 --trust /root/trust.txt --dir /root/work/seen
page 0 no-node-to-spare "creto cluster drain" --addr 127.0.0.1:7421
page 0 node-down "systemctl reset-failed creto"
systemctl restart creto3
ready creto3

step "replace-a-node: the first machine's disk is gone, a new node takes its place"
replace creto 127.0.0.1:7400 127.0.0.1:7403
clear_ CretoNodeDown CretoNoNodeToSpare CretoNodeNotReady
hold "usage is recorded" until_ spend

finish
