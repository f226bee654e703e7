#!/bin/bash
# What an operator does with a node under systemd, and what systemd does with the node. Runs in a container of test/hosts; every
# command is shown with its output, and the last line is "all held" or what did not hold.
set -uo pipefail
. /mnt/common.sh

step "Three directories of nodes, as creto init makes them, on the ports of one machine"
install -m 0755 bin/creto /run/creto
/run/creto init --dir /root/cluster --cluster acme --plain --admins 1 \
	--node 127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403 --node 127.0.0.1:7410,127.0.0.1:7411,127.0.0.1:7412,127.0.0.1:7413 \
	--node 127.0.0.1:7420,127.0.0.1:7421,127.0.0.1:7422,127.0.0.1:7423 2>&1 | sed 's/^/    /'
cp -a /root/cluster/node1 /var/lib/creto

step "The commands of deploy/README.md, as they stand there"
while IFS= read -r line; do
	# shellcheck disable=SC2086
	show $line
done <commands

step "systemctl has come back: the node listens, and waits for a majority"
show systemctl show -p Type,ActiveState,SubState,StatusText,WatchdogUSec,NRestarts creto
hold "active, of type notify" is creto ActiveState active
hold "it says what it waits for" is creto StatusText "listening, waiting for a leader"
hold "enabled at boot" systemctl is-enabled creto

step "Two more nodes, by the same unit under other names"
for n in 2 3; do
	sed "s#/var/lib/creto#/var/lib/creto$n#; s#StateDirectory=creto\$#StateDirectory=creto$n#" deploy/systemd/creto.service >/etc/systemd/system/creto$n.service
	cp -a /root/cluster/node$n /var/lib/creto$n
	chown -R creto:creto /var/lib/creto$n
done
systemctl daemon-reload
show systemctl start creto2 creto3
for u in creto creto2 creto3; do hold "$u is ready" until_ is $u StatusText ready; done
if ((failed)); then
	journalctl -b --no-pager -o cat | grep -i -A3 -B3 "failed\|error" | tail -40
	exit 1
fi

credentials
show creto cluster status
know
write() { # something that is recorded
	creto cluster token --role voter --ttl 1h -q
}
hold "a write is recorded" until_ write

step "What the node may do"
pid=$(of creto MainPID)
show grep -E '^(Uid|Gid|CapEff|CapBnd|NoNewPrivs|Seccomp):' "/proc/$pid/status"
show grep 'Max open files' "/proc/$pid/limits"
show stat -c '%A %U %G %n' /var/lib/creto /var/lib/creto/node.yaml
hold "it runs as creto" test "$(stat -c %U "/proc/$pid")" = creto
hold "its only capability is CAP_NET_BIND_SERVICE" grep -q '^CapEff:.0000000000000400$' "/proc/$pid/status"
hold "it can get no other" grep -q '^CapBnd:.0000000000000400$' "/proc/$pid/status"
hold "no new privileges" grep -q '^NoNewPrivs:.1$' "/proc/$pid/status"
hold "system calls are filtered" grep -q '^Seccomp:.2$' "/proc/$pid/status"
hold "65536 open files are asked for" is creto LimitNOFILE 65536
hold "it is asked for that it is not what is killed for memory" is creto OOMScoreAdjust -500
if (((0x$(sed -n 's/^CapEff:.//p' /proc/1/status) >> 24) & 1)); then
	hold "65536 open files" grep -qE 'Max open files +65536 +65536' "/proc/$pid/limits"
	hold "it is not what is killed for memory" test "$(cat "/proc/$pid/oom_score_adj")" = -500
else
	echo "  --  root of this machine lacks CAP_SYS_RESOURCE: it can give neither, and systemd goes on without"
