#!/usr/bin/env bash
# rotation.sh DIR extends, rotates and retires a release key. Three hosts below DIR follow with the install script, apt
# and dnf, and a client with --from. Each is set up once, with a release that has no keyring, like 0.5.0.
dir=$1
# shellcheck source=integration/nodes/testdata/signing/lib.sh
source "$(dirname "$0")/lib.sh"
trap 'echo "line $LINENO failed: $BASH_COMMAND"' ERR
set -E
tools=$top/tools/release arch=$(dpkg --print-architecture) stored=etc/muster/release-key.gpg
export SIGNING_KEY=$dir/signing.asc

# release VERSION KEY... signs a release with the keys in the given files.
release() {
  cat "${@:2}" >signing.asc
  "$tools/sign-keyring" "$1" "$1"
  pack "$1" "$arch"
  "$tools/sign" "$1"
}

# new_root NAME creates a root in which the packages' scripts can run.
new_root() {
  install -D /bin/busybox "$1/bin/busybox"
  install -D "$top/bin/muster" "$1$top/bin/muster"
  for applet in sh base64 mkdir mv sync grep; do ln -s busybox "$1/bin/$applet"; done
  mkdir -p "$1"/{dev,tmp,etc/muster}
  mknod "$1/dev/null" c 1 3
}

apt_get() { APT_CONFIG=$dir/apt.conf apt-get --quiet --yes "$@"; }
dnf() {
  command dnf --assumeyes --quiet --refresh --config "$dir/dnf.conf" --noplugins --installroot "$dir/dnf" --releasever 1 \
    --setopt reposdir="$dir/repos" "$@" || return
  # The package's script leaves a process that waits for the end of the transaction.
  for _ in {1..300}; do
    [ -n "$(find /proc/[0-9]*/root -maxdepth 0 -lname "$dir/dnf" 2>/dev/null)" ] || return 0
    sleep 0.2
  done
  return 1
}
# The client verifies a release and stores its key before the first login, which this ssh rejects.
client() { refused 'no login' env HOME="$dir/client" PATH="$dir/ssh:$PATH" "$top/bin/muster" swarm init root@localhost --from "$@"; }

# upgrade VERSION publishes a release, and installs it everywhere.
upgrade() {
  "$tools/repository" site "$1"
  client "$1"
  DESTDIR=$dir/script sh "$1/install.sh"
  rm -rf apt/var/lib/apt/lists
  apt_get update --error-on=any 2>warnings
  diff /dev/null warnings
  apt_get upgrade
  dnf upgrade muster
  for program in script/usr/local/bin {apt,dnf}/usr/bin; do "$program/muster" | grep -F "$1"; done
}

# show prints the ID and expiry time of each key on its input.
show() { gpg --homedir "$dir/gnupg" --show-keys --with-colons 2>/dev/null | awk -F: '$1 == "pub" { print $5, $7 }' | sort; }

# expect KEY... requires exactly these keys everywhere. Another vendor's key must stay in rpm.
expect() {
  for file in {script,apt}/$stored client/.config/muster/contexts/release-key.gpg; do
    diff <(cat "$@" | show) <(show <"$file")
  done
  test "$(stat -c %a apt/$stored)" = 644
  diff <(cat vendor.gpg "$@" | show) <(rpm --root "$dir/dnf" --query --queryformat '%{DESCRIPTION}\n' gpg-pubkey | show)
}

mkdir -m 700 gnupg ssh repos
printf '#!/bin/sh\necho no login >&2; exit 255\n' >ssh/ssh
chmod +x ssh/ssh
new_key old rsa2048 '' --faked-system-time "$(date -d '1 day ago' +%s)"
new_key new rsa2048 ''
new_key vendor rsa2048 ''
extend_key old extended

pack 1.0.0 "$arch"
cat old.secret new.secret >signing.asc
refused 'run tools/release/sign-keyring' "$tools/sign" 1.0.0
cp old.secret signing.asc
"$tools/sign" 1.0.0
"$tools/repository" site 1.0.0

client 1.0.0 --release-key old.asc
DESTDIR=$dir/script sh 1.0.0/install.sh --release-key old.asc

