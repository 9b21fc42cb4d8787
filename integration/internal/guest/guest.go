package guest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/checkout"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
)

// timeout limits each command and each wait. It allows for a guest that gets a fraction of a core.
const timeout = 15 * time.Minute

// platform is a guest that tools/setup-vm has built.
type platform struct {
	suite, arch string
	// bin is the directory of the programs for arch.
	bin string
}

// emulator returns the start of QEMU's command line, and the device of the serial console.
func (p platform) emulator() (command []string, console string) {
	if p.arch == "arm64" {
		return []string{"qemu-system-aarch64", "-machine", "virt", "-cpu", "cortex-a72"}, "ttyAMA0" // a Raspberry Pi 4's CPU
	}
	// Emulating AVX is slower than running without it.
	return []string{"qemu-system-x86_64", "-cpu", "qemu64,+aes,+pclmulqdq,+ssse3,+sse4.1,+sse4.2,+popcnt"}, "ttyS0"
}

// guest is the running virtual machine.
type guest struct {
	platform
	t *testing.T
	// kernelArgs are added to the kernel command line at the next boot.
	kernelArgs string
	// provokedKill is what systemd has logged in this boot about a process that the test made it kill.
	provokedKill string
	// host provides the guest's addresses, directory and switch port.
	host   *nodes.Node
	client *nodes.Client
	cache  string
	exited <-chan error // receives the result of QEMU
}

// boot starts a fresh guest that has the contents of dist in its working directory. The rack's teardown kills it.
func boot(t *testing.T, rack *nodes.Rack, p platform, dist string) *guest {
	t.Helper()
	g := &guest{platform: p, t: t, host: rack.Spare[0], client: rack.Clients[0], cache: needs.Cached(t, "vm-"+p.suite+"-"+p.arch)}
	_, err := g.host.Output(t.Context(), "bash", "-ec", `cp --sparse=always "$0/disk" "$1"; mkfs.ext4 -q -d "$2" "$1/dist" 512M
		ip addr flush dev eth0; ip link add br0 type bridge; ip tuntap add tap0 mode tap
		for port in eth0 tap0; do ip link set $port master br0 up; done; ip link set br0 up`, g.cache, g.host.Dir, dist)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			journal, err := g.run("journalctl --no-pager --no-hostname --lines 300; tail /var/lib/muster/containerd/containerd.log")
			t.Logf("--- console ---\n%s\n--- journal (%v) ---\n%s", g.console(), err, journal)
		}
	})
	g.powerOn()
	return g
}

// powerOn starts QEMU and waits for SSH. QEMU exits when the guest reboots, because a boot after a reset takes
// twice as long. Without no_timer_check, the kernel can hang at boot on a busy host.
func (g *guest) powerOn() {
	g.t.Helper()
	command, console := g.emulator()
	command = append(command,
		"-accel", "tcg", "-smp", "1", "-m", "2048", "-nodefaults", "-no-reboot", "-display", "none", "-serial", "file:"+g.file("console"),
		"-kernel", filepath.Join(g.cache, "kernel"), "-append", fmt.Sprintf(
			"root=/dev/nvme0n1 rootwait rw console=%s %s quiet no_timer_check mitigations=off cryptomgr.notests net.ifnames=0 "+
				"systemd.default_timeout_start_sec=%.0f ip=%s::%s:24::eth0:none:%[5]s ip=[%s]:::64::eth0:none",
			console, g.kernelArgs, timeout.Seconds(), g.host.Addr, g.client.Addr, g.host.Addr6),
		"-drive", "if=none,id=root,format=raw,cache=unsafe,file="+g.file("disk"), "-device", "nvme,drive=root,serial=root",
		"-drive", "if=virtio,format=raw,readonly=on,file="+g.file("dist"), "-device", "virtio-rng-pci",
		"-netdev", "tap,id=lan,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-pci,netdev=lan,romfile=")
	qemu := g.host.Command(context.WithoutCancel(g.t.Context()), command[0], command[1:]...)
	qemu.Stderr = os.Stderr
	if err := qemu.Start(); err != nil {
		g.t.Fatal(err)
	}
	exited := make(chan error, 1)
	g.exited = exited
	go func() { exited <- qemu.Wait() }()
	g.await("true", "")
}

func (g *guest) file(name string) string { return filepath.Join(g.host.Dir, name) }

