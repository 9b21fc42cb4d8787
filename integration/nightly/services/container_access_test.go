package services

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/internal/terminal"
	"github.com/muster/muster/integration/load"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// accessScenario has three managers. The user works on one, the tasks run on another, and the third is the
// initial leader.
type accessScenario struct {
	*fleet.Fleet
	user, host *nodes.Node
}

// TestContainerAccess runs every container access command against tasks on another node.
func TestContainerAccess(t *testing.T) {
	t.Parallel()
	f := fleet.Start(t, 3, 3)
	s := accessScenario{f, f.Nodes[1], f.Nodes[2]}
	f.Load(pack.Busybox("busybox:latest"), s.user)
	f.Load(pack.Busybox("tools:latest"), s.user)
	// Make the run directory's path traversable, which tasks with --userns need.
	for dir := s.host.RunDir(); strings.HasPrefix(dir, os.TempDir()+"/"); dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o711); err != nil {
			t.Fatal(err)
		}
	}
	bare := s.host.Inventory()
	s.run(t, `create() { muster service create -q --timeout 1m --update-monitor 0s --constraint node.hostname==`+s.host.Name+` "$@"; }
		muster network create back
		create --name web --init -p 8111:80 -e KEPT=yes --mount type=tmpfs,target=/scratch busybox httpd -f -p 80
		create --name mapped --init --userns auto --network back --mount target=/data busybox httpd -f -p 127.0.0.1:80
		create --name shell --stdin --tty --restart-condition none busybox sh
		create --name ticks --stdin --restart-condition none busybox sh -c 'trap "exit 9" INT; while printf .; do read -t 0.2 line && exit 8; done'`, ``)

	t.Run("exec", func(t *testing.T) {
		s.run(t, `muster exec web sh -c 'echo out; echo err >&2; exit 3' 2>err || echo $?; cat err`, `^out\n3\nerr\n$`)
		s.run(t, `head -c 3000000 /dev/urandom >in; muster exec -i web cat <in | cmp - in; echo ignored | muster exec web cat`, `^$`)
		s.run(t, `printf 'A=file\nB=file\n' >env; muster exec -e A=flag --env-file env -w /etc web sh -c 'echo $A $B $KEPT $PWD'`, `^flag file yes /etc\n$`)
		s.run(t, `muster exec web sh -c 'echo late:x:77:78::/:/bin/sh >>/etc/passwd'; muster exec -u late web id`, `^uid=77\(late\) gid=78 `)
		s.run(t, `muster exec web ip link set lo mtu 9000 || muster exec --privileged web ip link set lo mtu 9000`, `^ip: .*not permitted\n$`)
		s.run(t, `muster exec web nope || echo $?; muster exec web /etc || echo $?`, `^muster: "nope": executable file not found in \$PATH\n127\nmuster: .*\n126\n$`)
		s.run(t, `muster exec -d -u late web sleep 1001; until muster top web | grep -q "sleep 1001"; do :; done; muster top web`, `\nroot +1 +0 .*httpd -f -p 80\n(?s:.*)\nlate +\d+ +0 .* sleep 1001\n`)
		s.run(t, `muster exec web sh -c 'sleep 1002 & echo left behind'`, `^left behind\n$`)
	})
	t.Run("over tcp", func(t *testing.T) {
		s.run(t, fmt.Sprintf(`export MUSTER_HOST=tcp://%s MUSTER_IDENTITY=%s/identity
			echo from afar >f; muster cp f web:/afar; muster exec web cat /afar`, f.Nodes[0].Addr, s.user.StateDir()), `^from afar\n$`)
	})
	t.Run("names in a user namespace", func(t *testing.T) {
		s.run(t, `muster exec mapped nslookup -type=a mapped.`, `Name:\s+mapped\s+Address`)
	})
	t.Run("terminal", func(t *testing.T) {
		c := terminal.Open(t, s.user, "exec", "-i", "-t", "--detach-keys", "ctrl-x,x", "web", "sh", "-c",
			`trap "stty size" WINCH; trap "echo interrupted" INT; stty size; while :; do sleep 1003 & wait; done`)
		c.Expect(`30 100`)
		c.Resize(120, 40)
		c.Expect(`40 120`)
		c.Press("\x03")
		c.Expect(`interrupted`)
		c.Press("\x18x")
		c.Exits(0)
		s.run(t, `muster top web`, `sleep 1003`)
	})
	t.Run("signals and hang-up", func(t *testing.T) {
		c := terminal.Open(t, s.user, "exec", "web", "sh", "-c", `trap "exit 5" INT; echo ready; while :; do sleep 0.2; done`)
		c.Expect(`ready`)
		c.Press("\x03")
		c.Exits(5)
		c = terminal.Open(t, s.user, "exec", "-it", "web", "sh", "-mc", `trap "" HUP; sleep 1004 & echo ready; wait`)
		c.Expect(`ready`)
		c.Must(c.Cmd.Process.Kill())
		s.awaitGone(t, "sleep 1004")
	})
	t.Run("cp", func(t *testing.T) {
		for _, to := range []string{"web:/scratch", "mapped:/data", "mapped:/etc"} {
			task, dir, _ := strings.Cut(to, ":")
			s.run(t, fmt.Sprintf(`mkdir d; echo hello >d/f; ln -s f d/l; chown -hR 12:34 d; chmod 700 d
				muster cp -a d %[1]s; muster cp -L d/l %[1]s/d/g; muster exec %[2]s stat -c '%%u:%%g %%F' %[3]s/d/l %[3]s/d/g
				muster cp -a %[1]s/d back; stat -c %%u:%%g back/f back/g; cat back/l`, to, task, dir),
				`^12:34 symbolic link\n0:0 regular file\n12:34\n0:0\nhello\n$`)
		}
		s.run(t, `mkfifo pipe; touch f; chmod 4755 f; muster cp f web:/f; muster cp web:/f mapped:/; muster cp web:/f pipe || for task in web mapped; do muster exec $task stat -c %a /f; done`,
			`^muster: "pipe" is neither .*\n4755\n755\n$`)
		s.run(t, `echo tarred >f; tar c . | muster cp - web:/scratch; muster cp web:/scratch/f - | tar xO`, `^tarred\n$`)
		s.run(t, `echo secret >f; muster exec web ln -s /../..$PWD /out; muster cp web:/out/f g || muster cp f web:/out/g || muster cp web:/proc/kallsyms g || ls`,
			`^(muster: .*no such file.*\n){2}muster: .*are not copied\nf\n$`)
		terminal.Open(t, s.user, "cp", "web:/etc/hosts", t.TempDir()).Expect(`Copied \S+ to `)
		if output := terminal.Open(t, s.user, "cp", "-q", "web:/etc/hosts", t.TempDir()).Exits(0); output != "" {
			t.Errorf("cp -q printed %q, want no output", output)
		}
	})
	t.Run("port-forward", func(t *testing.T) {
		c := terminal.Open(t, s.user, "port-forward", "mapped", ":80", ":81")
		open, closed := c.Expect(`Forwarding (\S+) to port 80`), c.Expect(`Forwarding (\S+) to port 81`)
		_, _ = s.user.Get("http://" + closed)
		c.Expect(`port 81 of mapped.1: .*refused`)
		conn, err := s.user.Dial(t.Context(), "tcp", open)
		c.Must(err)
		defer conn.Close()
		fmt.Fprint(conn, "GET /etc/passwd HTTP/1.0\r\n\r\n")
		c.Must(conn.(*net.TCPConn).CloseWrite())
		if resp, err := io.ReadAll(conn); err != nil || !strings.Contains(string(resp), "root:") {
			t.Errorf("the response is %q, want it to contain root: (error: %v)", resp, err)
		}
		c.Press("\x03")
		c.Exits(130)
	})
	t.Run("attach", func(t *testing.T) {
		c := terminal.Open(t, s.user, "attach", "--detach-keys", "ctrl-x", "shell")
		c.Press("status=6; stty size\n")
		c.Expect(`30 100`)
		c.Press("\x18")
		c.Exits(0)
		c = terminal.Open(t, s.user, "attach", "shell")
		c.Press("exit $status\n")
		c.Exits(6)
		c = terminal.Open(t, s.user, "attach", "--no-stdin", "--sig-proxy=false", "ticks")
		c.Press("this line would end it\n")
		c.Expect(`\.\.\.`)
		c.Press("\x03")
		c.Exits(130)
		c = terminal.Open(t, s.user, "attach", "ticks")
		c.Expect(`\.`)
		c.Press("\x03")
		c.Exits(9)
	})
	t.Run("debug", func(t *testing.T) {
		for _, task := range []string{"web", "mapped"} {
			s.run(t, `muster exec `+task+` sh -c 'echo marked >/mark'
				muster debug `+task+` --image tools sh -c 'pidof httpd; cat /proc/1/root/mark; wget -qO- 127.0.0.1/mark; test -e /mark || exit 4' || echo $?`,
				`\d+\nmarked\nmarked\n4\n$`)
		}
	})
	t.Run("pause", func(t *testing.T) {
		const get = `muster debug mapped sh -c 'exec 2>&1; timeout %d wget -qO- 127.0.0.1/etc/passwd || echo frozen'`
		s.run(t, `muster pause mapped; `+fmt.Sprintf(get, 1), `frozen\n$`)
		s.run(t, `muster unpause mapped; `+fmt.Sprintf(get, 60), `root:`)
		s.run(t, `muster pause mapped; muster kill mapped; until muster service ps mapped | grep 'exit status 137'; do sleep 0.2; done`, `Failed`)
	})
	t.Run("restart drops no request", func(t *testing.T) {
		traffic := f.Request(f.Nodes[:2], ":8111/etc/hostname", load.Config{Clients: 1, Pause: 20 * time.Millisecond}, load.Config{Clients: 1, Pause: 20 * time.Millisecond})
		s.run(t, `muster restart web; until muster service ps --format '{{.CurrentState}}' web | grep Shutdown; do sleep 0.2; done`, `^web\n`)
		traffic.None()
	})
	t.Run("a daemon that crashed leaves no session", func(t *testing.T) {
		command, debug := terminal.Open(t, s.user, "exec", "-it", "web", "sh"), terminal.Open(t, s.user, "debug", "web")
		for _, c := range []*terminal.Session{command, debug} {
			c.Press("sh -c 'echo $((6*7)); exec sleep 1005'\n")
			c.Expect(`42`)
		}
		s.host.KillDaemon()
		s.host.Start()
		command.Expect(`the connection to web.1 was lost`)
		s.awaitGone(t, "sleep 1005")
	})
	t.Run("a session outlives the leader", func(t *testing.T) {
		// Any node may be the leader by now, so run a task on each.
		f.AwaitReady(3)
		s.run(t, `muster service create -q --timeout 1m --update-monitor 0s --name each --mode global --init busybox sleep 1d`, ``)
		name := strings.TrimSpace(s.user.MustMuster("node", "ls", "--format", `{{if eq .ManagerStatus "Leader"}}{{.Hostname}}{{end}}`))
		at := slices.IndexFunc(f.Nodes, func(n *nodes.Node) bool { return n.Name == name })
		leader, from, to := f.Nodes[at], f.Nodes[(at+1)%3], f.Nodes[(at+2)%3]
		c := terminal.Open(t, from, "exec", "-it", "each."+to.Name, "sh")
		c.Press("status=7; echo $((6*7))\n")
		c.Expect(`42`)
		leader.KillDaemon()
		from.MustMuster("node", "update", "--label-add", "written=by-the-next-leader", to.Name)
		c.Press("exit $status\n")
		c.Exits(7)
		leader.Start()
	})
	s.user.MustMuster("service", "rm", "web", "mapped", "shell", "ticks", "each")
	f.Eventually("the tasks to be cleaned up", time.Minute, func() error {
		if left := s.host.Inventory().Minus(bare).OfTasks(); len(left) > 0 {
			return fmt.Errorf("resources remain:\n%s", left)
		}
		return nil
	})
}

// run runs a script as the user, in an empty directory. Its combined output must match pattern.
func (s accessScenario) run(t *testing.T, script, pattern string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), fleet.Converge)
	defer cancel()
	client := s.user.MusterCommand(ctx)
	cmd := s.user.Command(ctx, "sh", "-ec", script)
	cmd.Env = append(client.Environ(), "PATH="+filepath.Dir(client.Args[len(client.Args)-1])+":"+os.Getenv("PATH"))
	cmd.Dir, cmd.WaitDelay = t.TempDir(), time.Second
	if out, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile(pattern).Match(out) {
		t.Errorf("%s\nprinted (%v)\n%s\nwant %s", script, err, out, pattern)
	}
}

func (s accessScenario) awaitGone(t *testing.T, command string) {
	t.Helper()
	nodes.Eventually(t, command+" to exit", time.Minute, func() error {
		processes, err := s.host.Processes()
		if slices.ContainsFunc(processes, func(p nodes.Process) bool { return strings.Contains(p.String(), command) }) {
			return fmt.Errorf("the command is still running: %v", processes)
		}
		return err
	})
}
