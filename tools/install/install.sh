#!/bin/sh
# Installs one version of muster. It does not start or restart the daemon.
# Nothing runs before the last line, so a truncated download is harmless.
set -eu

# These are filled in when the release is packed.
version='@VERSION@'
url='@URL@'
checksums='@CHECKSUMS@'

usage() {
  cat <<EOF
Usage: sh install.sh [--from DIRECTORY|URL] [--prefix DIRECTORY]

Install muster $version, its systemd unit, and its firewall profiles and drop-ins in /etc.

  --from    location of the tarball (default: next to this script${url:+, or else $url})
  --prefix  installation prefix (default: /usr/local)

If DESTDIR is set, it is prepended to all paths, for building a machine image.
EOF
}

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

parse() {
  from='' prefix=/usr/local
  while [ $# -gt 0 ]; do
    case $1 in
    --from=*) from=${1#*=} ;;
    --prefix=*) prefix=${1#*=} ;;
    --from | --prefix)
      [ $# -gt 1 ] || fail "$1 requires a value"
      if [ "$1" = --from ]; then from=$2; else prefix=$2; fi
      shift
      ;;
    -h | --help) usage && exit ;;
    *) fail "unknown option \"$1\": use --from, --prefix or --help" ;;
    esac
    shift
  done
  case $prefix in
  '' | [!/]* | *[!A-Za-z0-9/._-]*) fail "--prefix \"$prefix\": use an absolute path of letters, digits and . _ -" ;;
  esac
}

architecture() {
  case $(uname -sm) in
  'Linux x86_64') echo amd64 ;;
  'Linux aarch64') echo arm64 ;;
  *) fail "this host is $(uname -sm): muster runs on Linux, on x86_64 and aarch64" ;;
  esac
}

# fetch FILE downloads or copies a release file into $work and verifies it.
fetch() {
  want=$(echo "$checksums" | grep -F "  $1") || fail "this release has no $1"
  if [ -z "$from" ] && [ -f "$(dirname "$0")/$1" ]; then from=$(dirname "$0"); fi
  case ${from:=$url} in
  '') fail "$1 is not next to this script: specify its directory or URL with --from" ;;
  http://* | https://*) curl -fsSL --retry 3 --connect-timeout 30 --speed-time 60 -o "$work/$1" "${from%/}/$1" ;;
  *) cp "$from/$1" "$work/$1" ;;
  esac || fail "cannot fetch $1 from $from"
  [ "$(cd "$work" && sha256sum "$1")" = "$want" ] || fail "$1 from $from has the wrong checksum; nothing was installed"
}

# each_program FUNCTION calls FUNCTION FILE DIRECTORY for the unit and for each binary.
each_program() {
  "$1" "$work/muster.service" "$units"
  for program in "$files"/lib/muster/*; do "$1" "$program" "$lib"; done
  # The muster binary is last, because once it is replaced, the node reports the new version as installed.
  "$1" "$files/bin/muster" "$to/bin"
}

# All files are staged before the first is renamed into place. A running daemon therefore never executes a partially
# written binary, and a full disk does not leave a mix of two versions.
stage() {
  # A link saves writing a file twice. In other directories, only a copy gets the right SELinux label.
  if [ "$2" != "$lib" ] || ! ln -f "$1" "$2/.${1##*/}.new" 2>/dev/null; then cp "$1" "$2/.${1##*/}.new"; fi
  sync "$2/.${1##*/}.new"
}
replace() { mv -f "$2/.${1##*/}.new" "$2/${1##*/}"; }
unstage() { rm -f "$2/.${1##*/}.new" || true; }

main() {
  parse "$@"
  name=muster-$version-linux-$(architecture)
  to=${DESTDIR:-}$prefix lib=${DESTDIR:-}$prefix/lib/muster units=${DESTDIR:-}/etc/systemd/system
  [ -n "${DESTDIR:-}" ] || [ "$(id -u)" = 0 ] || fail "installation requires root"
  umask 022
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  trap 'exit 130' HUP INT TERM
  fetch "$name.tar.gz"

  mkdir -p "$to/bin" "$lib" "$to/share" "$units"
  rm -rf "$lib"/.unpacked.* # left by a power loss
  unpacked=$(mktemp -d "$lib/.unpacked.XXXXXX")
  files=$unpacked/$name
  trap 'each_program unstage; rm -rf "$work" "$unpacked"' EXIT
  # The daemon detects a new binary by its modification time, so -m ignores the times in the tarball.
  tar -C "$unpacked" -xzmf "$work/$name.tar.gz"
  sed "s|/usr/local|$prefix|g" "$files/lib/systemd/system/muster.service" >"$work/muster.service"
  each_program stage
  for part in "$files"/share/*; do
    [ -d "$part" ] || continue
    mkdir -p "$to/share/${part##*/}" # it may be a symbolic link, as man is on some systems
    cp -R "$part"/* "$to/share/${part##*/}/"
  done
  # As with the packages, an upgrade keeps the user's changes to the ufw profile.
  [ ! -e "${DESTDIR:-}/etc/ufw/applications.d/muster" ] || rm -r "$files/etc/ufw"
  cp -R "$files"/etc/* "${DESTDIR:-}/etc/"
  each_program replace

  echo "Installed muster $version in $to."
  [ -z "${DESTDIR:-}" ] && [ -d /run/systemd/system ] || return 0
  systemctl daemon-reload
  if systemctl is-active --quiet muster; then
    echo 'The daemon was not restarted. Once all nodes have this version, run "muster swarm upgrade" on a manager.'
  else
    echo 'Start muster with: systemctl enable --now muster'
  fi
}

{ main "$@"; }