fi
hold "it may ask the kernel how good its clock is" test "$(field time_status.own_max_error_seconds 127.0.0.1:7401 | cut -d. -f1)" -lt 3600
hold "its directory is its own" test "$(stat -c '%a %U' /var/lib/creto)" = "700 creto"
within() { nsenter --target "$pid" --mount --pid -- "$@"; }
hold "where it runs, /usr and /etc cannot be written" bash -c "! nsenter -t $pid -m -- touch /etc/x && ! nsenter -t $pid -m -- touch /usr/x"
hold "its own directory can" within touch /var/lib/creto/local/.writable
within rm -f /var/lib/creto/local/.writable
hold "it sees no home" bash -c "test -z \"\$(nsenter -t $pid -m -- ls -A /root 2>/dev/null)\""
hold "it has a /tmp of its own" bash -c "touch /tmp/outside; ! nsenter -t $pid -m -- test -e /tmp/outside"
hold "it has no devices but the usual ones" bash -c "! nsenter -t $pid -m -- test -e /dev/tty0 -o -e /dev/kmsg -o -e /dev/mem"
show bash -c "systemd-analyze security --no-pager creto | grep -E '✗|Overall'"
hold "systemd-analyze security finds an exposure of at most 2.0" systemd-analyze security --no-pager --threshold=20 creto
hold "a reload leaves it running" bash -c "systemctl reload creto && sleep 1 && test \$(systemctl show -p MainPID --value creto) = $pid"

step "kill -9 of the node that leads: it is started again"
l=$(leader) || l=creto
before=$(of "$l" MainPID)
show kill -9 "$before"
hold "it was restarted once" until_ is "$l" NRestarts 1
hold "and is ready again" until_ is "$l" StatusText ready
hold "as another process" isnt "$l" MainPID "$before"
hold "a write is recorded" until_ write

step "A node that hangs gives no sign of life: the watchdog ends it, and it is started again (3 s here instead of 60)"
mkdir -p /etc/systemd/system/creto2.service.d
printf '[Service]\nWatchdogSec=3s\nTimeoutAbortSec=2s\n' >/etc/systemd/system/creto2.service.d/watchdog.conf
systemctl daemon-reload
show systemctl restart creto2
hold "ready, with signs of life" until_ is creto2 StatusText ready
was=$(of creto2 NRestarts)
show kill -STOP "$(of creto2 MainPID)"
hold "the watchdog has ended it" until_ bash -c 'journalctl -u creto2 --no-pager | grep -q "Watchdog timeout"'
hold "it was restarted" until_ isnt creto2 NRestarts "$was"
hold "and is ready again" until_ is creto2 StatusText ready
rm -r /etc/systemd/system/creto2.service.d
systemctl daemon-reload

step "systemctl restart, one node after the other, while writes go on"
(
	while [[ ! -e /run/enough ]]; do
		if ! write >/dev/null 2>>/run/lost; then echo lost >>/run/lost; fi
	done
) &
writer=$!
for u in creto creto2 creto3; do
	show systemctl restart $u
	hold "$u is ready" until_ is $u StatusText ready
done
touch /run/enough
wait $writer
hold "no write was lost" test ! -s /run/lost
[[ ! -s /run/lost ]] || sort /run/lost | uniq -c | head -5

step "systemctl stop of the node that leads: it hands over and ends in order"
l=$(leader) || l=creto
begin=$(date +%s%N)
show systemctl stop "$l"
took=$((($(date +%s%N) - begin) / 1000000))
show systemctl show -p ActiveState,Result,ExecMainCode,ExecMainStatus "$l"
hold "within TimeoutStopSec" test $took -lt 30000
hold "with success" is "$l" Result success
hold "it is not started again" is "$l" ActiveState inactive
hold "another one leads, and a write is recorded" until_ write
show systemctl start "$l"
hold "ready" until_ is "$l" StatusText ready

step "A configuration that is wrong: it stays down, and the reason is in the journal"
cp /var/lib/creto3/node.yaml /root/node3.yaml
echo 'no_such_setting: 1' >>/var/lib/creto3/node.yaml
show systemctl restart creto3
hold "failed" until_ is creto3 ActiveState failed
hold "not started again" is creto3 NRestarts 0
show bash -c 'journalctl -u creto3 --no-pager -o cat | grep no_such_setting | tail -1'
hold "the journal says why" bash -c 'journalctl -u creto3 --no-pager | grep -q no_such_setting'
cp /root/node3.yaml /var/lib/creto3/node.yaml
show systemctl reset-failed creto3
show systemctl start creto3
hold "ready" until_ is creto3 StatusText ready

finish
