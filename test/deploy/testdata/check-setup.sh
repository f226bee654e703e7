
# The guide ends here. Check what it has built.
creto budget get | tee budget.txt
grep -F 1.05 budget.txt
test "$(ls cluster | xargs)" = "bundle.pem trust.txt"

# The printed commands apply an edit, without the first run's directories.
rm -r cluster
echo '  log: {level: warn}' >>creto.yaml
creto setup creto.yaml --yes | grep '^  tar' >update.sh
test "$(wc -l <update.sh)" = 3
bash -e update.sh
creto setup creto.yaml --yes >last-run.txt
grep update-node last-run.txt && exit 1
test ! -e cluster/update/node1
creto run -- claude -p 'Say hello.'

# Without the passphrase, setup names the runbook, and a provider's key can still be replaced.
CRETO_PASSPHRASE_FILE=oidc.secret creto setup creto.yaml 2>run.txt && exit 1
grep -F lost-passphrase.md run.txt
echo second-key >~/valid-keys
for host in "${HOSTS[@]}"; do ssh "$host" sudo -u creto tee /var/lib/creto/keys/provider-anthropic.key <~/valid-keys; done
until creto run -- claude -p 'Say hello.'; do sleep 1; done
for host in "${HOSTS[@]}"; do
	ssh "$host" systemctl is-enabled creto
	ssh "$host" sudo -u creto creto doctor --dir /var/lib/creto
	mkdir "scheduled-$host"
	ssh "$host" sudo tar -c -C /var/lib/creto/backups . | tar -x -C "scheduled-$host"
	creto verify "scheduled-$host"/state/*.creto-backup "scheduled-$host"/keyrings/*.creto-keyring --trust cluster/trust.txt
done
