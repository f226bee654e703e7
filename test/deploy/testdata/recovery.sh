
# The guide's cluster runs. These steps follow the runbooks on it.
calls() {
	for host in "${HOSTS[@]}"; do
		curl -sS --fail-with-body --cacert tls.crt --resolve "creto.example.org:443:$host" https://creto.example.org/inference/v1/messages \
			-H "Authorization: Bearer $token" -H 'anthropic-version: 2023-06-01' -H 'content-type: application/json' \
			-d '{"model": "small", "max_tokens": 16, "messages": [{"role": "user", "content": "Say hello."}]}'
	done
}
lose() { ssh "$1" 'sudo systemctl kill -s KILL creto; sudo systemctl disable --now creto; sudo find /var/lib/creto -mindepth 1 -delete'; }
token=$(creto auth token)
cp creto.recovery stored.recovery

# A dead host is replaced.
lose 192.0.2.11
status=0
creto setup creto.yaml || status=$?
test "$status" = 6
sed -i s/192.0.2.11/192.0.2.14/ creto.yaml
HOSTS[0]=192.0.2.14
runbook_replace
calls

# A host that has lost only its disk keeps its address.
lose 192.0.2.13
runbook_wiped
calls
creto setup creto.yaml 2>&1 | tee run.txt
grep -F 'the cluster matches' run.txt

# Monitoring needs no passphrase.
runbook_monitor
curl -sS --fail -k --cert monitoring/cert.pem --key monitoring/key.pem https://192.0.2.12:7403/metrics | grep -c '^creto_'
test "$(curl -sS -k --cert monitoring/cert.pem --key monitoring/key.pem -o /dev/null -w '%{http_code}' https://192.0.2.12:7403/debug/log)" = 403

# A restore test changes nothing.
sha256sum creto.recovery creto.state >before.txt
runbook_test
sha256sum -c before.txt
calls

# The file changes while the hosts cannot store backups, and then every host is lost.
sed -i 's/admins: \[platform-lead\]/admins: [platform-lead, contractor]/; s/, supervision: enforce//' creto.yaml
creto setup creto.yaml --yes
disconnect_backups
sed -i 's/, contractor//; s/budget: 5000USD/budget: 1000USD/; s|50USD/month}|50USD/month, supervision: enforce}|' creto.yaml
creto setup creto.yaml --yes 2>run.txt && exit 1
grep -F 'no backup has them yet' run.txt
creto setup creto.yaml && exit 1
calls
creto setup creto.yaml --export old-keys
CRETO_CONFIG=old-keys/authority/config.yaml creto ledger archive
for host in "${HOSTS[@]}"; do lose "$host"; done
connect_backups
cp stored.recovery creto.recovery
runbook_restore &>run.txt || { cat run.txt; exit 1; }
grep -F 'set the supervision of engineering: enforce' run.txt
grep -F 'Recorded again. Usage events' run.txt
grep -E 'when a tenant admin has confirmed https://.*/restore$' run.txt
rm -rf keys
creto setup creto.yaml --export keys
export CRETO_CONFIG="$PWD/keys/authority/config.yaml" CRETO_AS="$PWD/keys/authority/authority.key"
creto identity show platform-lead | grep -F tenant-admin
creto identity show contractor >run.txt
grep -F tenant-admin run.txt && exit 1
creto budget get engineering | grep -E "1,?000"
creto event submit --kind restore.review --body "{\"1\": $(creto event list --kind system.tenant.restored -q | tail -n 1)}"
creto kill-switch clear --all
calls
creto setup creto.yaml 2>&1 | tee run.txt
grep -F 'the cluster matches' run.txt
rm weed
