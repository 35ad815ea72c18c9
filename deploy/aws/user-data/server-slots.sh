
# With `server_slots`, this follows server.sh, and starts a worker beside the server. That worker decodes strangers'
# photos on a machine with the authority's key and the servers' role, and must reach neither.

# The server runs by now, and can do without this worker.
trap '[ $? = 0 ] || echo "rebound: the worker beside the server is not started"' EXIT

useradd --system --user-group --home-dir /var/lib/rebound-agent rebound-agent
install -m 0640 -g rebound-agent /dev/null /etc/rebound/invitation
install -m 0600 /dev/null /etc/rebound/keys.env
chgrp rebound /etc/rebound/server.toml
chmod 0640 /etc/rebound/server.toml
cat >/etc/rebound/keys.env <<END
AWS_CONTAINER_AUTHORIZATION_TOKEN=$(cat /proc/sys/kernel/random/uuid)
AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:7431/
AWS_DEFAULT_REGION=$AWS_DEFAULT_REGION
AWS_MAX_ATTEMPTS=$AWS_MAX_ATTEMPTS
REBOUND_AGENT_NAME=server-${number}
WORKER_ROLE=${role}
END

# A slot has room for shelf-large.
memory_mib=$((${slots} * 1536))
cat >/etc/rebound/agent.toml <<'END'
invitation = "/etc/rebound/invitation"
slots = ${slots}
max_loaded_mib = 512
allow_url = ${photos}
END
echo "memory_mib = $memory_mib" >>/etc/rebound/agent.toml
results='${results}'
[ -z "$results" ] || echo "results = $results" >>/etc/rebound/agent.toml

cat >/etc/rebound/may-work <<'END'
# systemd only warns if it cannot enforce IPAddressDeny.
if curl -s -o /dev/null --connect-timeout 1 http://169.254.169.254/; then
  echo "rebound: this worker could reach the metadata service, so it does not start" >&2
  exit 1
fi
# Without keys, it would take photos in S3 and fail them.
curl -s -o /dev/null --retry 30 --retry-delay 1 --retry-connrefused "$AWS_CONTAINER_CREDENTIALS_FULL_URI" ||
  { echo "rebound: rebound-keys has no keys for this worker yet" >&2; exit 1; }
END
mkdir -p /etc/systemd/system/rebound-agent.service.d
cat >/etc/systemd/system/rebound-agent.service.d/beside.conf <<END
[Unit]
# It stops first, while its server can still hear the good-bye.
After=rebound-server.service rebound-keys.service
PartOf=rebound-keys.service
[Service]
User=rebound-agent
EnvironmentFile=/etc/rebound/keys.env
ExecStartPre=/bin/sh /etc/rebound/may-work
ExecStartPre=+/bin/sh -c 'rebound-admin worker token create --quiet --ttl 10m >/etc/rebound/invitation'
# Each start has a new invitation, so a refusal is not final.
RestartPreventExitStatus=
RestartSec=10
IPAddressDeny=169.254.169.254 fd00:ec2::254
InaccessiblePaths=/var/lib/rebound
MemoryMax=$((memory_mib + 256))M
OOMScoreAdjust=500
CPUQuota=${slots}00%
CPUWeight=10
StandardError=journal+console
END
systemctl daemon-reload
systemctl enable --now --no-block rebound-keys rebound-agent