new_root apt
mkdir -p apt/{etc/apt/{apt.conf.d,preferences.d},var/{lib/dpkg,log/apt,cache/apt/archives/partial}}
touch apt/var/lib/dpkg/status
cat >apt.conf <<END
Dir "$dir/apt";
DPkg::Options { "--root=$dir/apt"; "--log=/dev/null"; };
APT::Sandbox::User "root";
END
cp site/release-key.gpg apt/$stored
echo "deb [signed-by=$dir/apt/$stored] copy:$dir/site/deb stable main" >apt/etc/apt/sources.list
apt_get update
apt_get install muster

new_root dnf
ldd /usr/bin/rpm /usr/bin/rpmkeys | awk '/^\t/ { print $(NF - 1) }' | grep ^/ | sort -u | xargs cp -L --parents -t dnf
cp -rL --parents -t dnf /usr/bin/rpm /usr/bin/rpmkeys /usr/lib/rpm/{macros,rpmrc,rpmpopt-*}
echo "%_dbpath $(rpm --eval '%_dbpath')" >>dnf/usr/lib/rpm/macros
echo '[main]' >dnf.conf
printf '%s\n' '[muster]' name=muster "baseurl=file://$dir/site/rpm" "gpgkey=file://$dir/site/release-key.asc" \
  gpgcheck=1 repo_gpgcheck=1 >repos/muster.repo
rpm --root "$dir/dnf" --import vendor.asc
dnf install muster
expect old.gpg
index_keys=$(ls -d dnf/var/cache/dnf/muster-*/pubring)

# A later expiry date.
release 1.1.0 extended.secret
upgrade 1.1.0
expect extended.gpg
test ! -e "$index_keys"

# Both keys sign. A release changes no key if its check is skipped, or if it is signed by others.
release 1.2.0 new.secret extended.secret
release 1.2.1 vendor.secret extended.asc
for version in 1.2.0 1.2.1; do
  DESTDIR=$dir/script sh $version/install.sh --release-key none
  client $version --release-key none
done
MUSTER_RELEASE_KEY=none dpkg --root=apt --log=/dev/null --install 1.2.0/*.deb
dpkg --root=apt --log=/dev/null --install 1.2.1/*.deb 2>&1 | tee output
grep 'was not updated' output
expect extended.gpg
release 1.3.0 new.secret extended.secret
cp -r 1.3.0 swapped
cp swapped/{release-keyring,SHA256SUMS}.asc
refused 'no valid signature' env DESTDIR="$dir/script" sh swapped/install.sh
refused 'is not signed' "$tools/repository" site swapped
refused 'other keys' env SIGNING_KEY=new.secret "$tools/sign" 1.3.0
upgrade 1.3.0
expect extended.gpg new.gpg

# A downgrade changes no key, whatever its keyring has.
release 1.2.2 extended.secret new.asc
DESTDIR=$dir/script sh 1.2.2/install.sh
dpkg --root=apt --log=/dev/null --install 1.2.2/*.deb
dnf downgrade ./1.2.2/*.rpm
expect extended.gpg new.gpg

# The old key is retired, and no longer verifies anything.
release 1.4.0 new.secret extended.asc
upgrade 1.4.0
expect new.gpg
test ! -e "$index_keys"
cmp new.gpg site/release-key.gpg
release 1.5.0 extended.secret
"$tools/repository" site 1.5.0
refused 'no valid signature' env DESTDIR="$dir/script" sh 1.5.0/install.sh
refused 'not signed by the release key' env HOME="$dir/client" PATH="$dir/ssh:$PATH" "$top/bin/muster" swarm init root@localhost --from 1.5.0
rm -rf apt/var/lib/apt/lists
refused NO_PUBKEY apt_get update --error-on=any
refused 'GPG check FAILED' dnf --disablerepo muster --setopt localpkg_gpgcheck=1 upgrade ./1.5.0/*.rpm

# Older releases do not bring it back, also if one of them upgrades another.
for version in 1.2.0 1.3.0; do
  DESTDIR=$dir/script sh $version/install.sh
  client $version
  dpkg --root=apt --log=/dev/null --install $version/*.deb
  dnf --disablerepo muster install ./$version/*.rpm
  expect new.gpg
done
