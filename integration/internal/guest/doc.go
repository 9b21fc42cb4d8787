// Package guest tests the .deb on a stock Debian host: a QEMU guest with Debian's kernel, systemd, cgroup v2,
// AppArmor, networkd, resolved, ufw and firewalld. tools/setup-vm builds the guests. The package also runs the Windows
// client under Wine.
//
// The guest takes the place of a rack's spare host. The rack's client is its gateway and name server, and the
// rack's node is the cluster's second node.
//
// The guest is emulated, so the test needs no KVM, but everything in it is about twenty times slower. The muster
// client therefore runs natively, through sockets that SSH forwards, and no check depends on a duration.
package guest
