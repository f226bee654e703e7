# Runs on the workstation. The guide_* functions are the fences of docs/operations/upgrade.md.
HOSTS=(192.0.2.11 192.0.2.12 192.0.2.13)

# Install the release by hand, as its documentation says.
nodes=()
for host in "${HOSTS[@]}"; do nodes+=(--node "$host:7400,$host:7401"); done
"./$RELEASE" init --dir cluster --cluster acme --plain "${nodes[@]}"
for n in 1 2 3; do
	scp -r "$RELEASE" creto.service cluster/node$n "${HOSTS[n - 1]}:"
	ssh "${HOSTS[n - 1]}" sudo bash -e <<-X
		useradd --system --user-group --home-dir /var/lib/creto --shell /usr/sbin/nologin creto
		install -m 0755 $RELEASE /usr/local/bin/creto
		mv node$n /var/lib/creto
		echo 'time: {max_error: 100ms}' >>/var/lib/creto/node.yaml
		chown -R creto:creto /var/lib/creto
		install -m 0644 creto.service /etc/systemd/system/creto.service
		systemctl enable --now creto
	X
done
export CRETO_ADDR=${HOSTS[0]}:7401,${HOSTS[1]}:7401,${HOSTS[2]}:7401
export CRETO_CA=cluster/admin/bundle.pem CRETO_ADMIN=cluster/admin/admin.key
export CRETO_CERT=cluster/admin/cert.pem CRETO_KEY=cluster/admin/key.pem
sudo dpkg -i creto_*.deb
until creto cluster status -o json | jq -e '.active_level == 8'; do sleep 1; done

# The release's CLI writes throughout.
(
	while [[ ! -e stop ]]; do
		"./$RELEASE" cluster token --role voter --ttl 1h -q >/dev/null && echo ok || echo failed
		sleep 0.1
	done >writes
) &
runs() { # HOST runs this binary, now and after a reboot
	test "$(ssh "$HOST" 'sudo readlink /proc/$(systemctl show -P MainPID creto)/exe')" = "$1"
	ssh "$HOST" grep "^ExecStart=$1" /etc/systemd/system/multi-user.target.wants/creto.service
}
for HOST in "${HOSTS[@]}"; do guide_install; guide_migrate; guide_restart; runs /usr/bin/creto; done
for HOST in "${HOSTS[@]}"; do guide_rollback; guide_restart; runs /usr/local/bin/creto; done
for HOST in "${HOSTS[@]}"; do guide_migrate; guide_restart; runs /usr/bin/creto; done
guide_finalize
until creto cluster status -o json | jq -e '.active_level == 9'; do sleep 1; done
touch stop
wait
grep -c ok writes
test "$(sort -u writes)" = ok

# The release now stays down and says why.
guide_rollback
ssh "$HOST" sudo systemctl restart creto && exit 1
until ssh "$HOST" sudo journalctl -u creto | grep "active level is 9, this binary knows 8"; do sleep 1; done
test "$(ssh "$HOST" systemctl show -P NRestarts creto)" = 0
