#!/bin/bash
# Makes a stock Amazon Linux 2023 a worker: installs the release, writes the agent's settings, and starts the agent.
# Runs once, at the machine's first boot. Every program on the machine can read it, so it holds no secret. Terraform
# fills in each name in braces.
set -euo pipefail
export AWS_DEFAULT_REGION='${region}' AWS_MAX_ATTEMPTS=10
# By default the AWS CLI asks the metadata service for its keys only once, and gives up after a second.
export AWS_METADATA_SERVICE_NUM_ATTEMPTS=10 AWS_METADATA_SERVICE_TIMEOUT=5

# EC2 terminates a worker that has shut down. Until then, its console shows what failed.
trap '[ $? = 0 ] || { echo "rebound: the boot has failed; this machine ends in 5 minutes"; shutdown -h +5; }' EXIT
# From this, the agent learns how long the boot took.
cp /proc/uptime /run/rebound-user-data
mkdir -p /etc/rebound /etc/systemd/system/rebound-agent.service.d

# Without a leader, nobody else would end this machine. The watch comes first, since the boot may hang. It is a
# service, so it also runs when a stopped spare starts again. An agent that ends after a spot notice does not end the
# machine at once: a first hour is free only if EC2 ends it.
cat >/etc/rebound/watch <<'END'
agent() { systemctl show --value --property="$1" rebound-agent || echo 0; }
why="the agent does not keep running"
lost=0 before=0
while [ "$lost" -lt ${give_up_minutes} ]; do
  sleep 60
  pid=$(agent MainPID)
  if [ "$pid" = 0 ] && [ "$(agent ExecMainStatus)" = 12 ]; then
    why="the agent has reached no leader"
    break
  fi
  # The count never goes back: each crash also restarts the agent's own wait for a leader.
  if [ "$pid" = 0 ] || [ "$pid" != "$before" ]; then lost=$((lost + 1)); fi
  before=$pid
done
echo "rebound: $why, so this machine ends"
shutdown -h now
END
cat >/etc/systemd/system/rebound-watch.service <<'END'
[Unit]
Description=Powers off a bought worker that cannot work
[Service]
ExecStart=/bin/bash /etc/rebound/watch
Restart=on-failure
StandardOutput=journal+console
[Install]
WantedBy=multi-user.target
END
cat >/etc/systemd/system/rebound-agent.service.d/bought.conf <<'END'
[Service]
Environment=REBOUND_GIVE_UP_AFTER=${give_up_minutes}m
RestartPreventExitStatus=12
END
systemctl enable --now rebound-watch

imds=http://169.254.169.254/latest
token=$(curl -sSf --retry 5 --retry-connrefused -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 600' "$imds/api/token")
ask() { curl -sSf --fail-early --retry 5 -w '\n' -H "X-aws-ec2-metadata-token: $token" "$imds/meta-data/$1"; }
facts=$(ask '{instance-id,placement/region,placement/availability-zone-id,instance-type,instance-life-cycle}')
read -r name region zone type market <<<"$(xargs <<<"$facts")"

# Each of these prints an object of S3: BUCKET KEY VERSION. The AWS CLI needs seconds to start, so curl tries first.
keys=$(ask "iam/security-credentials/$(ask iam/security-credentials/)") || true
key() { sed -n 's/.*"'"$1"'" *: *"\([^"]*\)".*/\1/p' <<<"$keys"; }
s3=$(printenv AWS_ENDPOINT_URL || echo 'https://s3.${region}.amazonaws.com')
by_curl() {
  curl -sSf --connect-timeout 5 --speed-limit 100000 --speed-time 10 --aws-sigv4 'aws:amz:${region}:s3' \
    --user "$(key AccessKeyId):$(key SecretAccessKey)" -H "x-amz-security-token: $(key Token)" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$s3/$1/$2$([ -z "$3" ] || echo "?versionId=$3")"
}
by_cli() {
  echo "rebound: the AWS CLI fetches $2, since curl has failed" >&2
  aws s3api get-object --bucket "$1" --key "$2" $([ -z "$3" ] || echo "--version-id=$3") /dev/fd/3 3>&1 >/dev/null
}

# The invitation has the servers' addresses and the fingerprint of their authority. Fetch it beside the release.
invitation='${invitation}'
case "$invitation" in
  s3://*)
    IFS=/ read -r _ _ bucket key <<<"$invitation"
    by_curl "$bucket" "$key" '' >/etc/rebound/invitation || by_cli "$bucket" "$key" '' >/etc/rebound/invitation
    ;;
  ?*) echo "$invitation" >/etc/rebound/invitation ;;
