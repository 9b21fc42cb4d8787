package judge

import (
	"slices"
	"strings"

	whypb "github.com/muster/muster/proto/why/v1"
)

const verifyImages = "If the image works elsewhere, this copy may be damaged. Repair it: muster image verify --node {node}"

// suggestsDamage reports whether empty or missing files in an image could explain a finding.
func suggestsDamage(f finding) bool {
	mentions := func(symptoms ...string) bool {
		return slices.ContainsFunc(symptoms, func(s string) bool { return strings.Contains(f.text, s) })
	}
	switch f.cause {
	case whypb.Cause_CAUSE_WRONG_COMMAND:
		return true
	case whypb.Cause_CAUSE_CANNOT_START:
		return mentions("exec format error", "in the image", "unpack image", "failed to stat parent")
	case whypb.Cause_CAUSE_EXITS_AT_ONCE, whypb.Cause_CAUSE_CRASH_LOOP:
		// A shell or the dynamic linker could not load a file.
		return mentions("exec format error", "exit status 126", "exit status 127")
	default:
		return false
	}
}
