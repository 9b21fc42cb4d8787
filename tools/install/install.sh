#!/bin/sh
# Installs one version of muster. It does not start or restart the daemon.
# Nothing runs before the last line, so a truncated download is harmless.
set -eu

# These are filled in when the release is packed.
version='@VERSION@'
url='@URL@'
checksums='@CHECKSUMS@'

stored_key=${DESTDIR:-}/etc/muster/release-key.gpg

usage() {
  cat <<EOF
Usage: sh install.sh [--from DIRECTORY|URL] [--prefix DIRECTORY] [--release-key FILE|none] [--zstd]

Install muster $version, its systemd unit, and its firewall profiles and drop-ins in /etc.

  --from         location of the tarball (default: next to this script${url:+, or else $url})
  --prefix       installation prefix (default: /usr/local)
  --release-key  OpenPGP key that must have signed this and later releases, or none to skip the check
                 (default: \$MUSTER_RELEASE_KEY, or else $stored_key if it exists)
  --zstd         use the smaller .tar.zst, which needs zstd and 128 MiB of memory (default: the .tar.gz)

If DESTDIR is set, it is prepended to all paths, for building a machine image.
EOF
}

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

parse() {
  from='' format=tar.gz prefix=/usr/local key=${MUSTER_RELEASE_KEY:-}
  while [ $# -gt 0 ]; do
    case $1 in
    --from=*) from=${1#*=} ;;
    --prefix=*) prefix=${1#*=} ;;
    --release-key=?*) key=${1#*=} ;;
    --release-key=) fail "--release-key requires a value" ;;
    --from | --prefix | --release-key)
      [ $# -gt 1 ] || fail "$1 requires a value"
      case $1 in
      --from) from=$2 ;;
      --prefix) prefix=$2 ;;
      *) key=${2:?--release-key requires a value} ;;
      esac
      shift
      ;;
    --zstd) format=tar.zst ;;
    -h | --help) usage && exit ;;
    *) fail "unknown option \"$1\": use --from, --prefix, --release-key, --zstd or --help" ;;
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

# download FILE downloads or copies a release file into $work.
download() {
  case $from in
  http://* | https://*) curl -fsSL --retry 3 --connect-timeout 30 --speed-time 60 -o "$work/$1" "${from%/}/$1" ;;
  *) cp "$from/$1" "$work/$1" ;;
  esac
}

# dearmor FILE prints public keys in binary form, which is the only one that gpgv reads. Without its carriage returns
# and null bytes, a text file from Windows is ASCII.
dearmor() {
  armored=$(tr -d '\r\000' <"$1" | LC_ALL=C sed -n '/-----BEGIN PGP PUBLIC KEY BLOCK/,/-----END/p')
  if [ -n "$armored" ]; then
    echo "$armored" | tr -d ' \t' | LC_ALL=C grep -aE '^[A-Za-z0-9+/]+=*$' | base64 -d
  else
    cat "$1"
  fi
}

# verify LINE checks that the release key, if one is known, has signed a line of checksums.
verify() {
  if [ -z "$key" ] && [ -s "$stored_key" ]; then key=$stored_key; fi
  case $key in '' | none) return ;; esac
  remedy='specify another key with --release-key FILE, or skip verification with --release-key none'
  command -v gpgv >/dev/null ||
    fail "install gpgv, to verify the release with $key; on Amazon Linux, run: dnf swap gnupg2-minimal gnupg2"
  # The key may be a pipe, which can be read only once.
  cat "$key" >"$work/key" || fail "cannot read the release key $key"
  dearmor "$work/key" >"$work/key.gpg" || fail "the release key $key is damaged"
  # The first byte is the tag of a public key packet. gpgv would report another file as a wrong signature.
  case $(od -An -tx1 -N1 "$work/key.gpg") in
  *9[89a] | *c6) ;;
  *) fail "the release key $key is not an OpenPGP public key, as \"gpg --export\" writes it" ;;
  esac
  download SHA256SUMS || fail "cannot fetch SHA256SUMS from $from"
  download SHA256SUMS.asc || fail "$from has no signature; $remedy"
  status=$(gpgv --homedir "$work" --keyring "$work/key.gpg" --status-fd 1 "$work/SHA256SUMS.asc" "$work/SHA256SUMS" 2>"$work/log") || true
  # Only GOODSIG counts: gpgv succeeds for an expired or revoked key, and fails if a second signer is unknown.
  if ! echo "$status" | grep -q '^\[GNUPG:\] GOODSIG '; then
    cat "$work/log" >&2
    fail "$from has no valid signature by $key; $remedy"
  fi
  echo "$status" | sed -n 's/^\[GNUPG:\] VALIDSIG .* /The release is signed by key /p' >&2
  grep -qxF "$1" "$work/SHA256SUMS" || fail "this script does not belong to the signed release in $from; nothing was installed"
}

# store_key keeps the key that verified this release, for later upgrades. It then applies the release's keyring.
store_key() {
  [ -e "$work/key.gpg" ] || return 0
  mkdir -p "${stored_key%/*}"
  cp "$work/key.gpg" "$stored_key.new"
  sync "$stored_key.new" -d
  mv -f "$stored_key.new" "$stored_key"
  [ -e "$files/lib/muster/release-keyring.asc" ] || return 0
  installed=$("$to/bin/muster" --version 2>/dev/null | cut -d' ' -f3)
  "$files/bin/muster" system update-key "$stored_key" "$files/lib/muster/release-keyring.asc" "$installed" || true
}

# fetch FILE downloads a release file into $work and verifies it.
fetch() {
  want=$(echo "$checksums" | grep -F "  $1") || fail "this release has no $1"
  if [ -z "$from" ] && [ -f "$(dirname "$0")/$1" ]; then from=$(dirname "$0"); fi
  [ -n "${from:=$url}" ] || fail "$1 is not next to this script: specify its directory or URL with --from"
  verify "$want"
  download "$1" || fail "cannot fetch $1 from $from"
  [ "$(cd "$work" && sha256sum "$1")" = "$want" ] || fail "$1 from $from has the wrong checksum; nothing was installed"
}

# unpack FILE extracts a tarball into $unpacked. The daemon detects a new binary by its modification time, so -m ignores
# the times in the tarball.
unpack() {
  case $1 in
  *.gz) tar -C "$unpacked" -xzmf "$1" ;;
  # Not every tar can run zstd, and tar may accept a stream that ends early.
  *) { zstd -dc "$1" || : >"$work/failed"; } | tar -C "$unpacked" -xmf - && [ ! -e "$work/failed" ] ;;
  esac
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
  sync "$2/.${1##*/}.new" -d # without -d, the sync of Rust coreutils waits for all file systems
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
  fetch "$name.$format"

  mkdir -p "$to/bin" "$lib" "$to/share" "$units"
  rm -rf "$lib"/.unpacked.* # left by a power loss
  unpacked=$(mktemp -d "$lib/.unpacked.XXXXXX")
  files=$unpacked/$name
  trap 'each_program unstage; rm -rf "$work" "$unpacked"' EXIT
  unpack "$work/$name.$format" || fail "cannot unpack $name.$format; nothing was installed"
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
  store_key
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