esac &
invited=$!

# Unpacks the archive into a folder apart while it arrives. Fails unless its checksum is right.
unpack() {
  rm -rf /opt/rebound.new && mkdir -p /opt/rebound.new &&
    found=$({ "$1" "$bucket" "$key" "$version" | tee -p /dev/fd/4 | tar --extract --gzip --directory /opt/rebound.new \
      --wildcards opt/rebound/rebound-agent 'opt/rebound/lib*' opt/rebound/recognisers opt/rebound/licenses \
      'usr/lib/systemd/system/rebound-agent*.service'; } 4>&1 | sha256sum) &&
    { [ "$found" = "$sha256  -" ] || ! echo "rebound: the checksum of $key did NOT match"; }
}

# One line for each architecture. Without any, the image has the programs.
bucket='${bucket}' archives='${archives}'
if [ -n "$archives" ]; then
  own=$(grep "^$(uname -m) " <<<"$archives") || { echo "rebound: there is no archive for $(uname -m)"; exit 1; }
  read -r _ key version sha256 <<<"$own"
  # An image that has this archive already says so in a file.
  if ! grep -qs "^$sha256" /opt/rebound/archive.sha256; then
    echo "rebound: installing s3://$bucket/$key"
    unpack by_curl || unpack by_cli
    cp --recursive --no-dereference --link --force /opt/rebound.new/opt/rebound /opt
    cp /opt/rebound.new/usr/lib/systemd/system/* /usr/lib/systemd/system
    echo "$sha256" >/opt/rebound/archive.sha256
  fi
fi
wait "$invited"

# Only an image with NVIDIA's driver has GPUs. Listing them also makes their devices.
gpus=$(nvidia-smi --list-gpus 2>/dev/null | grep -c '^GPU' || true)
if [ "$gpus" = 0 ] && grep -qs 0x10de /sys/bus/pci/devices/*/vendor; then
  echo "rebound: this machine has a GPU, but its image has no driver for it, so it offers none; see gpu_workers"
fi

# The agent joins under the machine's instance id, by which the servers recognise the machine.
cat >/etc/rebound/agent.toml <<END
name = "$name"
pool = "$region/$zone/$type/$market"
imds = "ec2"
gpus = $gpus
END
cat >>/etc/rebound/agent.toml <<'END'
server = ${servers}
allow_url = ${photos}
END
results='${results}'
[ -z "$results" ] || echo "results = $results" >>/etc/rebound/agent.toml
[ -z "$invitation" ] || echo 'invitation = "/etc/rebound/invitation"' >>/etc/rebound/agent.toml

# Nobody can log in to a worker. `aws ec2 get-console-output` shows its console.
printf '%s\n' '[Service]' 'StandardError=journal+console' >/etc/systemd/system/rebound-agent.service.d/console.conf
if [ "$gpus" != 0 ]; then
  # CUDA would load this module at its first use, which the agent's user may not do.
  nvidia-modprobe --unified-memory --create-nvidia-device-file=0 || echo "rebound: CUDA may not find its device"
  {
    printf '%s\n' '[Service]' 'PrivateDevices=no'
    find /dev -path '/dev/nvidia*' -type c -printf 'DeviceAllow=%p rw\n'
  } >/etc/systemd/system/rebound-agent.service.d/gpus.conf
fi
systemctl daemon-reload
systemctl start rebound-agent
echo "rebound: the agent is started"
# The rest matters only when a stopped spare starts again.
systemctl enable --no-reload rebound-agent
rm -rf /opt/rebound.new
