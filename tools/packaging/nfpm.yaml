# The .deb and .rpm packages. Paths are relative to the directory that tools/release/pack prepares.
name: muster
arch: ${ARCH}
version: ${VERSION}
section: admin
maintainer: The muster authors
license: Apache-2.0
description: |-
  container orchestrator
  The client and the daemon, with their own copies of containerd, runc, BuildKit, Compose and restic.
recommends: [ca-certificates]
# "type: tree" makes the rpm own the directories, so it is used only for directories that belong to muster.
contents:
  - {src: root/bin/muster, dst: /usr/bin/muster}
  - {src: root/lib/muster, dst: /usr/lib/muster, type: tree}
  - {src: root/lib/systemd/system/muster.service, dst: /usr/lib/systemd/system/}
  - {src: root/etc/systemd/network/*, dst: /usr/lib/systemd/network/}
  - {src: root/etc/systemd/networkd.conf.d/*, dst: /usr/lib/systemd/networkd.conf.d/}
  - {src: root/etc/sysctl.d/*, dst: /usr/lib/sysctl.d/}
  - {src: root/etc/NetworkManager/conf.d/*, dst: /usr/lib/NetworkManager/conf.d/}
  - {src: root/etc/firewalld/services/*, dst: /usr/lib/firewalld/services/}
  - {src: root/etc/ufw/applications.d/muster, dst: /etc/ufw/applications.d/muster, type: config|noreplace}
  - {src: root/etc/needrestart/conf.d/muster.conf, dst: /etc/needrestart/conf.d/muster.conf, type: config|noreplace}
  - {src: root/share/doc/muster, dst: /usr/share/doc/muster, type: tree}
  - {src: root/share/man/man1/*, dst: /usr/share/man/man1/}
  - {src: root/share/bash-completion/completions/muster, dst: /usr/share/bash-completion/completions/}
  - {src: root/share/fish/vendor_completions.d/muster.fish, dst: /usr/share/fish/vendor_completions.d/}
  - {src: root/share/zsh/site-functions/_muster, dst: /usr/share/zsh/vendor-completions/, packager: deb}
  - {src: root/share/zsh/site-functions/_muster, dst: /usr/share/zsh/site-functions/, packager: rpm}
scripts:
  postinstall: postinstall
  preremove: preremove
rpm:
  # The default is the build machine's hostname, which would make the package differ between machines.
  buildhost: localhost
