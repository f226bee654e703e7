
# Runs SeaweedFS on the workstation, and gives every host its credentials. The hosts reach each bucket
# through its own SSH tunnel, so that one can fail alone.
export AWS_ACCESS_KEY_ID=creto AWS_SECRET_ACCESS_KEY=creto-secret AWS_EC2_METADATA_DISABLED=true
S3=http://127.0.0.1:8333
s3() { curl -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "$@"; }
mkdir ~/seaweed
env -C ~/seaweed "$PWD/weed" -logtostderr server -s3 -ip=127.0.0.1 -dir=. -master.port=9333 -volume.port=9340 -master.telemetry=false \
	-s3.port.iceberg=0 -volume.max=100 -master.volumeSizeLimitMB=64 -volume.minFreeSpace=0 >~/seaweed.log 2>&1 &
weed=$!
until s3 -X PUT "$S3/backups" 2>/dev/null; do kill -0 "$weed" && sleep 0.5 || { cat ~/seaweed.log; exit 1; }; done
s3 -X PUT "$S3/archive"
ssh -fN -o ExitOnForwardFailure=yes -R 8080:127.0.0.1:8080 -R 8081:127.0.0.1:8081 192.0.2.14
connect_backups() { for host in 192.0.2.1{1,2,3,4}; do ssh -fNM -S ~/"$host" -o ExitOnForwardFailure=yes -R 8333:127.0.0.1:8333 "$host"; done; }
disconnect_backups() { for host in 192.0.2.1{1,2,3,4}; do ssh -S ~/"$host" -O exit "$host"; done; }
connect_backups
ssh -fN -o ExitOnForwardFailure=yes -L 8334:127.0.0.1:8334 192.0.2.12
for host in 192.0.2.1{1,2,3,4}; do
	ssh -fN -o ExitOnForwardFailure=yes -R 8334:127.0.0.1:8333 "$host"
	printf '[Service]\nEnvironment=%s\n' "$(env | grep ^AWS_ | xargs)" |
		ssh "$host" 'sudo mkdir -p /etc/systemd/system/creto.service.d && sudo tee /etc/systemd/system/creto.service.d/aws.conf'
done
sed -i "s|^backups: .*|backups: s3://backups/creto?endpoint=$S3\&region=us-east-1\narchive: s3://archive/creto?endpoint=http://127.0.0.1:8334\&region=us-east-1|" creto.yaml

