package containerd

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// defaultFiles is Docker's limit of open files.
const defaultFiles = 1048576

// rlimits returns the spec's ulimits, merged over the default open file limit. An open file limit above the host's is
// lowered to it: the kernel would reject it, and published files often request far more than their programs use.
func rlimits(limits []*clusterpb.Ulimit, h host) []specs.POSIXRlimit {
	out := []specs.POSIXRlimit{{Type: "RLIMIT_NOFILE", Soft: h.files, Hard: h.files}}
	for _, l := range limits {
		one := specs.POSIXRlimit{
			Type: "RLIMIT_" + strings.ToUpper(l.GetName()),
			Soft: unlimited(l.GetSoft()),
			Hard: unlimited(l.GetHard()),
		}
		if at := slices.IndexFunc(out, func(o specs.POSIXRlimit) bool { return o.Type == one.Type }); at >= 0 {
			out[at] = one
			continue
		}
		out = append(out, one)
	}
	if files := &out[0]; h.maxFiles > 0 {
		files.Soft, files.Hard = min(files.Soft, h.maxFiles), min(files.Hard, h.maxFiles)
	}
	return out
}

// warnOfLoweredLimit logs that a container gets a lower open file limit than it requests.
func (x *Executor) warnOfLoweredLimit(id string, c *clusterpb.ContainerSpec) {
	for _, l := range c.GetUlimits() {
		if l.GetName() == "nofile" && x.host.maxFiles > 0 && unlimited(l.GetHard()) > x.host.maxFiles {
			x.cfg.Log.Warn("the nofile ulimit exceeds the host's maximum, which is used instead; raise fs.nr_open and the daemon's LimitNOFILE",
				"container", id, "requested", l.GetHard(), "maximum", x.host.maxFiles)
		}
	}
}

// unlimited maps -1 to the kernel's infinity.
func unlimited(n int64) uint64 {
	if n < 0 {
		return math.MaxUint64
	}
	return uint64(n)
}

// maxArgsAndEnv is Linux's limit on the total size of arguments and environment (execve(2)).
const maxArgsAndEnv = 6 << 20

// checkProcessStrings rejects values that cannot be passed to a process. The service's own values were each checked
// when the service's spec was validated, but an image may contain anything.
func checkProcessStrings(p *specs.Process) error {
	all := 0
	for _, of := range []struct {
		field string
		words []string
	}{{"argument", p.Args}, {"environment variable", p.Env}, {"working directory", []string{p.Cwd}}} {
		for i, w := range of.words {
			if strings.Contains(w, "\x00") {
				return fmt.Errorf("%s %d of the process has a NUL character: %w", of.field, i+1, errdefs.ErrInvalidArgument)
			}
			if len(w) > text.MaxWord {
				return fmt.Errorf("%s %d of the process has %d bytes, at most %d are allowed: %w", of.field, i+1, len(w), text.MaxWord, errdefs.ErrInvalidArgument)
			}
			all += len(w) + 1
		}
	}
	if all > maxArgsAndEnv {
		return fmt.Errorf("the arguments and environment of the process have %d bytes, at most %d are allowed: %w", all, maxArgsAndEnv, errdefs.ErrInvalidArgument)
	}
	return nil
}
