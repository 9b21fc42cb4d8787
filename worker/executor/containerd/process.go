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

// rlimits returns the spec's ulimits, merged over the default open file limit.
func rlimits(limits []*clusterpb.Ulimit, files uint64) []specs.POSIXRlimit {
	out := []specs.POSIXRlimit{{Type: "RLIMIT_NOFILE", Soft: files, Hard: files}}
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
	return out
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
