package engine

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/muster/muster/internal/errtext"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// supportedFields lists the fields of a message in a task's spec that a standalone container supports. A new field or
// message is rejected until it is listed, because the engine would ignore a setting that only a task's controller
// implements.
func supportedFields(message protoreflect.Name) []string {
	return strings.Fields(map[protoreflect.Name]string{
		"TaskSpec": "containers limits reservations hostname hosts dns sysctls log pid ipc uts cgroupns shm_bytes",
		"ContainerSpec": `image command args env dir user groups labels tty stdin read_only stop_signal stop_grace_period health
			cap_add cap_drop ulimits oom_score_adj registry_auth init mounts privileged no_new_privileges seccomp apparmor
			open_paths devices device_rules`,
		"Resources":   "nano_cpus memory_bytes pids swap_bytes swappiness cpu_shares cpuset_cpus cpuset_mems blkio_weight blocks oom_kill_disable",
		"BlockLimit":  "path read_bps write_bps read_iops write_iops",
		"HealthCheck": "test http https headers tcp grpc interval timeout start_period start_interval initial_delay retries successes",
		"Mount":       "target read_only volume bind tmpfs image",
		"VolumeMount": "volume subpath no_copy create_subpath",
		"VolumeSpec":  "name labels options",
		"BindMount":   "source propagation recursion create_source",
		"TmpfsMount":  "size_bytes mode options",
		"ImageMount":  "image subpath",
		"Device":      "path target permissions",
		"DNSConfig":   "servers search options",
		"LogDriver":   "name options credentials",
		"Ulimit":      "name soft hard",
		"Duration":    "seconds nanos",
	}[message])
}

func isSupported(field protoreflect.FieldDescriptor) bool {
	return slices.Contains(supportedFields(field.Parent().Name()), string(field.Name()))
}

// validateFields rejects a spec that sets an unsupported field, at any depth.
func validateFields(t *clusterpb.TaskSpec) error {
	return protorange.Options{Stable: true}.Range(t.ProtoReflect(), func(at protopath.Values) error {
		if field := at.Path.Index(-1).FieldDescriptor(); field != nil && !isSupported(field) {
			return errtext.Invalidf("the setting task%s is available only to services", at.Path[1:])
		}
		return nil
	}, nil)
}
