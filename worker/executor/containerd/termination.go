package containerd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"google.golang.org/protobuf/types/known/timestamppb"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/tasklog"
)

// These are the kubelet's limits for a message from the file and from the log.
const maxMessageBytes, maxLogMessageBytes, maxLogMessageLines = 4096, 2048, 80

func (s sandbox) terminationLog(id string) string { return filepath.Join(string(s), id+".message") }

// logFallback is a file that exists if the log may replace the message. It contains the container's creation time.
func (s sandbox) logFallback(id string) string { return filepath.Join(string(s), id+".fallback") }

// createTerminationLog creates an empty termination log that any user of the container can write, and returns its
// mount. It returns no mount if the container has no termination log, or if its path is in a read-only host directory.
func (x *Executor) createTerminationLog(t *clusterpb.Task) ([]specs.Mount, error) {
	want, s := pod.Main(t.GetSpec()).GetTerminationLog(), x.sandboxOf(t.GetId())
	if want == nil {
		return nil, nil
	}
	path := s.terminationLog(t.GetId())
	err := s.createFile(path)
	if err == nil {
		err = os.Chmod(path, 0o666)
	}
	if err == nil && want.GetFallBackToLogs() {
		err = os.WriteFile(s.logFallback(t.GetId()), time.Now().AppendFormat(nil, time.RFC3339Nano), 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("create the termination log: %w", err)
	}
	if slices.ContainsFunc(pod.Main(t.GetSpec()).GetMounts(), func(m *clusterpb.Mount) bool {
		return m.GetBind() != nil && m.GetReadOnly() && spec.Covers([]*clusterpb.Mount{m}, want.GetPath())
	}) {
		return nil, nil
	}
	return []specs.Mount{{Destination: want.GetPath(), Type: "bind", Source: path, Options: []string{"rbind", "rprivate", "rw"}}}, nil
}

// terminationMessage returns the message of a process that has exited, or "" if it has none or it cannot be read.
func (x *Executor) terminationMessage(ctx context.Context, id string, code int32) string {
	s := x.sandboxOf(id)
	message := readTail(s.terminationLog(id), maxMessageBytes)
	if since, err := time.Parse(time.RFC3339Nano, readFile(s.logFallback(id))); err == nil && len(message) == 0 && code != 0 {
		message = x.lastOutput(ctx, id, since)
	}
	return strings.ToValidUTF8(string(message), "")
}

func readTail(path string, limit int64) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil
	}
	tail := make([]byte, min(limit, info.Size()))
	n, _ := f.ReadAt(tail, max(info.Size()-limit, 0))
	return tail[:n]
}

func (x *Executor) lastOutput(ctx context.Context, id string, since time.Time) (tail []byte) {
	x.awaitOutput(ctx, id)
	reader := tasklog.Reader{StateDir: x.cfg.StateDir}
	_ = reader.Read(ctx, id, &logspb.LogOptions{Tail: maxLogMessageLines, Since: timestamppb.New(since)}, func(m *logspb.LogMessage) error {
		tail = append(tail, m.GetData()...)
		tail = tail[max(len(tail)-maxLogMessageBytes, 0):]
		return nil
	})
	return tail
}
