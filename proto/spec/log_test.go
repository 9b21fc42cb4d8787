package spec

import (
	"testing"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// TestLogLimits checks that LogLimits returns 0 for an unset limit.
func TestLogLimits(t *testing.T) {
	for name, tt := range map[string]struct {
		options map[string]string
		size    int64
		files   int
	}{
		"nothing":   {nil, 0, 0},
		"too small": {map[string]string{"max-size": "10k"}, 16 << 10, 0},
		"a size":    {map[string]string{"max-size": "1m"}, 1 << 20, 0},
		"files":     {map[string]string{"max-file": "7"}, 0, 7},
	} {
		if size, files := LogLimits(&clusterpb.LogDriver{Options: tt.options}); size != tt.size || files != tt.files {
			t.Errorf("%s: %d bytes, %d files, want %d and %d", name, size, files, tt.size, tt.files)
		}
	}
	if size, files := LogLimits(nil); size != 0 || files != 0 {
		t.Errorf("no driver: %d bytes, %d files", size, files)
	}
}

func TestLogTag(t *testing.T) {
	for tag, want := range map[string]string{
		"":                                 "",
		"{{.DaemonName}}/{{.ID}}":          "muster/0123456789ab",
		"{{.Name}}@{{.Hostname}}":          "web.1.0123456789abcdefghijklmno.proxy@node",
		"{{.ImageName}} {{.ImageID}}":      "envoy:1 fedcba987654",
		"{{.Service.Name}}.{{.Task.Slot}}": "web.1",
	} {
		task, node := example(&clusterpb.ServiceSpec{Name: "web", Task: &clusterpb.TaskSpec{
			Containers: []*clusterpb.ContainerSpec{{Name: "proxy", Image: "envoy:1"}},
			Log:        &clusterpb.LogDriver{Options: map[string]string{"tag": tag}},
		}})
		if got, err := LogTag(task, node, "sha256:fedcba9876543210"); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", tag, got, err, want)
		}
	}
}
