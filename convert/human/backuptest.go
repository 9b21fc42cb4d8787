package human

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// VolumeBackupTest returns when a backup of a volume last passed its test: "2 days ago". It returns "" if the volume has
// neither a test nor a result.
func VolumeBackupTest(v *controlpb.VolumeView, now time.Time) string {
	t := v.GetBackupTest()
	age := Ago(t.GetPassed().GetAt(), now)
	switch scheduled := v.GetProtection().GetBackupTest(); {
	case t.GetFailed() != nil || len(t.GetOtherFailures()) > 0:
		return cmp.Or(age, "never") + " (failing)"
	case t.GetRunning() != nil:
		return cmp.Or(age, "not yet") + " (running)"
	case scheduled && t.GetBlocked() != nil:
		return cmp.Or(age, "never") + " (cannot run)"
	case scheduled:
		return cmp.Or(age, "not yet")
	}
	return age
}

func backupTestSetting(p *clusterpb.VolumeProtection) string {
	if !p.GetBackupTest() {
		return ""
	}
	return "weekly, " + Printable(cmp.Or(p.GetBackupTestCommand(), "the service must become ready"))
}

func backupTestWarnings(v *controlpb.VolumeView) (warnings []string) {
	if t := v.GetBackupTest().GetFailed(); t != nil {
		output := strings.Join(strings.Fields(t.GetOutput()), " ")
		warnings = append(warnings, Printable(strings.TrimSuffix("the last backup test failed: "+t.GetErr()+"; last output: "+output, "; last output: ")))
	}
	for _, t := range append(slices.Clone(v.GetBackupTest().GetOtherFailures()), v.GetBackupTest().GetFailed()) {
		if t.GetCommand() != "" {
			id := t.GetBackupIds()[v.GetVolume().GetSpec().GetName()]
			warnings = append(warnings, Printable(fmt.Sprintf("backup %.8s failed the test: %s", id, t.GetCommand())))
		}
	}
	if t := v.GetBackupTest().GetBlocked(); t != nil && v.GetProtection().GetBackupTest() {
		warnings = append(warnings, "the backup test cannot run: "+Printable(t.GetErr()))
	}
	return warnings
}
