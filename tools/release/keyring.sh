# shellcheck shell=bash
# The scripts that sign source this file. It sets up a temporary GnuPG home, so the user's own keyring is not involved.
#
#   SIGNING_KEY         a file with OpenPGP keys, armored or binary. Each secret key signs, and is published. A key with
#                       only its public part is retired: hosts remove it.
#   SIGNING_PASSPHRASE  the passphrase of the secret keys, if they have one

fail() {
  echo "${0##*/}: $*" >&2
  exit 1
}

# export_keys DIR writes the current public keys in binary form for apt and gpgv, and armored for rpm.
export_keys() {
  gpg --export "${current[@]}" >"$1/release-key.gpg"
  gpg --export --armor "${current[@]}" >"$1/release-key.asc"
}

# fingerprints OPTION prints the primary keys that a list option of gpg selects, oldest first.
fingerprints() {
  gpg "$1" --with-colons | awk -F: '$1 ~ /^(pub|sec)$/ { created = $6; getline; print created, $10 }' | sort -sn | cut -d' ' -f2
}

# keyring_text VERSION prints the content of release-keyring.asc.
keyring_text() {
  printf 'muster %s\nretired:%s\n' "$1" "$(fingerprints --list-keys | grep -vxF "${current[@]/#/-e}" | sed 's/^/ /' | tr -d '\n')"
  gpg --export --armor "${current[@]}"
}

[ -r "${SIGNING_KEY:-}" ] || fail "SIGNING_KEY must name a readable file with a secret OpenPGP key"
GNUPGHOME=$(mktemp -d)
export GNUPGHOME
trap 'gpgconf --kill gpg-agent; rm -rf "$GNUPGHOME"' EXIT
printf '%s\n' "${SIGNING_PASSPHRASE:-}" >"$GNUPGHOME/passphrase"
# rpmsign runs gpg itself, so the options go into a file.
cat >"$GNUPGHOME/gpg.conf" <<EOF
batch
yes
quiet
digest-algo SHA256
pinentry-mode loopback
passphrase-file $GNUPGHOME/passphrase
EOF

# gpg does not skip a byte order mark.
sed '1s/^\xef\xbb\xbf//' "$SIGNING_KEY" | gpg --import || fail "$SIGNING_KEY is not an OpenPGP key"
mapfile -t current < <(fingerprints --list-secret-keys)
[ ${#current[@]} -gt 0 ] || fail "$SIGNING_KEY must contain exactly one secret key, or more during a rotation"
for key in "${current[@]}"; do
  gpg --local-user "$key" --sign </dev/null >/dev/null || fail "key $key cannot sign: check SIGNING_PASSPHRASE and the key's expiry date"
done
# shellcheck disable=SC2034 # for the scripts that sign
signers=("${current[@]/#/--local-user=}")
# rpm and dnf 5 check only one signature. Every host has the oldest key.
# shellcheck disable=SC2034
oldest=${current[0]}
