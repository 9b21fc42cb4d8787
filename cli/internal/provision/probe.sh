# Prints NAME=VALUE lines that describe the host, and changes nothing. $1 is the daemon's socket, $2 is the
# staging directory, and $3 is the file of the release key.
set +e
exec 2>/dev/null
flock 9 9<"$2" # wait for an installation that an interrupted command left running
echo "instance=$(cat /proc/sys/kernel/random/boot_id)$(readlink /proc/self/ns/net)"
echo "system=$(uname -s)"
echo "machine=$(uname -m)"
echo "kernel=$(uname -r)"
echo "time=$(date +%s)"
echo "login=$(echo "$SSH_CONNECTION" | cut -d' ' -f3)"
echo "sudo=${SUDO_UID:+yes}"
echo "free=$(df -Pk /var/cache /var | awk 'NR == 2 { print $4 }')"
[ -d /run/systemd/system ] && echo systemd=yes
echo "missing=$(for tool in flock gzip sha256sum tar; do command -v $tool >/dev/null || printf '%s ' $tool; done)"
zstd --version >/dev/null && echo zstd=yes
echo "memory=$(awk '$1 == "MemAvailable:" { print $2 }' /proc/meminfo)"

if ufw status | grep -q '^Status: active' && ! overrides_ufw; then
  echo firewall=ufw
elif firewall-cmd --quiet --state; then
  echo firewall=firewalld
else
  echo "firewall=$(other_firewall)" # see iptables.sh
fi

program=$(systemctl show --value -p ExecStart muster | sed -n 's/^{ path=\([^ ]*\) .*/\1/p')
# Without the unit, a binary counts as installed only if a daemon is running.
[ -z "$program" ] && [ -S "$1" ] && program=$(command -v muster)
version=$("$program" --version | cut -d' ' -f3)
if dpkg-query --search "$program" | grep -q '^muster:'; then
  echo package=deb
  [ "$(dpkg-query -W -f '${db:Status-Status}' muster)" = installed ] || version=
elif [ "$(rpm --query --file --queryformat '%{NAME}' "$program")" = muster ]; then
  echo package=rpm
fi
echo "free_prefix=$(df -Pk "$(dirname "${program:-/usr/local/muster}")" /usr | awk 'NR == 2 { print $4 }')"
echo "pid=$(systemctl show --value -p MainPID muster)"
# The limit is above that of a valid key, and keeps the start of this output from being discarded.
echo "release_key=$(head -c 40000 "${3:-}" | base64 | tr -d '\n')"
echo "program=$program"
echo "version=$version"
if [ -e /var/lib/dpkg/status ]; then
  echo native=deb
elif command -v rpm >/dev/null; then
  echo native=rpm
fi

"$program" --host "unix://$1" info --format 'running={{.Version}}
state={{.State}}
node={{.NodeID}}
cluster={{.ClusterID}}
role={{.Role}}' || { [ -e /var/lib/muster/identity/node.pem ] && echo state=stopped; }
exit 0
