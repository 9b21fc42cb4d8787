package kubernetes

import (
	"bytes"
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/muster/muster/integration/internal/kubeuser"
	"github.com/muster/muster/integration/internal/terminal"
)

// streams checks the subresources that reach a container. kubectl uses WebSocket unless a variable selects SPDY.
func (k steps) streams() {
	k.applySingle()
	for _, websockets := range []string{"true", "false"} {
		command := func(ctx context.Context, args ...string) *exec.Cmd {
			cmd := k.Command(ctx, "kubectl", args...)
			cmd.Env = append(cmd.Env, "KUBECTL_REMOTE_COMMAND_WEBSOCKETS="+websockets, "KUBECTL_PORT_FORWARD_WEBSOCKETS="+websockets)
			return cmd
		}
		var stdout, stderr bytes.Buffer
		cmd := command(k.T.Context(), "exec", "-i", "single", "--", "sh", "-c", "tr a-z A-Z; echo failed >&2; exit 7")
		cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader("input"), &stdout, &stderr
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != 7 || stdout.String() != "INPUT" || !strings.HasPrefix(stderr.String(), "failed\n") {
			k.T.Errorf("exec with WebSocket %s: %v, stdout %q, stderr %q", websockets, err, &stdout, &stderr)
		}

		shell := terminal.Start(k.T, func(ctx context.Context) *exec.Cmd { return command(ctx, "exec", "-it", "single", "--", "sh") })
		shell.Press("stty size; until [ \"$(stty size)\" = '40 120' ]; do sleep 0.1; done; exit 5\n")
		shell.Expect(`30 100`)
		shell.Resize(120, 40)
		shell.Exits(5)

		forward := terminal.Start(k.T, func(ctx context.Context) *exec.Cmd { return command(ctx, "port-forward", "service/front", ":8080") })
		url := "http://127.0.0.1:" + forward.Expect(`127.0.0.1:(\d+) `) + "/whoami?websockets=" + websockets
		for range 2 {
			if body, err := k.From.Get(url); err != nil || !strings.HasPrefix(body, "single ") {
				k.T.Errorf("port-forward with WebSocket %s: %q, %v", websockets, body, err)
			}
		}
	}
	k.Await(`^\d{4}-\S+Z .*websockets=false.*\n$`, "logs", "single", "--tail=1", "--timestamps")
	k.Expect(`(?s)^.{10}$`, "logs", "single", "--limit-bytes=10", "--follow")
	k.copyFile()
	k.Await(`single +\d+m +[1-9]\d*Mi`, "top", "pod", "single")
	k.Expect(`(?s)(node\d +\d+m .*){3}`, "top", "nodes")

	run := k.Console("kubectl", "run", "shell", "-it", "--rm", "--restart=Never", "--image=busybox:latest", "--", "sh")
	run.Expect(`command prompt`)
	run.Press("echo $((6*7)); exit 4\n")
	run.Expect(`42`)
	run.Exits(4)
	if out := k.Pipe("input", "run", "filter", "-i", "--quiet", "--rm", "--restart=Never", "--image=busybox:latest", "--", "tr", "a-z", "A-Z"); !strings.Contains(out, "INPUT") {
		k.T.Errorf("kubectl run with piped input printed %q", out)
	}
}

func (k steps) copyFile() {
	dir, content := k.T.TempDir(), []byte(strings.Repeat(rand.Text(), 100_000))
	if err := os.WriteFile(filepath.Join(dir, "sent"), content, 0o600); err != nil {
		k.T.Fatal(err)
	}
	k.Must("cp", filepath.Join(dir, "sent"), "single:/tmp/file")
	k.Must("cp", "single:/tmp/file", filepath.Join(dir, "received"))
	if received, err := os.ReadFile(filepath.Join(dir, "received")); err != nil || !bytes.Equal(received, content) {
		k.T.Errorf("kubectl cp returned %d of %d bytes: %v", len(received), len(content), err)
	}
}

func (k steps) helm() {
	chart := filepath.Join(k.T.TempDir(), "chart")
	helm := func(pattern string, args ...string) {
		k.T.Helper()
		out, err := k.Command(k.T.Context(), "helm", append(args, "--namespace=charts")...).CombinedOutput()
		if err != nil || !regexp.MustCompile(pattern).Match(out) {
			k.T.Fatalf("helm %s: %v\n%s\nwant %s", strings.Join(args, " "), err, out, pattern)
		}
	}
	serves := func(image string) {
		k.T.Helper()
		k.Await("^"+image+"\n$", "-n", "charts", "exec", "deployment/demo-chart", "--", "wget", "-qO-", "http://demo-chart/version")
	}
	// Override the path of the chart's probes. Their default is /, which the test image does not serve.
	install := []string{"demo", chart, "--wait", kubeuser.Timeout, "--set=livenessProbe.httpGet.path=/quiet,readinessProbe.httpGet.path=/quiet"}
	helm(`Creating`, "create", chart)
	const class = "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: local-path}, provisioner: rancher.io/local-path}"
	if err := os.WriteFile(filepath.Join(chart, "templates", "class.yaml"), []byte(class), 0o600); err != nil {
		k.T.Fatal(err)
	}
	helm(`STATUS: deployed`, append([]string{"install", "--create-namespace", "--set-string=image.tag=1"}, install...)...)
	serves("nginx:1")
	helm(`REVISION: 2`, append([]string{"upgrade", "--set-string=image.tag=2"}, install...)...)
	serves("nginx:2")
	helm(`Rollback was a success`, "rollback", "demo", "1", "--wait", kubeuser.Timeout)
	serves("nginx:1")
	helm(`uninstalled`, "uninstall", "demo", "--wait", kubeuser.Timeout)
	k.Await(`No resources found`, "-n", "charts", "get", "all,secrets")
}

func (k steps) k9s() {
	k.Must("create", "namespace", "viewed")
	k.Must("-n", "viewed", "run", "talker", "--image=nginx:1", "--", "sh", "-c", "echo marker$((6*7)); exec nginx -g 'daemon off; error_log /dev/null;' 2>/dev/null")
	k.Must("-n", "viewed", "wait", "--for=condition=Ready", "pod/talker", kubeuser.Timeout)
	screen := k.Console("k9s", "--namespace=viewed", "--command=pods", "--headless", "--splashless")
	screen.Expect(`(?s)talker.*Running`)
	screen.Press("l")
	screen.Expect(`marker42`)
	k.Must("delete", "namespace", "viewed", "--wait=false")
}
