package cli_test

import (
	"strings"
	"testing"

	"github.com/muster/muster/cli/clitest"
	"github.com/muster/muster/cli/command"
)

// token is a well-formed join token.
var token = "MSTR-1-" + strings.Repeat("a", 50) + "-" + strings.Repeat("b", 25)

// usageErrors maps command lines to their usage errors. Each must be detected before any RPC, because
// no daemon is running.
var usageErrors = map[string]string{
	"service create":                                       `"muster service create" requires at least 1 argument`,
	"service create --replicas -1 nginx":                   `--replicas "-1": must be an integer`,
	"service scale web=4294967296":                         `REPLICAS is an integer from 0 to 65533`,
	"service create --replicas three nginx":                `--replicas "three": must be an integer`,
	"service create -p 99999:80 nginx":                     `--publish "99999:80": must be`,
	"service create --allow-from app:http nginx":           `--allow-from "app:http": must be a service, a network or a prefix such as 10.1.0.0/24`,
	"service create -p 80/dccp nginx":                      `protocol "dccp" is not supported`,
	"service create -p [::1]:80:80 nginx":                  `--publish "[::1]:80:80": host IP ::1: the kernel does not route from this address to a task; use 127.0.0.1`,
	"service create --update-delay 5 nginx":                `--update-delay "5": must be a duration`,
	"service create --limit-memory 64x nginx":              `--limit-memory "64x": must be a size`,
	"service create --constraint zone nginx":               `--constraint "zone":`,
	"service create --constraint foo==a nginx":             `--constraint "foo==a":`,
	"service create --name a_b_ nginx":                     `"a_b_"`,
	"service create -p 80:80 -p 80:81 nginx":               `80`,
	"service create Nginx:":                                `image "Nginx:": must be an image`,
	"swarm recover --dryrun":                               `unknown flag: --dryrun (did you mean --dry-run?)`,
	"swarm update --auto-lock":                             `(did you mean --autolock?)`,
	"service create --no-such-flag nginx":                  `unknown flag: --no-such-flag`,
	"service create --update-canary all nginx":             `--update-canary "all": must be an integer`,
	"service update --publish-rm x web":                    `--publish-rm "x"`,
	"service update":                                       `requires 1 argument`,
	"service update --rollback --force web":                `--rollback restores the entire spec`,
	"service update --plan --detach --env-add A=1 web":     `--plan makes no changes`,
	"service update --if-version 0 web":                    `--if-version "0"`,
	"service scale web":                                    `"web": must be SERVICE=REPLICAS`,
	"service scale web=-1":                                 `"web=-1": must be SERVICE=REPLICAS`,
	"service rollback --to 0 web":                          `--to "0": must be an integer, 1 or more`,
	"service rollback --to x web":                          `--to "x": must be an integer, 1 or more`,
	"service ls --filter foo=1":                            `one of the keys id, label, mode, name`,
	"service ls --filter mode=fast":                        `mode must be one of replicated`,
	"service ls --format {{.Foo}}":                         `no field .Foo`,
	"service ps --filter desired-state=happy web":          `unknown task state "happy"`,
	"service inspect --pretty --format {{.ID}} web":        `cannot be used together`,
	"service inspect --format yaml web":                    `--format "yaml": must be json, pretty or a Go template`,
	"service ls --format pretty":                           `--format "pretty": must be table`,
	"service logs --tail x web":                            `--tail "x": must be a number of lines`,
	"service logs --since yesterday web":                   `--since "yesterday": must be a time`,
	"service create --hostname a_b- nginx":                 `hostname "a_b-"`,
	"service create --restart-condition always nginx":      `must be none, on-failure or any; use "any" instead of "always"`,
	"service create --restart-condition never nginx":       `must be none, on-failure or any`,
	"service create --cap-add NOSUCH nginx":                `--cap-add "NOSUCH": must be a Linux capability`,
	"completion powershell":                                `powershell`,
	"service create --sysctl kernel.panic=1 nginx":         `sysctl "kernel.panic"`,
	"service create --dns-option a:b nginx":                `dns option "a:b"`,
	"service create -l a=1 --limit-cpu 99999 nginx":        `at most 10000`,
	"service frobnicate":                                   `unknown command "muster service frobnicate"`,
	"service create --timeout -1s nginx":                   `--timeout "-1s": must be a duration`,
	"service create --health-cmd x --no-healthcheck nginx": `cannot be used together`,

	"service create --network bridge nginx":                                                 `bridge is Docker's default network on each host; create a network with "muster network create -d bridge NAME"`,
	"service create --network name=a,ip=db nginx":                                           `--network "name=a,ip=db": ip db must be an IP address`,
	"service create --network name=a,mac=b nginx":                                           `--network "name=a,mac=b": unknown key "mac": must be NETWORK, or name=NETWORK[,alias=NAME...][,ip=ADDRESS]`,
	"service create --network a --network name=a nginx":                                     `--network "name=a": duplicate network a`,
	"service update --network-add a --network-add a web":                                    `--network-add "a": duplicate network a`,
	"service create --network name=a,driver-opt=com.docker.network.endpoint.ifname=b nginx": `driver option com.docker.network.endpoint.ifname: a task has one interface for all networks, always named eth0`,
	"service create --network name=a,driver-opt=colour=red nginx":                           `driver option "colour" is unknown; no driver options are supported`,
	"service create --network alias=a nginx":                                                `--network "alias=a": must be NETWORK`,
	"service create --network name=a,name=b nginx":                                          `has two names`,
	"service create --endpoint-mode lvs nginx":                                              `--endpoint-mode "lvs": must be vip or dnsrr`,

	"service create --secret source=a,mode=400 nginx":     `--secret "source=a,mode=400": mode "400": must be octal from 0 to 0777, with a leading 0`,
	"service create --config target=/a nginx":             `--config "target=/a": must be NAME, or source=NAME`,
	"service create --secret source=a,uid=www nginx":      `uid "www": must be a number`,
	"service create --secret a --secret b,target=a nginx": `must be NAME, or source=NAME`,
	"service create --config source=a,size=1 nginx":       `unknown key "size"`,
	"service create --secret a/b nginx":                   `secret name "a/b"`,
	"secret create --template-driver jinja a b":           `--template-driver "jinja": must be golang`,

	"service create --isolation hyperv nginx":              `unknown flag: --isolation: this Docker feature is for Windows containers, and nodes run Linux; see`,
	"service create --cpus 2 nginx":                        `unknown flag: --cpus: this is a "docker run" flag; for a service, use --limit-cpu; see`,
	"service create --log-driver gelf nginx":               `--log-driver "gelf": must be local, json-file, journald, syslog, fluentd, otlp or none`,
	"service create --log-opt tags=a nginx":                `log option "tags": the driver local supports env, env-regex, labels, labels-regex, max-buffer-size, max-file, max-size, mode, tag`,
	"service create --device fuse nginx":                   `--device "fuse": must be a host device as PATH`,
	"service create --device vendor.com/gpu nginx":         `must be a host device as PATH`,
	"service create --device-cgroup-rule x nginx":          `device cgroup rule "x": use TYPE MAJOR:MINOR PERMISSIONS`,
	"service create --security-opt seccomp=/none nginx":    `--security-opt "seccomp=/none": open /none: no such file`,
	"service create --security-opt label=type:a nginx":     `must be label=disable: muster does not apply SELinux labels to containers`,
	"service create --security-opt credentialspec=a nginx": `must be no-new-privileges, seccomp=`,
	"service create --pid container:web nginx":             `--pid "container:web": must be private or host`,
	"service create --ipc shareable nginx":                 `--ipc "shareable": must be private, none or host: a task cannot join another task's IPC namespace`,
	"service create --uts host --hostname a nginx":         `hostname "a": cannot be set when uts is "host": the task uses the node's hostname`,
	"service create --memory-swap 64m nginx":               `swap limit: it needs a memory limit`,
	"service create --memory-swappiness 101 nginx":         `--memory-swappiness "101": must be an integer from -1 to 100`,
	"service create --cpu-shares 1 nginx":                  `cpu shares 1: use 2 to 262144`,
	"service create --cpuset-cpus all nginx":               `cpuset cpus "all": use a list such as 0-2,7`,
	"service create --device-read-bps /dev/sda nginx":      `--device-read-bps "/dev/sda": must be PATH:RATE such as /dev/sda:10m`,
	"service create --device-write-iops /dev/sda:1m nginx": `--device-write-iops "/dev/sda:1m": must be PATH:COUNT`,

	"network create":                                                                        `"muster network create" requires 1 argument`,
	"network create -d macvlan a":                                                           `--driver "macvlan": must be overlay or bridge; macvlan is a Docker driver that muster does not support yet`,
	"network create -d host a":                                                              `the networks host and none are predefined`,
	"network create --driver weave a":                                                       `--driver "weave": must be overlay or bridge`,
	"network create --ipam-driver dhcp a":                                                   `--ipam-driver "dhcp": must be default`,
	"network create --scope local a":                                                        `--scope local: a network with the driver overlay has the scope swarm`,
	"network create --scope global a":                                                       `--scope "global": must be swarm or local`,
	"network create --subnet 10.1.0.1/24 a":                                                 `--subnet "10.1.0.1/24": must be a subnet such as 10.1.0.0/24`,
	"network create --gateway 10.1.0.1 a":                                                   `--gateway "10.1.0.1": is not in any --subnet`,
	"network create --subnet 10.1.0.0/24 --gateway 10.2.0.1 a":                              `--gateway "10.2.0.1": is not in any --subnet`,
	"network create --subnet 10.1.0.0/24 --gateway 10.1.0.1 --gateway 10.1.0.2 a":           `subnet 10.1.0.0/24 already reserves 10.1.0.1 as "gateway"`,
	"network create --subnet 10.1.0.0/24 --ip-range 10.1.0.0/25 --ip-range 10.1.0.128/25 a": `10.1.0.0/24 already has the range 10.1.0.0/25`,
	"network create --subnet 10.1.0.0/24 --aux-address x=10.1.0.1 --gateway 10.1.0.1 a":     `--gateway "10.1.0.1": subnet 10.1.0.0/24 already reserves 10.1.0.1 as "x"`,
	"network create --aux-address 10.1.0.1 a":                                               `--aux-address "10.1.0.1": must be NAME=IP`,
	"network create --opt mtu a":                                                            `network option com.docker.network.driver.mtu="": use a number of bytes from 1280 to 65535`,
	"network create -o mtu=1279 a":                                                          `network option com.docker.network.driver.mtu="1279": use`,
	"network connect --link db a b":                                                         `unknown flag: --link: this Docker feature is not implemented yet; tasks in the same network resolve each other by name; see`,
	"network create -o colour=red a":                                                        `network option "colour" is unknown; valid options: `,
	"network ls -f name=[ ":                                                                 `--filter "name=[": name must be a regular expression`,
	"network ls -f type=mine":                                                               `type must be one of custom, builtin`,
	"network prune --filter until=yesterday":                                                `--filter "until=yesterday": until must be a time`,
	"network prune --filter name=a":                                                         `one of the keys label, label!, until`,
	"network connect a":                                                                     `"muster network connect" requires 2 arguments`,

	"node update --availability gone alpha":     `--availability "gone": must be active, pause or drain`,
	"node update --wait alpha":                  "--wait requires --availability drain",
	"node update --label-add =1 alpha":          `--label-add "=1": must be KEY or KEY=VALUE`,
	"node ls -f role=boss":                      "role must be one of manager, worker",
	"node ls -f membership=maybe":               "membership must be one of accepted, pending",
	"node ls -f colour=red":                     "one of the keys id, label, membership, name, node.label, role",
	"node ls extra":                             `"muster node ls" accepts no arguments, got "extra"`,
	"node inspect":                              "requires at least 1 argument",
	"node inspect --pretty -f {{.ID}} self":     "cannot be used together",
	"node update --label-add a=1":               "requires 1 argument",
	"node ps --format {{.Nope}}":                "no field .Nope",
	"node update --availability drain a b":      "requires 1 argument",
	"node update --wait --timeout soon alpha":   `--timeout "soon": must be a duration`,
	"node ps -f desired-state=whatever":         `unknown task state "whatever"`,
	"node ls --format {{":                       `--format "{{"`,
	"node promote":                              "NODE",
	"node update --availability=drain --role=x": "must be manager or worker",

	"swarm init --advertise-addr 192.0.2.1:99999":     `--advertise-addr "192.0.2.1:99999": must be an IP address or an interface name`,
	"swarm init --advertise-addr 192.0.2":             `--advertise-addr "192.0.2"`,
	"swarm init --data-path-addr eth0:1":              `--data-path-addr "eth0:1"`,
	"swarm init --data-path-port 80":                  `--data-path-port "80": must be a port from 1024 to 49151`,
	"swarm init --default-addr-pool 10.0.0.1/8":       `--default-addr-pool "10.0.0.1/8": must be a network`,
	"swarm init --default-addr-pool 10.1.0.0/16,x":    `--default-addr-pool "10.1.0.0/16,x": must be a network`,
	"swarm init --default-addr-pool 10.1.0.0/26":      "address pool 10.1.0.0/26 is too small for /24 subnets: use --default-addr-pool-mask-length 26 to 29, or a larger pool",
	"swarm init --default-addr-pool-mask-length 30":   `--default-addr-pool-mask-length "30": must be an integer from 1 to 29`,
	"swarm init --cert-expiry 1m":                     `--cert-expiry "1m": must be at least 1h0m0s`,
	"swarm init --availability maybe":                 `--availability "maybe"`,
	"swarm init --snapshot-interval 0":                "must be an integer from 1 to",
	"swarm init --max-snapshots 101":                  "must be an integer from 0 to 100",
	"swarm init root@a root@b":                        "accepts at most 1 argument",
	"swarm init root@a:0":                             "must be USER@HOST[:PORT]",
	"swarm init --from dist":                          "--from requires USER@HOST",
	"swarm init --force-new-cluster root@a":           "--force-new-cluster cannot be used with USER@HOST",
	"-H ssh://b swarm init root@a":                    "--host cannot be used with USER@HOST",
	"swarm init --context-name a/b root@a":            `context name "a/b"`,
	"swarm upgrade --finalize --from dist":            "--finalize does not restart nodes",
	"swarm upgrade --release-key k":                   "--release-key requires --from",
	"swarm init --release-key k":                      "--release-key requires USER@HOST",
	"node add --release-key k root@a":                 "--release-key requires --from",
	"swarm upgrade --ssh-user me":                     "--ssh-user requires --from or --install",
	"swarm upgrade --install --from d":                "--install and --from cannot be used together",
	"swarm upgrade --install --finalize":              "--finalize does not restart nodes: use it alone or with --dry-run",
	"node add w1":                                     `"w1": must be USER@HOST[:PORT] or ssh://HOST`,
	"node add root@a me@a":                            "host a is specified twice",
	"node add --from ftp://a root@a":                  "--from must be a directory, or",
	"node add --ssh-user a;b root@a":                  "must be a user name",
	"node add --listen-addr ::1 r@a r@b":              "several hosts cannot have the address ::1",
	"swarm init extra":                                "accepts no arguments",
	"swarm join 192.0.2.1":                            "--token is required",
	"swarm join --token MSTR-1-short 192.0.2.1":       "join token",
	"swarm join --token SWMTKN-1-a-b 192.0.2.1":       "join token",
	"swarm join --token " + token + " 192.0.2.1:0":    `"192.0.2.1:0": must be HOST[:PORT]`,
	"swarm join --token " + token + " http://a:1":     `"http://a:1": must be HOST[:PORT]`,
	"swarm join --token " + token:                     "requires 1 argument",
	"swarm join-token boss":                           `"boss": must be worker or manager`,
	"swarm update":                                    "nothing to change",
	"swarm update --task-history-limit 1.5":           `--task-history-limit "1.5"`,
	"--host tcp://192.0.2.1 swarm init":               "requires a node's local socket",
	"--host 192.0.2.1 swarm init":                     `--host "192.0.2.1": must be unix:///PATH, tcp://HOST[:PORT] or ssh://`,
	"--host tcp://192.0.2.1:x service ls":             `--host "tcp://192.0.2.1:x"`,
	"--no-such-flag swarm init":                       "unknown flag: --no-such-flag",
	"swarm leave --force=perhaps":                     `--force "perhaps": must be true or false`,
	"swarm init --dispatcher-heartbeat 1ms":           `--dispatcher-heartbeat "1ms": must be at least 100ms`,
	"swarm init --listen-addr [::1]:65536":            `--listen-addr "[::1]:65536"`,
	"swarm init --default-addr-pool 10.0.0.0/33":      `--default-addr-pool "10.0.0.0/33"`,
	"swarm join --availability x --token t 192.0.2.1": `--availability "x"`,

	"image pull Nginx:":                `image "Nginx:": must be an image`,
	"image load -i a b":                `--input "a" and the argument "b" specify different files`,
	"image rm":                         "requires at least 1 argument",
	"image ls a b":                     "accepts at most 1 argument",
	"image ls --format {{.":            `--format "{{."`,
	"swarm ca rotate":                  `got "rotate" (did you mean --rotate?)`,
	"swarm update --autolock false":    `(did you mean --autolock=false?)`,
	"swarm status":                     `did you mean "health"?`,
	"servicex":                         `did you mean "service"`,
	"--no-such-flag info":              "unknown flag: --no-such-flag",
	"history":                          `"muster history" requires 1 argument`,
	"rmi":                              `"muster rmi" requires at least 1 argument`,
	"service nope -x":                  `unknown command "muster service nope"`,
	"scale -d web=1":                   `unknown command "muster scale", did you mean "muster service scale"?`,
	"service create --mode fast nginx": `--mode "fast": must be replicated, global, replicated-job or global-job`,
	"imag":                             `did you mean "image"?`,
	"service crate":                    `did you mean "create"?`,
	"restart -t0":                      `unknown shorthand flag: 't' in -t0: this Docker feature`,
	"image ls --a":                     `unknown flag: --a; see`,
	"-D node ls":                       `unknown shorthand flag: 'D' in -D: this Docker feature`,
	"--tlskey x node ls":               `unknown flag: --tlskey: this Docker feature`,
}

