package containerd_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/worker/executor"
)

// declares returns an image config change that declares the given volumes.
func declares(paths ...string) func(*v1.Config) {
	return func(c *v1.Config) {
		c.Volumes = make(map[string]struct{})
		for _, p := range paths {
			c.Volumes[p] = struct{}{}
		}
	}
}

// TestBulkOddImages checks that an image with arbitrary metadata either runs or is rejected with a
// clear error before anything starts.
func TestBulkOddImages(t *testing.T) {
	needs.Bulk(t)
	n := startNode(t)
	long, entries := strings.Repeat("x", 200<<10), make([]string, 0, 70_000)
	labels := map[string]string{"": "x", "a\x00": "\x00", "io.muster.task": "mine", "containerd.io/gc.root": "x", "long": long}
	for i := range cap(entries) {
		entries = append(entries, fmt.Sprintf("A%d=%s", i, long[:100]))
		labels[fmt.Sprintf("l%d", i%10_000)] = long[:100]
	}
	tests := map[string]struct {
		change  func(*v1.Config)
		wantErr string // empty if the image runs
	}{
		"volume at the dev directory":        {declares("/dev"), `volume "/dev" of the image: /dev is reserved`},
		"volumes below the dev directory":    {declares("/dev/data", "/dev/shm"), ""},
		"volume in proc":                     {declares("/a/../proc/x"), `volume "/proc/x" of the image: /proc/x is reserved`},
		"volume in sys":                      {declares("sys/fs"), `/sys/fs is reserved`},
		"volume for the hosts file":          {declares("/etc/hosts"), `/etc/hosts is reserved`},
		"volume below the hosts file":        {declares("/etc/hosts/x"), `/etc/hosts/x is reserved`},
		"volume at the init binary":          {declares("/dev/muster-init"), `/dev/muster-init is reserved`},
		"volume at resolv.conf":              {declares("/etc/resolv.conf"), `/etc/resolv.conf is reserved`},
		"volume paths outside the root":      {declares("data", "../../up", "a/../../b", "/", "", "."), ""},
		"volume path with a newline":         {declares("/a\nb c"), ""},
		"volume with a NUL":                  {declares("/a\x00b"), `volume "/a\x00b" of the image: find it in the image: invalid argument`},
		"volume name too long":               {declares("/" + long[:300]), "find it in the image: file name too long"},
		"volume below a regular file":        {declares("/bin/sh/x"), `volume "/bin/sh/x" of the image: find it in the image: not a directory`},
		"relative working directory":         {func(c *v1.Config) { c.WorkingDir = "tmp" }, `working directory "tmp": want an absolute path`},
		"working directory outside the root": {func(c *v1.Config) { c.WorkingDir = "/../../tmp/../etc" }, ""},
		"working directory with a NUL":       {func(c *v1.Config) { c.WorkingDir = "/a\x00" }, "working directory 1 of the process has a NUL"},
		"user with three parts":              {func(c *v1.Config) { c.User = "a:b:c" }, `find user "a:b:c" in the image`},
		"UID out of range":                   {func(c *v1.Config) { c.User = "99999999999" }, "uid out of range"},
		"user with control characters":       {func(c *v1.Config) { c.User = "\x1b[31mx" }, `find user "\x1b[31mx" in the image`},
		"user name too long":                 {func(c *v1.Config) { c.User = long }, "has 204800 bytes, at most 253"},
		"group without a user":               {func(c *v1.Config) { c.User = ":5" }, ""},
		"variable too long":                  {func(c *v1.Config) { c.Env = []string{"A=" + long} }, "environment variable 3 of the process has 204802 bytes"},
		"too many variables":                 {func(c *v1.Config) { c.Env = entries }, "the arguments and environment of the process have"},
		"variable with a NUL":                {func(c *v1.Config) { c.Env = []string{"A=a\x00b"} }, "environment variable 3 of the process has a NUL"},
		"variables twice and without '='":    {func(c *v1.Config) { c.Env = []string{"A=1", "A=2", "B", "PATH", "", "=x"} }, ""},
		"labels":                             {func(c *v1.Config) { c.Labels = labels }, ""},
		"unknown health check type":          {func(c *v1.Config) { c.Healthcheck = &v1.HealthConfig{Test: []string{"WHAT"}} }, ""},
		"argument with a NUL":                {func(c *v1.Config) { c.Cmd = []string{"/bin/sh", "a\x00b"} }, "argument 2 of the process has a NUL"},
		"argument too long":                  {func(c *v1.Config) { c.Cmd = []string{"/bin/echo", long} }, "argument 2 of the process has 204800 bytes"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			n.busybox(t, box, func(c *v1.Config) { c.Cmd = []string{"/bin/sh", "-c", "exit 7"} }, tt.change)
			one := task(box, "")
			one.GetSpec().GetContainers()[0].Command, one.GetSpec().GetContainers()[0].Args = nil, nil
			err := n.Prepare(t.Context(), executor.Request{Task: one}, func(string) {})
			if tt.wantErr != "" {
				if !errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), tt.wantErr) || len(err.Error()) > 400 {
					t.Errorf("Prepare = %v, want %q", err, tt.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			n.run(t, one)
			if exit := n.wait(t, one.GetId()); exit.Code != 7 {
				t.Errorf("exit = %+v, want code 7", exit)
			}
		})
	}
}