func (g *guest) console() string {
	text, _ := os.ReadFile(g.file("console")) // QEMU may not have created it yet
	return string(text)
}

// ssh shares one connection between all calls. That connection also forwards the daemon's sockets.
func (g *guest) ssh(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	out, err := g.client.Output(ctx, "ssh", append([]string{
		"-F", "none", "-i", filepath.Join(g.cache, "key"), "-S", g.file("ssh"), "-oControlMaster=auto", "-oControlPersist=yes",
		"-oBatchMode=yes", "-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-oLogLevel=error",
		"-oKexAlgorithms=curve25519-sha256", "-oStreamLocalBindUnlink=yes",
		"-L", g.file("muster.sock") + ":/run/muster/muster.sock", "-L", g.file("docker.sock") + ":/run/muster/docker.sock",
		"root@" + g.host.Addr.String(),
	}, args...)...)
	return strings.TrimSpace(out), err
}

// run runs a bash script in the guest, and returns its trimmed output.
func (g *guest) run(script string) (string, error) { return g.ssh("set -e; cd /mnt\n" + script) }

func (g *guest) must(script string) string {
	g.t.Helper()
	out, err := g.run(script)
	if err != nil {
		g.t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// expect checks the output of a script.
func (g *guest) expect(script, want string) {
	g.t.Helper()
	if got := g.must(script); got != want {
		g.t.Errorf("%s\nprinted:\n%s\nwant:\n%s", script, got, want)
	}
}

// await repeats a script until it succeeds with the given output.
func (g *guest) await(script, want string) {
	g.t.Helper()
	g.eventually(script, want, func() (string, error) { return g.run(script) })
}

// eventually polls until get returns want. It polls slowly, because each attempt takes CPU time from the guest.
func (g *guest) eventually(desc, want string, get func() (string, error)) {
	g.t.Helper()
	nodes.Eventually(g.t, desc, timeout, func() error {
		got, err := get()
		if err == nil && got != want {
			err = fmt.Errorf("got %q, want %q", got, want)
		}
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
}

// try runs the native client against the guest's daemon. The arguments are separated by spaces.
func (g *guest) try(format string, args ...any) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(checkout.Dir(), "bin", "muster"), strings.Fields(fmt.Sprintf(format, args...))...)
	cmd.Env = append(os.Environ(), "MUSTER_HOST=unix://"+g.file("muster.sock"), "HOME="+g.host.Dir)
	res, err := g.host.Run(cmd)
	if err == nil && res.Exit != 0 {
		err = fmt.Errorf("%s: exit status %d\n%s%s", cmd, res.Exit, res.Stdout, res.Stderr)
	}
	return strings.TrimSpace(res.Stdout), err
}

// muster is like try, but ends the test if the command fails. The emulated SSH server can be so slow that the client's
// connection attempt times out. The client has sent no request in that case, so the command is repeated.
func (g *guest) muster(format string, args ...any) string {
	g.t.Helper()
	deadline := time.Now().Add(timeout)
	out, err := g.try(format, args...)
	for err != nil && strings.Contains(err.Error(), "cannot reach the muster daemon") && time.Now().Before(deadline) {
		time.Sleep(time.Second)
		out, err = g.try(format, args...)
	}
	if err != nil {
		g.t.Fatal(err)
	}
	return out
}

// reboot reboots the guest, and checks that systemd did not have to wait for or kill any process.
func (g *guest) reboot() {
	g.t.Helper()
	// Ignore errors, because the reboot may close the connection before either command has returned.
	_, _ = g.run("systemctl reboot")
	_, _ = g.ssh("-O", "exit")
	select {
	case err := <-g.exited:
		if console := g.console(); err != nil || !strings.Contains(console, "Restarting system") || strings.Contains(console, "Waiting for process") {
			g.t.Errorf("the guest did not shut down cleanly: %v\n%s", err, console)
		}
	case <-time.After(timeout):
		g.t.Fatal("the guest did not shut down")
	}
	g.powerOn()
	g.await("systemctl is-active muster", "active")
	g.expect("journalctl -b -1 -o cat _PID=1 | grep -E 'timed out|Killing process|ordering cycle|muster.*remains running' || true", g.provokedKill)
	g.provokedKill = ""
}

func testdata(name string) string {
	return filepath.Join(checkout.Dir(), "integration/internal/guest/testdata", name)
}
