package spec

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/logdriver"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/template"
)

// maxLogTag is the length at which a tag is truncated, in bytes.
const maxLogTag = 1 << 10

// KeepsLogs reports whether the logs of t's tasks are stored.
func KeepsLogs(t *clusterpb.TaskSpec) bool { return t.GetLog().GetName() != logdriver.None }

// LogLimits returns the maximum size of a task's log file, in bytes, and the maximum number of
// files. 0 means the node's default.
func LogLimits(d *clusterpb.LogDriver) (size int64, files int) {
	c, _ := logdriver.Parse(d) // an invalid driver sets no limits
	return c.MaxSize, c.MaxFiles
}

// LogTag expands the template in the log option "tag" for the first container of a task (see
// [pod.Narrow]). imageDigest is the digest of that container's image. It returns "" if the option is not
// set.
func LogTag(t *clusterpb.Task, node template.Node, imageDigest string) (string, error) {
	c := pod.Main(t.GetSpec())
	_, hash, _ := strings.Cut(imageDigest, ":")
	values := valuesOf(t, node)
	values.Container = &template.Container{
		ID: id.Short(t.GetId()), FullID: t.GetId(), Name: pod.FullName(t, c),
		ImageID: id.Short(hash), ImageFullID: imageDigest, ImageName: c.GetImage(),
		Hostname: node.Hostname, DaemonName: "muster",
	}
	tag, err := template.New(values).Expand(tagTemplate(t.GetSpec()))
	if err != nil {
		return "", fmt.Errorf("log option tag: %w", err)
	}
	return text.Clean(tag, maxLogTag), nil
}

func tagTemplate(t *clusterpb.TaskSpec) string { return t.GetLog().GetOptions()[logdriver.TagOption] }

func validateLog(s *clusterpb.ServiceSpec) error {
	if _, err := logdriver.Parse(s.GetTask().GetLog()); err != nil {
		return err
	}
	t, node := example(s)
	_, err := LogTag(t, node, "")
	return err
}

// normalizeLog normalizes a log driver by making its name and limits explicit. It modifies d. It returns nil for the
// default driver without options.
func normalizeLog(d *clusterpb.LogDriver) *clusterpb.LogDriver {
	if logdriver.Name(d) == logdriver.Local && len(d.GetOptions()) == 0 {
		return nil
	}
	size, files := LogLimits(d)
	d.Name = logdriver.Name(d)
	logdriver.Set(d, "max-size", strconv.FormatInt(size, 10))
	logdriver.Set(d, "max-file", strconv.Itoa(files))
	return d
}
