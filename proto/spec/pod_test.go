package spec

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/encoding/prototext"
)

func TestValidateInitContainersAndSidecars(t *testing.T) {
	const proxy = `name: "proxy" role: ROLE_SIDECAR image: "envoy" `
	for container, want := range map[string]string{
		proxy + `readiness {tcp: 80} health {tcp: 80} limits {pids: 9} mounts {target: "/a" pod {name: "work"}}`: "",

		`name: "../x"`:              `container name "../x": use`,
		`name: "main"`:              "two containers are named main",
		`name: "a" image: "envoy"`:  "container a has no role",
		`name: "a" role: ROLE_INIT`: "init container a: it has no image",
		`name: "a" role: ROLE_INIT image: "a" health {tcp: 1}`:   "cannot have a health or readiness check",
		proxy + `} containers {` + proxy:                         "two containers are named proxy",
		strings.Repeat("} containers {", 15):                     "17 containers: 1 to 16",
		proxy + `} networks {network: "none"`:                    `sidecar proxy: with network "none"`,
		proxy + `drain_timeout {}`:                               "sidecar proxy: a drain timeout",
		proxy + `env: "A={{.Nope}}"`:                             `sidecar proxy: environment variable "A"`,
		proxy + `limits {memory_bytes: 1}`:                       "sidecar proxy: memory limit",
		proxy + `reservations {generic {kind: "gpu" amount: 1}}`: "only the main container",
		proxy + `seccomp: "x"`:                                   "sidecar proxy: seccomp profile",
		proxy + `mounts {target: "/a" pod {name: ".."}}`:         `pod volume name ".."`,
		proxy + `readiness {retries: 1}`:                         "the readiness check has nothing to check",
		proxy + `readiness {tcp: 70000}`:                         "readiness tcp port 70000",
	} {
		s := valid()
		if err := prototext.Unmarshal([]byte(`containers {image: "web"} containers {`+container+`}`), s.GetTask()); err != nil {
			t.Fatal(err)
		}
		err := ValidateService(s)
		if want == "" && err != nil || want != "" && (!errdefs.IsInvalidArgument(err) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", container, err, want)
		}
	}
}
