
# The guide_* functions are fences of the documentation. RELEASE is the released program.
fails() { # the pattern of the expected output, then the command
	if "${@:2}" &>run.txt || ! grep -E "$1" run.txt; then cat run.txt && exit 1; fi
}
prints() { "${@:2}" 2>&1 | tee run.txt && grep -qE "$1" run.txt; }
on_hosts() { for host in "${HOSTS[@]}"; do ssh "$host" "$@"; done; }
pids() { on_hosts systemctl show -P MainPID creto; }
repack() { # the version and the name of a deb with the files in ~/tree
	sed -i "s/^Version: .*/Version: $1/" ~/tree/DEBIAN/control
	(cd ~/tree && md5sum usr/bin/* >DEBIAN/md5sums)
	dpkg-deb --root-owner-group -Znone -b ~/tree "$2"
}

# The release sets up the cluster, from a package with its program.
new_certificate renewed
cat tls.crt renewed.crt >~/trusted.crt
export SSL_CERT_FILE=~/trusted.crt
sed -i '/^drain:/d; s/budget: 5000USD/budget: 90000USD/; s/member_budget: 50USD/member_budget: 50000USD/' creto.yaml
echo 'drain: {delay: 1s, wait: 100s}' >>creto.yaml
dpkg-deb -R creto_*.deb ~/tree
mv "$RELEASE" ~/release
cp ~/release ~/tree/usr/bin/creto
repack 0.0.0~0 ~/release.deb
for host in "${HOSTS[@]}"; do ssh "$host" 'cat >creto.deb && sudo dpkg -i creto.deb && rm creto.deb' <~/release.deb; done
sed -i 's/, supervision: enforce//' creto.yaml # the clients are scripts, which have no hook
~/release setup creto.yaml | tee first-run.txt
grep '^  tar' first-run.txt >start.sh
bash -e start.sh
~/release setup creto.yaml --yes
register_redirect
timeout 90 ~/release login https://creto.example.org

# These clients never repeat a call. The long streams outlast the 30 seconds of a shutdown.
load=()
token=$(creto auth token)
for seconds in 1 1 2 35 38 41; do
	ANTHROPIC_BASE_URL=https://creto.example.org/inference ANTHROPIC_API_KEY=$token bash streams.sh "$seconds" stop &
	load+=($!)
done
no_call_failed() { date +%T && if grep -v '^ok' calls.txt; then exit 1; fi; }

# A bad package changes no host.
before=$(pids)
head -c 5000000 creto_*.deb >~/cut.deb
fails 'the package is damaged' creto setup creto.yaml --package ~/cut.deb --yes
fails 'not Creto' creto setup creto.yaml --package /mnt/debian/sudo_*.deb --yes
test "$(pids)" = "$before"

# A node that does not start with the new package gets the release back.
cp /usr/bin/creto ~/tree/usr/bin/creto
only_release="sha256sum /usr/bin/creto | grep $(sha256sum <~/release | cut -c-64)"
sed -i "/^ExecStart=/i ExecStartPre=/bin/sh -c '$only_release'" ~/tree/usr/lib/systemd/system/creto.service
repack 0.0.0~1 ~/broken.deb
fails 'runs again with its previous settings' creto setup creto.yaml --package ~/broken.deb --yes
test "$(on_hosts creto version | sort -u)" = "$(~/release version | sort -u)"
no_call_failed

# The upgrade. Clients that keep their connections repeat nothing either.
~/release run -- bash streams.sh 35 upgraded &
load+=($!)
prints 'not finalized' guide_setup
touch upgraded
prints 'Nothing to do' guide_setup
fails 'older than the installed' creto setup creto.yaml --package ~/release.deb --yes
prints 'is at feature level 9' guide_setup-finalize
no_call_failed

# More clients keep their connections, with the new CLI.
for seconds in 1 5; do
	creto run -- bash streams.sh "$seconds" stop &
	load+=($!)
done

# A provider's key and the certificate need no restart.
before=$(pids)
echo second-key | tee anthropic.key >>~/valid-keys
guide_change
sed -i /provider-key/d ~/valid-keys
cp renewed.crt tls.crt
cp renewed.key tls.key
guide_change
for host in "${HOSTS[@]}"; do
	curl -sS --fail --cacert renewed.crt --resolve "creto.example.org:443:$host" https://creto.example.org/inference/readyz
done
test "$(pids)" = "$before"
no_call_failed

# The rotation.
creto setup creto.yaml --export old
CRETO_CONFIG=old/admin/config.yaml creto cluster backup --out old.creto-backup --keyring old.creto-keyring
echo 'another passphrase' >new-passphrase
prints 'The rotation is finished' guide_rotate
export CRETO_PASSPHRASE_FILE=$PWD/new-passphrase
no_call_failed
old_keys_are_refused() {
	rm -rf new
	creto setup creto.yaml --export new
	local old=(env CRETO_PASSPHRASE_FILE=/home/alice/passphrase CRETO_HEADS=off) # the CLI would report the restore
	fails 'replaced by a rotation' "${old[@]}" CRETO_CONFIG=new/authority/config.yaml creto kill-switch set --all --as old/authority/authority.key
	for admin in admin admin2; do
		fails 'replaced by a rotation' "${old[@]}" CRETO_CONFIG=new/admin/config.yaml creto cluster token --role voter --as "old/$admin/admin.key"
	done
	for host in "${HOSTS[@]}"; do
		curl -sSk --fail --cert new/admin/cert.pem --key new/admin/key.pem "https://$host:7403/livez"
		fails 'curl: .(35|55|56)' curl -sSk --cert old/admin/cert.pem --key old/admin/key.pem "https://$host:7403/livez"
	done
	test -z "$(on_hosts sudo find /var/lib/creto/keys -name 'retired-*')"
	test -z "$(find cluster -name '*.key' -o -name key.pem -o -name kek)"
}
old_keys_are_refused

# A setting that stops a node reaches only the first host, and is taken back there.
sed -i 's/^node:/&\n  listen: {health: "0.0.0.0:22"}/' creto.yaml
fails 'address already in use.*runs again with its previous settings' guide_change
grep -F 'Stopped after 0 of 3 hosts' run.txt
sed -i '/listen: {health/d' creto.yaml
prints 'the cluster matches' guide_change

# An interrupted run is resumed.
sed -i 's/^node:/&\n  limits: {connections: 2000}/' creto.yaml
/usr/bin/creto setup creto.yaml --ssh --yes &>run.txt &
until grep Draining run.txt; do kill -0 $! && sleep 0.1; done
kill $!
guide_change
prints 'the cluster matches' guide_change

# A running host is replaced, and leaves no money held.
ssh -fN -o ExitOnForwardFailure=yes -R 8080:127.0.0.1:8080 -R 8081:127.0.0.1:8081 192.0.2.14
sed -i s/192.0.2.11/192.0.2.14/ creto.yaml
HOSTS[0]=192.0.2.14
prints 'Draining the node at 192.0.2.11' guide_replace

touch stop
wait "${load[@]}"
no_call_failed
sort calls.txt | uniq -c
for ((i = 0; i < 120; i++)); do # the running gateways return their spares after a minute
	creto inference calls -o json &>open.txt
	if [[ $(cat open.txt) == '[]' ]]; then break; fi
	sleep 1
done
diff open.txt - <<<'[]'
test "$(creto inference calls --all --limit 0 -q | wc -l)" -ge "$(wc -l <calls.txt)"

# The removed node does not hold up another rotation.
cp new-passphrase second-passphrase
echo 'a third passphrase' >new-passphrase
CRETO_PASSPHRASE_FILE=second-passphrase prints 'The rotation is finished' guide_rotate
grep -F 'revoke the node' run.txt && exit 1

# A backup from before both rotations does not bring the old keys back.
on_hosts 'sudo systemctl kill -s KILL creto; sudo systemctl disable --now creto; sudo find /var/lib/creto -mindepth 1 -delete'
mv cluster cluster.old
prints 'The rotation is finished' creto setup creto.yaml --ssh --yes --restore old.creto-backup
old_keys_are_refused
