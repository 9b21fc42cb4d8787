#!/usr/bin/env bash
# script.sh DIR checks how the install script verifies and stores release keys.
dir=$1
# shellcheck source=integration/nodes/testdata/signing/lib.sh
source "$(dirname "$0")/lib.sh"
sign=$top/tools/release/sign
export PACKAGES='' DESTDIR=$dir/root
stored=root/etc/muster/release-key.gpg

new_key ours ed25519 ''
new_key other ed25519 ''
for version in 1.0.0 1.1.0; do pack $version "$(dpkg --print-architecture)"; done
cp -r 1.1.0 unsigned
cp -r 1.1.0 foreign
refused 'exactly one secret key' env SIGNING_KEY=ours.asc "$sign" 1.0.0
refused 'readable file' env SIGNING_KEY=missing "$sign" 1.0.0
for version in 1.0.0 1.1.0; do SIGNING_KEY=ours.secret "$sign" $version; done
{ printf '\xef\xbb\xbf'; sed 's/$/\r/' other.secret; } >windows.secret
SIGNING_KEY=windows.secret "$sign" foreign
cp -r 1.1.0 altered
echo >>altered/SHA256SUMS

# A rejected first installation leaves nothing behind.
for key in other.asc ours.revoked; do
  refused 'no valid signature' sh 1.0.0/install.sh --release-key $key
done
for key in ours.secret /dev/null; do
  refused 'not an OpenPGP public key' sh 1.0.0/install.sh --release-key $key
done
refused 'cannot read' sh 1.0.0/install.sh --release-key missing
refused 'requires a value' sh 1.0.0/install.sh --release-key ''
refused 'no valid signature' env MUSTER_RELEASE_KEY=other.asc sh 1.0.0/install.sh
mkdir minimal
for tool in id uname mktemp rm grep dirname; do ln -s "$(command -v $tool)" minimal; done
refused 'dnf swap gnupg2-minimal' env PATH="$dir/minimal" /bin/sh 1.0.0/install.sh --release-key ours.asc
test ! -e root

# Without a key, nothing is verified or stored.
for release in unsigned foreign; do sh $release/install.sh; done
test ! -e $stored

{ printf '\xef\xbb\xbf'; sed 's/$/\r/' ours.asc; } >crlf.asc
iconv -f UTF-8 -t UTF-16 ours.asc >utf16.asc
cat other.asc ours.asc >both.asc
sh 1.0.0/install.sh --release-key both.asc
for key in ours.gpg ours.asc crlf.asc utf16.asc 1.0.0/release-key.asc; do
  rm $stored
  sh 1.0.0/install.sh --release-key $key
  cmp ours.gpg $stored
done

# The stored key applies to upgrades.
cp -r root before
refused 'has no signature' sh unsigned/install.sh
refused 'no valid signature' sh foreign/install.sh
refused 'no valid signature' sh altered/install.sh
refused 'no valid signature' sh 1.1.0/install.sh --release-key other.asc
refused 'does not belong' sh 1.1.0/install.sh --from 1.0.0
refused 'does not belong' sh 1.1.0/install.sh --from 1.0.0 --zstd
diff -r before root
sh 1.1.0/install.sh
root/usr/local/bin/muster | grep 1.1.0
sh 1.0.0/install.sh --zstd
root/usr/local/bin/muster | grep 1.0.0

# Without -d, the sync of Rust coreutils waits for all file systems.
printf '#!/bin/sh\ncase " $* " in *" -d "*) ;; *) exit 1 ;; esac\n' >minimal/sync
chmod +x minimal/sync
PATH=$dir/minimal:$PATH sh 1.1.0/install.sh

sh unsigned/install.sh --release-key none
cmp ours.gpg $stored
sh foreign/install.sh --release-key=other.asc
cmp other.gpg $stored
