# shellcheck shell=bash
# Functions for the tests of signed releases. Source this file at the top of the repository, with $dir set to an empty
# directory. It becomes the working directory.
set -euo pipefail
top=$PWD
cd "${dir:?}"
unset MUSTER_RELEASE_KEY

# new_key NAME ALGORITHM PASSPHRASE [GPG OPTION...] writes NAME.secret, NAME.asc and NAME.gpg. The key expires after
# two days.
new_key() (
  GNUPGHOME=$(mktemp -d)
  export GNUPGHOME
  trap 'gpgconf --kill gpg-agent; rm -rf "$GNUPGHOME"' EXIT
  echo 's2k-count 65536' >"$GNUPGHOME/gpg-agent.conf"
  gpg=(gpg --batch --quiet --pinentry-mode loopback --passphrase "$3" "${@:4}")
  "${gpg[@]}" --quick-generate-key "$1 <$1@example.com>" "$2" sign 2d
  "${gpg[@]}" --armor --export-secret-keys >"$1.secret"
  "${gpg[@]}" --armor --export >"$1.asc"
  "${gpg[@]}" --export >"$1.gpg"
  sed 's/^:-/-/' "$GNUPGHOME"/openpgp-revocs.d/* | "${gpg[@]}" --import
  "${gpg[@]}" --export >"$1.revoked"
)

# extend_key NAME COPY writes COPY.secret, COPY.asc and COPY.gpg, in which the key NAME expires after a year.
extend_key() (
  GNUPGHOME=$(mktemp -d)
  export GNUPGHOME
  trap 'gpgconf --kill gpg-agent; rm -rf "$GNUPGHOME"' EXIT
  gpg --batch --quiet --import "$1.secret"
  gpg --batch --quiet --quick-set-expire "$(gpg --list-keys --with-colons | awk -F: '$1 == "fpr" { print $10 }')" 1y
  gpg --armor --export-secret-keys >"$2.secret"
  gpg --armor --export >"$2.asc"
  gpg --export >"$2.gpg"
)

# pack VERSION ARCH... runs tools/release/pack on shell scripts in place of the programs, into the directory VERSION.
# Only "muster system" runs the real program.
pack() (
  version=$1
  shift
  mkdir -p tree/bin/tools
  cd tree
  ln -sf "$top"/{tools,LICENSE} .
  ln -sf "$top/bin/tools/nfpm" bin/tools/
  touch README.md CHANGELOG.md
  cat >bin/tools/manual <<'EOF'
#!/bin/sh
for file in man/man1/muster.1 bash-completion/completions/muster fish/vendor_completions.d/muster.fish zsh/site-functions/_muster; do
  install -D -m 0644 /dev/null "$2/$file"
done
EOF
  cat >bin/tools/sbom <<'EOF'
#!/bin/sh
touch "$4/sbom.cdx.json"
EOF
  for program in muster{,-init,-builder,-compose,-container,-kube} containerd{,-shim-runc-v2} runc restic; do
    printf '#!/bin/sh\necho muster version %s\n' "$version" >"bin/$program"
  done
  sed -i "1a [ \"\${1:-}\" != system ] || exec '$top/bin/muster' \"\$@\"" bin/muster
  chmod +x bin/tools/{manual,sbom}
  for arch; do install -D /dev/null ".cache/libseccomp-$arch/libseccomp-dev.version"; done
  SOURCE_DATE_EPOCH=1700000000 tools/release/pack "$version" "../$version" "${@/%/=bin}" >/dev/null
)

# alter FILE changes four bytes near the end, and keeps the size.
alter() { printf XXXX | dd of="$1" bs=1 seek=$(($(stat -c %s "$1") - 900)) conv=notrunc status=none; }

# refused MESSAGE COMMAND... requires that the command fails, and that its output matches the message.
refused() {
  local output
  if output=$("${@:2}" 2>&1) || ! grep -qE "$1" <<<"$output"; then
    printf '%s\nwant it to fail with "%s", got:\n%s\n' "${*:2}" "$1" "$output"
    exit 1
  fi
}