func TestArgumentsMustBeUTF8(t *testing.T) {
	for _, args := range [][]string{
		{"service", "create", "-e", "A=\xff", "busybox"},
		{"service", "create", "--entrypoint", "A\xff", "busybox"},
		{"service", "inspect", "\xff"},
		{"node", "update", "--label-add", "a=\xff", "n1"},
		{"--host", "\xff", "info"},
	} {
		r := clitest.Nobody().Run(t, args...)
		if r.Status != command.ExitMisuse || !strings.Contains(r.Err, `\xff", is not valid UTF-8`) || strings.Count(r.Err, "\n") != 1 {
			t.Errorf("%q: exit status %d, %q", args, r.Status, r.Err)
		}
	}
}

func TestUsageErrors(t *testing.T) {
	for line, want := range usageErrors {
		t.Run(line, func(t *testing.T) {
			r := clitest.Nobody().Run(t, strings.Fields(line)...)
			if r.Status != command.ExitMisuse || r.Out != "" {
				t.Errorf("exit status %d, output %q, want %d and none", r.Status, r.Out, command.ExitMisuse)
			}
			if !strings.HasPrefix(r.Err, "muster: ") || strings.Count(r.Err, "\n") != 1 || !strings.Contains(r.Err, want) {
				t.Errorf("error = %q, want one line with %q", r.Err, want)
			}
			if strings.Contains(r.Err, "invalid argument") || strings.Contains(r.Err, "rpc error") || strings.Contains(r.Err, token) {
				t.Errorf("error = %q has noise", r.Err)
			}
		})
	}
}

func TestUnknownFlagsGetSuggestions(t *testing.T) {
	for line, want := range map[string]string{
		"service update --env":      "--env-add or --env-rm",
		"service update -e":         "--env-add or --env-rm",
		"service update --labels":   "--label-add or --label-rm",
		"service update --replica":  "--replicas",
		"service update --imgae":    "--image",
		"service update --memory":   "",
		"service update --order":    "--rollback-order or --update-order",
		"service create --env-add":  "--env",
		"service create --env-rm":   "",
		"service create --health":   "",
		"service create --memory":   "",
		"service logs --timestamp":  "--timestamps",
		"stack deploy --compose":    "--compose-file",
		"service ls --no-such-flag": "",
	} {
		r := clitest.Nobody().Run(t, strings.Fields(line)...)
		_, got, _ := strings.Cut(r.Err, "(did you mean ")
		if got, _, _ = strings.Cut(got, "?)"); got != want || r.Status != command.ExitMisuse {
			t.Errorf("%s: status %d, %q, want the suggestion %q", line, r.Status, r.Err, want)
		}
	}
}
