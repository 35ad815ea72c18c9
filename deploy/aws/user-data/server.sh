#!/bin/bash
# Makes a stock Amazon Linux 2023 a server: installs the release, mounts the place's volume, and starts the server. Runs
# once, at the machine's first boot. It holds no secret. Terraform fills in each name in braces.
set -euo pipefail
export AWS_DEFAULT_REGION='${region}' AWS_MAX_ATTEMPTS=10
# By default the AWS CLI asks the metadata service for its keys only once, and gives up after a second.
export AWS_METADATA_SERVICE_NUM_ATTEMPTS=10 AWS_METADATA_SERVICE_TIMEOUT=5

# Auto Scaling replaces a machine that has shut down. Until then, its console shows what failed.
trap '[ $? = 0 ] || { echo "rebound: the boot has failed; this machine ends in 10 minutes"; shutdown -h +10; }' EXIT

echo "rebound: installing s3://${bucket}/${key}"
aws s3api get-object --bucket '${bucket}' --key '${key}' --version-id '${version}' /var/tmp/rebound.tar.gz >/dev/null
echo '${sha256}  /var/tmp/rebound.tar.gz' | sha256sum --check --quiet
tar --extract --gzip --no-overwrite-dir --file /var/tmp/rebound.tar.gz --directory /
rm /var/tmp/rebound.tar.gz

imds=http://169.254.169.254/latest
token=$(curl -sSf --retry 5 --retry-connrefused -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60' "$imds/api/token")
machine=$(curl -sSf --retry 5 -H "X-aws-ec2-metadata-token: $token" "$imds/meta-data/instance-id")

# The place's previous machine may hold the volume for some minutes more.
echo "rebound: attaching ${volume}"
disk=/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_$(tr -d - <<<'${volume}')
attached=false
until [ -e "$disk" ]; do
  [ "$SECONDS" -lt 900 ] || { echo "rebound: ${volume} has not appeared as $disk"; exit 1; }
  if $attached || aws ec2 attach-volume --volume-id '${volume}' --instance-id "$machine" --device /dev/sdf >/dev/null; then
    attached=true
    sleep 0.5
  else
    sleep 3
  fi
done

# Format only a blank volume. blkid also finds nothing on one that it cannot read, or whose first block is damaged.
head -c 1M "$disk" >/dev/null
if ! blkid --probe "$disk" >/dev/null; then
  if dumpe2fs -h -o superblock=32768 -o blocksize=4096 "$disk" >/dev/null 2>&1; then
    echo "rebound: the file system on ${volume} is damaged; repair it with e2fsck, or replace the volume"
    exit 1
  fi
  mkfs.ext4 -q -b 4096 -m 0 "$disk"
fi
# The server's unit requires this mount, so the server never mistakes a missing volume for an empty one.
mkdir -p /var/lib/rebound
echo "$disk /var/lib/rebound ext4 noatime,nofail 0 2" >>/etc/fstab
systemctl daemon-reload
mount /var/lib/rebound
resize2fs "$disk" || echo "rebound: the file system keeps its size"

id rebound >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/rebound rebound
mkdir -p /etc/rebound /etc/systemd/system/rebound-server.service.d
cat >/etc/rebound/server.toml <<'END_OF_SETTINGS'
${config}
END_OF_SETTINGS
/opt/rebound/rebound config check /etc/rebound/server.toml
cat >/etc/systemd/system/rebound-server.service.d/boot.conf <<'END'
[Service]
ExecStart=
ExecStart=/opt/rebound/rebound server --config /etc/rebound/server.toml --boot
StandardError=journal+console
END
# Without a load balancer, the server listens on ports 80 and 443.
if grep -q '^acme = ' /etc/rebound/server.toml; then
  printf '%s\n' '[Service]' {AmbientCapabilities,CapabilityBoundingSet}=CAP_NET_BIND_SERVICE PrivateUsers=no \
    >/etc/systemd/system/rebound-server.service.d/ports.conf
fi

# `sudo rebound-admin …` is `rebound …` with this server's certificate, which may do what an admin may.
cat >/usr/bin/rebound-admin <<'END'
#!/bin/sh
exec runuser -u rebound -- env REBOUND_SERVERS=127.0.0.1:7401 REBOUND_CREDENTIALS=/var/lib/rebound/data/tls /opt/rebound/rebound "$@"
END
chmod 0755 /usr/bin/rebound-admin

log_group='${log_group}'
if [ -n "$log_group" ]; then
  printf '%s\n' "AWS_DEFAULT_REGION=$AWS_DEFAULT_REGION" "LOG_GROUP=$log_group" "LOG_STREAM=$machine" \
    'CLUSTER=${cluster}' >/etc/rebound/logs.env
fi
systemctl daemon-reload
systemctl enable --now rebound-server
if [ -n "$log_group" ]; then
  systemctl enable --now rebound-logs || echo "rebound: the log is not sent to CloudWatch"
fi
echo "rebound: the server is started"
