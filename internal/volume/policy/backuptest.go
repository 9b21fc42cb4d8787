package policy

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// Ready is the value of TestLabel for a test without a command.
const Ready = "ready"

// maxTestCommand is the length of the longest command, in bytes.
const maxTestCommand = 4096

// Tested reports whether labels request backup tests.
func Tested(labels map[string]string) bool {
	command, ok := labels[TestLabel]
	return ok && !disablesTest(command)
}

// disablesTest accepts "false" too, which YAML users write, and which as a command could never pass.
func disablesTest(value string) bool {
	value = strings.TrimSpace(value)
	return strings.EqualFold(value, Off) || strings.EqualFold(value, "false")
}

// SameTest reports whether two sets of labels run the same command in the same service.
func SameTest(a, b map[string]string) bool {
	return Tested(a) == Tested(b) && a[TestLabel] == b[TestLabel] && a[TestServiceLabel] == b[TestServiceLabel]
}

// TestSettings returns the value of BackupTest.settings for a test that starts under a policy.
func TestSettings(p *clusterpb.VolumeProtection) string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(p.GetBackupTestService()+" "+p.GetBackupTestCommand())))
}

// Repeats reports whether a policy schedules the test t.
func Repeats(p *clusterpb.VolumeProtection, t *clusterpb.BackupTest) bool {
	return p.GetBackupTest() && t.GetSettings() == TestSettings(p)
}

func setTest(p *clusterpb.VolumeProtection, value string) error {
	if len(value) > maxTestCommand || strings.ContainsRune(value, 0) {
		return errors.New("use a shell command of at most 4096 bytes, ready or off")
	}
	if disablesTest(value) {
		return nil
	}
	p.BackupTest = true
	switch strings.ToLower(strings.TrimSpace(value)) {
	case Ready, "", "true": // the command "true" would pass before a service without a health check has started
	default:
		p.BackupTestCommand = value
	}
	return nil
}

func setTestService(p *clusterpb.VolumeProtection, value string) error {
	if !nodeName.MatchString(value) {
		return errors.New("use the name of a service that mounts the volume")
	}
	p.BackupTestService = value
	return nil
}
