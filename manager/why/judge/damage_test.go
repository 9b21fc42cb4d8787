package judge

import (
	"strings"
	"testing"

	whypb "github.com/muster/muster/proto/why/v1"
)

func TestSymptomsOfDamageNameImageVerify(t *testing.T) {
	for _, tc := range []struct {
		cause whypb.Cause
		text  string
		want  bool
	}{
		{whypb.Cause_CAUSE_WRONG_COMMAND, `exec "/usr/sbin/nginx": exec format error`, true},
		{whypb.Cause_CAUSE_CANNOT_START, `find user "redis" in the image: no users found`, true},
		{whypb.Cause_CAUSE_EXITS_AT_ONCE, "exit status 127", true},
		{whypb.Cause_CAUSE_CRASH_LOOP, "exit status 1", false},
		{whypb.Cause_CAUSE_CANNOT_START, "attach network: no such device", false},
	} {
		advice := strings.Join(remedies(finding{cause: tc.cause, text: tc.text, node: "m2"}, "web", ""), "\n")
		if strings.Contains(advice, "muster image verify --node m2") != tc.want {
			t.Errorf("%s: advice %q, want image verify in it = %t", tc.text, advice, tc.want)
		}
	}
}
